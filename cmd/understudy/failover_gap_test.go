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

func TestACommandResetsNoStoredValueThatItsFlagsOmit(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"standby mode sync":                     `{"value":{"link-confirm":"sync","sites":["a","b"]}}`,
		"failover enable":                       `{}`,
		"backup set --to /b --keep 3 --no-wait": `{"encrypt_to":null,"keep":3,"s3":{},"to":"/b","unencrypted":false}`,
	} {
		sent := make(chan []byte, 1)
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer := "{}"
			if r.Method != http.MethodGet {
				body, _ := io.ReadAll(r.Body) // the comparison shows a failure
				sent <- body
			} else if r.URL.Path == "/api/global-parameters" {
				answer = `[{"name":"replication-mode","value":{"link-confirm":"bounded","link-max-lag":"9s","sites":["a","b"]}}]`
			}
			_, _ = io.WriteString(w, answer) // the client reports a failure
		}))
		out := answering(nil, command+" --admin-url "+node.URL)
		node.Close()
		close(sent)
		if got := strings.TrimSpace(string(<-sent)); got != want {
			t.Errorf("%s sends %s, want %s; it prints %q", command, got, want, out)
		}
	}
}
