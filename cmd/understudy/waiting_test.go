package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

func TestCommandsPrintWhyAnObjectWaits(t *testing.T) {
	const object = `{"name":"x","id":"x","waiting":"the limit's text"}`
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.Path; {
		case path == "/api/vhosts":
			fmt.Fprintf(w, "[%s]", object)
		case path == adminclient.PlacementPath:
			fmt.Fprintf(w, `{"plan":[%s,%s]}`, object, object)
		case strings.HasSuffix(path, "/x"):
			fmt.Fprint(w, object)
		default:
			fmt.Fprint(w, "[]")
		}
	}))
	defer s.Close()
	for _, command := range []string{"queues show x", "sessions show x", "vhosts list", "groups plan"} {
		out, errors, code := run(t, append(strings.Fields(command), "--admin-url", s.URL)...)
		if code != 0 || strings.Count(out, "the limit's text") != 1 {
			t.Errorf("%s: exit code %d, output %q, errors %q; want the reason once", command, code, out, errors)
		}
	}
}
