package certs_test

import (
	"net/http"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
)

func TestAPasswordGoesThroughNoProxy(t *testing.T) {
	web, err := certs.Web("")
	if err != nil {
		t.Fatal(err)
	}
	if web.Transport.(*http.Transport).Proxy != nil {
		t.Error("admin ports are asked through the proxy that the environment names")
	}
}
