package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/panics"
)

func TestAPanicInARequestIsA500AProblemAndAMetric(t *testing.T) {
	t.Parallel()
	n := serving(t, settings(t, 1))
	w := httptest.NewRecorder()
	n.contained(panics.Request, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("injected") })).ServeHTTP(w,
		httptest.NewRequest("GET", "/", nil))
	if w.Code != http.StatusInternalServerError {
		t.Errorf("status %d", w.Code)
	}
	nodetest.Talk(t, n, []nodetest.Exchange{
		{"GET", "/api/problems", "", 200, "injected"}, {"GET", "/metrics", "", 200, `understudy_panics_total{scope="request"} 1`},
	})
}

// faultyDefinitions are definitions files with a mistake in or next to a password, which the error
// must not reveal.
var faultyDefinitions = []string{
	`{"users":[{"name":"u","password":planted}]}`,
	`{"users":[{"name":"u","password":"a"planted"}]}`,
	`{"users":[{"name":"u","password":["planted"]}]}`,
	`{"users":[{"name":"u","password_hash":"planted!"}]}`,
	`{"users":[{"name":"u","password":"planted","tags":7}]}`,
	`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{"src-uri":"amqp://u:planted/%@127.0.0.1","dest-uri":{"a":"planted"}}}]}`,
	`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{"src-url":"amqp://u:planted@127.0.0.1","src-uri":"u:planted@127.0.0.1"}}]}`,
	`{"parameters":[{"vhost":"/","component":"federation-upstream","name":"f","value":{"uri":"amqp://127.0.0.1?pasword=planted"}}]}`,
	`{"parameters":[{"vhost":"/","component":"federation-upstream","name":"f","value":"amqp://u:planted@127.0.0.1"}]}`,
}

func TestLogsAuditAndMetricsHaveNoSecretsOrControlCharacters(t *testing.T) {
	t.Parallel()
	const name = "odd\x1b\x7f\u009b\u202e"
	o := options(t, settings(t, 1))
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	succeed(t, err)
	t.Cleanup(func() { _ = log.Close() })
	toFile, err := telemetry.NewLogger(log, "debug", "json")
	succeed(t, err)
	o.Logger = slog.New(slog.NewMultiHandler(o.Logger.Handler(), toFile.Handler()))
	n := startWith(t, o)
	nodetest.Ready(t, n)
	nodetest.Call(t, n, "PUT", "/api/users/weak", `{"password":"planted1","tags":"management"}`, 201)
	nodetest.Request(t, n, "weak:planted1", "GET", "/api/auth/hash_password/planted2", "")
	nodetest.Request(t, n, name+":planted3", "GET", "/api/overview", "")
	_, _ = nodetest.DialAs(n, "weak", "planted4")
	n.log.Info("dial", "error", fmt.Errorf("%s: amqp://u:planted5@host", name))
	nodetest.Call(t, n, "PUT", "/api/queues/%2F/odd%E2%80%AE", "{}", 201)
	_, all := nodetest.Ask(t, n, "/metrics/per-object")
	for _, file := range faultyDefinitions {
		status, text := nodetest.Request(t, n, "guest:guest", "POST", "/api/definitions", file)
		all += text + "\n"
		if status != http.StatusBadRequest {
			t.Errorf("%s: status %d", file, status)
		}
	}
	nodetest.Stop(t, n)
	for _, path := range []string{log.Name(), filepath.Join(o.Config.Data, "audit.jsonl")} {
		text, err := os.ReadFile(path)
		succeed(t, err)
		all += string(text)
	}
	for line := range strings.Lines(all) {
		if strings.Contains(line, "planted") || strings.ContainsAny(line, name[3:]) {
			t.Errorf("%q", line)
		}
	}
}
