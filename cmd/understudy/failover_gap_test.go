package main

import (
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestEnablingFailoverReportsAGapInTheProtection(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := `{"failover": {"protected": true, "summary": "The other takes over."}}`
		if r.URL.Path == "/api/link/protection" {
			answer = `{"protected": false, "summary": "The standby has an alarm."}`
		}
		_, _ = io.WriteString(w, answer) // the client reports a failure
	}))
	defer node.Close()
	if out := answering(nil, "failover enable --admin-url "+node.URL); !strings.Contains(out, "not protected: The standby has an alarm.") {
		t.Errorf("the command prints %q", out)
	}
}

func TestThePlanExceptsFragmentedVhostsFromItsBound(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]string{
			"/api/problems":        "[]",
			"/api/link/plan":       `{"role": "standby", "loss_seconds": 0.1}`,
			"/api/link/protection": `{"vhosts": [{"vhost": "f", "fragmented": true}]}`,
		}[r.URL.Path]
		_, _ = io.WriteString(w, cmp.Or(answer, "{}")) // the client reports a failure
	}))
	defer node.Close()
	if out := answering(nil, "standby plan --admin-url "+node.URL); !strings.Contains(out, "does not bound the loss in fragmented vhosts") {
		t.Errorf("the command prints %q", out)
	}
}
