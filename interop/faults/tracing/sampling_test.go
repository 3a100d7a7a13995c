//go:build interop

package tracing

import (
	"context"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// This tests sampling in a real node. cmd/internal/monitor/tracing tests the sampler alone.
func TestAShareOfAHundredThousandMessagesIsTraced(t *testing.T) {
	const messages, together = 100_000, 1000
	r, args := collect(t)
	x := dial(t, harness.Start(t, harness.Options{Args: append(args, "--trace", "0.01")}).Node(1), nil)
	x.declare("many", nil)
	var last *amqp.DeferredConfirmation
	for i := range messages {
		confirm, err := x.ch.PublishWithDeferredConfirm("", "many", true, false, amqp.Publishing{})
		if err != nil {
			t.Fatal(err)
		}
		if last = confirm; i%together == together-1 {
			ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
			ok, err := last.WaitContext(ctx)
			cancel()
			if err != nil || !ok {
				t.Fatalf("message %d: confirm %v, %v", i, ok, err)
			}
		}
	}
	x.publish("many", "last", "") // this message's span is exported after all others
	find(t, r, "publish many", func(s *spans.Span) bool { return s.Text("messaging.message.id") == "last" })
	traces := map[string]bool{}
	for _, s := range r.Spans() {
		if s.Parent == "" {
			traces[s.Trace] = true
		}
	}
	if n := len(traces); n < 800 || n > 1200 {
		t.Errorf("%d of %d messages without a context are traced, want some 1,000", n, messages)
	}
}
