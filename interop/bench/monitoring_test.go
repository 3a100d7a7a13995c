package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loadgen"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// monitoringRequests are the HTTP requests that operators and monitoring systems send to a node.
var monitoringRequests = []struct{ name, path string }{
	{"nobody looks", "/health/live"},
	{"the fullest queues", "/api/queues?page=1&sort=messages&sort_reverse=true"},
	{"the busiest queues", "/api/queues?page=1&sort=message_stats.publish_details.rate&sort_reverse=true"},
	{"stuck queues", "/api/queues?page=1&only=unacked-long"},
	{"queues that grow", "/api/queues?page=1&only=growing"},
	{"all queues", "/api/queues"},
	{"all bindings", "/api/bindings"},
	{"definitions", "/api/definitions"},
	{"metrics", "/metrics"},
	{"metrics of each queue", "/metrics/per-object"},
}

// go test ./interop/bench -run UnderMonitoring -count=1 -v -args -measure [-duration=20s]
//
// TestConfirmLatencyUnderMonitoring measures the latencies of HTTP requests and of
// confirms with 100,000 queues. Without -measure it is a smoke test.
func TestConfirmLatencyUnderMonitoring(t *testing.T) {
	queues := 300
	lasts := 100 * time.Millisecond
	pause := 10 * time.Millisecond
	if *measuring {
		queues, lasts, pause = 100_000, *duration, time.Second
	}
	c := harness.Start(t, harness.Options{Nodes: 1, Direct: true})
	node := c.Running()[0]
	must(t, node.DeclareQueues(t.Context(), queues))
	conn, ch, err := loadgen.Dial(c.URLs()[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	for _, look := range monitoringRequests {
		if !wanted(look.name) {
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), lasts)
		answered := make(chan []time.Duration)
		go func() { answered <- ask(ctx, "http://"+node.Admin+look.path, pause) }()
		confirmed := publishSteadily(ctx, t, ch, queues)
		answers := <-answered
		cancel()
		if len(answers) == 0 || len(confirmed) == 0 {
			t.Fatalf("%s: %d answers, %d confirms", look.name, len(answers), len(confirmed))
		}
		t.Logf("%-21s answers: %s  confirms: %s", look.name, spread(answers), spread(confirmed))
	}
}

// ask requests url repeatedly, at least once, until ctx is done. It returns the duration of each
// request.
func ask(ctx context.Context, url string, pause time.Duration) (took []time.Duration) {
	for ctx.Err() == nil || took == nil {
		began := time.Now()
		r, err := http.NewRequest(http.MethodGet, url, nil)
		if err != nil {
			return nil
		}
		r.SetBasicAuth("guest", "guest")
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return nil
		}
		_, err = io.Copy(io.Discard, answer.Body)
		if _ = answer.Body.Close(); err != nil || answer.StatusCode != http.StatusOK {
			return nil
		}
		took = append(took, time.Since(began))
		time.Sleep(pause)
	}
	return took
}

// publishSteadily publishes to the queues in turn until ctx is done, each message 5 ms after the
// previous confirm. It returns the confirm latencies.
func publishSteadily(ctx context.Context, t *testing.T, ch *amqp.Channel, queues int) (took []time.Duration) {
	t.Helper()
	for i := 0; ctx.Err() == nil; i++ {
		began := time.Now()
		confirm, err := ch.PublishWithDeferredConfirm("", harness.QueueName(i%queues),
			true, false, amqp.Publishing{Body: make([]byte, 256)})
		if err != nil {
			t.Fatal(err)
		}
		if !confirm.Wait() {
			t.Fatal("a publish was refused")
		}
		took = append(took, time.Since(began))
		time.Sleep(5 * time.Millisecond)
	}
	return took
}

// spread formats the count, percentiles and maximum of the durations.
func spread(took []time.Duration) string {
	x := percentilesOf(took)
	return fmt.Sprintf("%4d, p50 %7.2f p99 %7.2f most %7.2f ms", len(took), x.p50, x.p99, float64(slices.Max(took).Microseconds())/1000)
}
