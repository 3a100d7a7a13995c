package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/spans"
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
	if err := d.startTraced(ctx, r.URL()); err != nil {
		return err
	}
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
	if err := d.publishOne(ctx, (leader+1)%len(d.source)); err != nil {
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
	_ = d.source[leader].cmd.Process.Signal(syscall.SIGKILL)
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
			if left[name]--; left[name] < 0 {
				return false
			}
		}
		return true
	}
}

func (d *demo) startTraced(ctx context.Context, endpoint string) error {
	var members []string
	for i := range 3 {
		n := &demoNode{amqp: d.addresses[3*i], admin: d.addresses[3*i+1], peer: d.addresses[3*i+2]}
		d.source, members = append(d.source, n), append(members, fmt.Sprintf("%d=%s", i+1, n.peer))
	}
	for i, n := range d.source {
		err := n.start(filepath.Join(d.dir, fmt.Sprint("node", i+1)), "--node-id", fmt.Sprint(i+1), "--cluster", strings.Join(members, ","),
			"--otlp-endpoint", endpoint, "--trace", "1")
		if err != nil {
			return err
		}
	}
	return d.await(ctx, "the cluster is ready", func() bool { return d.sourceReady(ctx) })
}

// leader declares the queue and returns the index of the node that leads its Raft group.
func (d *demo) leader(ctx context.Context) (at int, err error) {
	err = d.channel(0, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(tracedQueue, true, false, false, false, nil)
		return err
	})
	if err != nil {
		return 0, err
	}
	var q struct{ Node string }
	err = d.await(ctx, "the queue has a leader", func() bool {
		_ = get(ctx, d.source[0].admin, "/api/queues/%2F/"+tracedQueue, &q)
		_, err := fmt.Sscanf(q.Node, "understudy@%d", &at)
		return err == nil
	})
	return at - 1, err
}

// from returns the nodes' URLs, starting with the given one.
func (d *demo) from(first int) (urls []string) {
	for i := range d.source {
		urls = append(urls, "amqp://guest:guest@"+d.source[(first+i)%len(d.source)].amqp+"/")
	}
	return urls
}

// channel runs f with a channel on a node.
func (d *demo) channel(node int, f func(*amqp.Channel) error) error {
	c, err := amqp.Dial(d.from(node)[0])
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // what matters was confirmed
	ch, err := c.Channel()
	if err != nil {
		return err
	}
	return f(ch)
}

func (d *demo) publishOne(ctx context.Context, node int) error {
	return d.channel(node, func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		confirm, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", tracedQueue,
			true, false, amqp.Publishing{Body: []byte("one message")})
		if err != nil {
			return err
		}
		if ok, err := confirm.WaitContext(ctx); err != nil || !ok {
			return errors.Join(errors.New("the message was not confirmed"), err)
		}
		return nil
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
