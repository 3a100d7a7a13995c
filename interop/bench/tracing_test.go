package bench

import (
	"context"
	"flag"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

var failing = flag.Bool("failing", true, "measure tracing with collectors that fail, too")

// returns is the time within which spans must arrive once a collector is available again.
const returns = 10 * time.Second

// go test ./interop/bench -run TracingCost -count=1 -timeout 40m -v -args -measure
//
// TestTracingCost measures the cost of tracing: turned off, compared with the first release; turned
// on, with one message in 100 sampled; and with a hung, refusing or absent collector, compared with
// a healthy one. Without -measure it is a smoke test.
func TestTracingCost(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "1000")
	for _, name := range []string{"lib", "raw"} {
		if l := named(name); wanted(name) && (l.raw || *measuring) {
			l.traced, l.ackEvery = true, 1
			t.Run(name, func(t *testing.T) { tracingCost(t, l) })
		}
	}
}

func tracingCost(t *testing.T, l load) {
	warmup := 200 * time.Millisecond
	lasts := 300 * time.Millisecond
	times := 1
	receivers := map[string]*spans.Receiver{}
	start := func(name, against string, o harness.Options) *side {
		o.Direct = true
		return &side{name: name, against: against, broker: nodes{harness.Start(t, o)}, load: l}
	}
	tracing := func(name, against string, fault http.Handler) *side {
		r := listen(t, "127.0.0.1:0")
		r.Fail(fault)
		receivers[name] = r
		return start(name, against, harness.Options{Args: []string{"--otlp-endpoint", r.URL()}})
	}
	all := sides{start("off", "0.1.0", harness.Options{}), tracing("on", "0.1.0 off", nil)}
	if *measuring {
		warmup, lasts, times = time.Second, *duration/10, 2**rounds
		released := upgrade.Releases(t)[0]
		all = append(all, start(released.Version, "", harness.Options{Binary: released.Binary(t)}))
	}
	if *failing {
		all = append(all, tracing("hangs", "on", http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) { <-q.Context().Done() })))
	}
	if *failing && *measuring {
		all = append(all, tracing("absent", "on", nil),
			tracing("refuses", "on", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusServiceUnavailable)
			})))
		_ = receivers["absent"].Close()
	}
	if *measuring { // the collector shares the clients' process, so decoding and keeping spans would slow them
		receivers["on"].Fail(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) { _, _ = io.Copy(io.Discard, q.Body) }))
		delete(receivers, "on")
	}
	if err := all.take(times, warmup, lasts); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d rounds of %v, messages of %d bytes with a traceparent:%v", times, lasts, l.bytes, all)
	for name, r := range receivers {
		if name == "absent" {
			r = listen(t, strings.TrimPrefix(r.URL(), "http://"))
		}
		r.Fail(nil)
		ctx, cancel := context.WithTimeout(t.Context(), returns)
		defer cancel()
		if _, err := r.Await(ctx, func(got []spans.Span) bool { return len(got) > 0 }); err != nil {
			t.Errorf("%s: no span comes within %v of the collector's return: %v", name, returns, err)
		}
	}
}

func listen(t *testing.T, address string) *spans.Receiver {
	t.Helper()
	r, err := spans.Listen(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}
