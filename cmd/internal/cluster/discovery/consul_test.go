package discovery

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/platform"
)

func TestWithoutRegistrationANodeOnlyReadsAndAwaitsFailedInstances(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		var wrote atomic.Bool
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				wrote.Store(true)
			}
			_, _ = io.WriteString(w, `[{"Service": {"Address": "b"}, "Checks": [{"Status": "critical"}]}]`)
		}))
		t.Cleanup(agent.Close)
		plan := &Plan{Name: "rabbit@a", Port: "1", Consul: &Consul{URL: agent.URL, TTL: time.Minute, ReadOnly: readOnly}}
		c, err := newConsulClient(plan, platform.Host{}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		list, err := c.contacts(t.Context())
		if err != nil || len(list) != 1 || list[0].address != "b:1" || list[0].possible == readOnly {
			t.Errorf("read-only %v: the contacts are %+v, %v", readOnly, list, err)
		}
		c.renew(t.Context(), true)
		c.renew(t.Context(), false)
		c.close()
		if wrote.Load() == readOnly {
			t.Errorf("read-only %v: the node has written: %v", readOnly, wrote.Load())
		}
	}
}
