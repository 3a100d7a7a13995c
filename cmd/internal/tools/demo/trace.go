package demo

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/tools/amqpclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/localpair"
	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/internal/spans"
	"github.com/understudy-mq/understudy/session/resume"
)

const tracedQueue = "orders"

// trace shows the spans of one message. Its consumer has a session on the leader, which is killed
// before the message is acknowledged.
func (d *demo) trace(ctx context.Context, endpoint string) error {
	r, err := spans.Listen("127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	ports, err := loopback.Hold(localpair.SiteAddresses)
	if err != nil {
		return err
	}
	defer ports.Release()
	d.primary = localpair.NewSite("demo", d.dir, ports.Addresses, "--otlp-endpoint", r.URL(), "--trace", "1")
	defer d.primary.Close()
	if err := d.startTraced(ctx); err != nil {
		return err
	}
	return d.traceMessage(ctx, r, endpoint)
}

func (d *demo) traceMessage(ctx context.Context, r *spans.Receiver, endpoint string) error {
	leader, err := d.leader(ctx)
	if err != nil {
		return err
	}
	d.say("three nodes are running; node %d is the leader", leader+1)
	resumed := make(chan struct{}, 1)
	consumer, err := resume.Dial(ctx, resume.Options{URLs: d.from(leader), Events: func(e resume.Event) {
		if e.Kind == resume.Resumed {
			d.say("  consumer: session resumed at %s", e.Address)
			resumed <- struct{}{}
		}
	}})
	if err != nil {
		return err
	}
	defer func() { _ = consumer.Close(ctx) }()
	c, err := consumer.Consume(ctx, tracedQueue, resume.ConsumeOptions{})
	if err != nil {
		return err
	}
	if err := d.publishOne((leader + 1) % len(d.primary)); err != nil {
		return err
	}
	var m amqp.Delivery
	select {
	case m = <-c.Deliveries():
	case <-ctx.Done():
		return ctx.Err()
	}
	if _, err := r.Await(ctx, has("deliver "+tracedQueue)); err != nil {
		return err
	}
	d.say("the consumer has the message; killing node %d", leader+1)
	d.primary[leader].Kill()
	select {
	case <-resumed:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := m.Ack(false); err != nil {
		return err
	}
	all, err := r.Await(ctx, has("publish "+tracedQueue, "deliver "+tracedQueue, "deliver "+tracedQueue, "ack "+tracedQueue))
	if err != nil {
		return err
	}
	d.say("\ntrace %s\n%s", all[0].Trace, spans.Tree(all))
	return forward(ctx, r, endpoint)
}

// has returns a check that spans with these names exist, each as often as it is listed.
func has(names ...string) func([]spans.Span) bool {
	return func(all []spans.Span) bool {
		left := map[string]int{}
		for _, s := range all {
			left[s.Name]++
		}
		for _, name := range names {
			left[name]--
			if left[name] < 0 {
				return false
			}
		}
		return true
	}
}

func (d *demo) startTraced(ctx context.Context) error {
	defer showProgress("starting three nodes")()
	if err := d.primary.Start(launch); err != nil {
		return err
	}
	return localpair.Await(ctx, "the cluster is ready", func() error { return d.primary.Check(ctx, "ready") })
}

// leader declares the queue and returns the index of the node that leads its Raft group.
func (d *demo) leader(ctx context.Context) (at int, err error) {
	err = amqpclient.WithChannel(d.from(0)[0], func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(tracedQueue, true, false, false, false, nil)
		return err
	})
	if err != nil {
		return 0, err
	}
	var q struct{ Node string }
	err = localpair.Await(ctx, "the queue has a leader", func() error {
		_ = d.primary[0].Get(ctx, "/api/queues/%2F/"+tracedQueue, &q)
		_, err := fmt.Sscanf(q.Node, "understudy@%d", &at)
		return err
	})
	return at - 1, err
}

// from returns the nodes' URLs, starting with the given one.
func (d *demo) from(first int) (urls []string) {
	for i := range d.primary {
		urls = append(urls, "amqp://guest:guest@"+d.primary[(first+i)%len(d.primary)].AMQP+"/")
	}
	return urls
}

func (d *demo) publishOne(node int) error {
	return amqpclient.WithChannel(d.from(node)[0], func(ch *amqp.Channel) error {
		return amqpclient.Publish(ch, "", tracedQueue, amqp.Publishing{Body: []byte("one message")})
	})
}

// forward sends the spans that r has received to a collector.
func forward(ctx context.Context, r *spans.Receiver, endpoint string) error {
	if endpoint == "" {
		return nil
	}
	for _, body := range r.Raw() {
		q, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(endpoint, "/")+"/v1/traces", bytes.NewReader(body))
		if err != nil {
			return err
		}
		q.Header.Set("Content-Type", "application/x-protobuf")
		answer, err := http.DefaultClient.Do(q)
		if err != nil {
			return fmt.Errorf("--otlp-endpoint: %w", err)
		}
		_ = answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return fmt.Errorf("--otlp-endpoint: the collector responded with %s", answer.Status)
		}
	}
	return nil
}
