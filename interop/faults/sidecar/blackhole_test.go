//go:build interop

package sidecar

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestThousandsOfConnectionsSurviveABlackHoleOnABusyHost(t *testing.T) {
	if !harness.InNamespace(t) {
		return
	}
	const count, rounds = 3000, 3
	must(t, programs.Run(".", "ip", "link", "set", "lo", "up"))
	n := harness.StartNode(t, harness.Options{})
	fill(t, n, count, 1)
	sidecar := harness.StartSidecar(t, n.AMQP)
	holders := make([]holder, count)
	channels := connect(t, sidecar, count, amqp.Config{})
	forEach(t, count, func(i int) error { return holders[i].start(channels[i]) })
	wantProtected(t, sidecar, count)
	for range runtime.NumCPU() {
		go spin(t.Context())
	}
	for round := range rounds {
		body := fmt.Sprint("round ", round+1)
		restore := dropPackets(t, n)
		over := time.After(4 * time.Second)
		forEach(t, count/2, func(i int) error { return holders[i].send(body) }) // the others are idle
		<-over
		restore()
		restored := time.Now()
		forEach(t, count/2, func(i int) error { return holders[count/2+i].send(body) })
		forEach(t, count, func(i int) error { return holders[i].expect(body) })
		wantProtected(t, sidecar, count)
		t.Logf("%s: all worked again after %v, with %d resumes so far", body, time.Since(restored), metric(t, sidecar, "resumes_total"))
	}
	forEach(t, count, func(i int) error { return errors.Join(holders[i].job.Ack(false), channels[i].Close()) })
	awaitMessages(t, n, 0) // a job that had returned to the queue would remain
	peak, err := sidecar.VmHWM()
	must(t, err)
	t.Logf("the sidecar's peak was %d MiB", peak>>20)
}

func spin(ctx context.Context) {
	for ctx.Err() == nil {
		runtime.Gosched()
	}
}

// dropPackets drops all packets to and from a node's AMQP port.
func dropPackets(t *testing.T, n *harness.Node) (restore func()) {
	_, port, _ := strings.Cut(n.AMQP, ":")
	const rules = "table ip hole { chain input { type filter hook input priority 0; tcp dport %s drop; tcp sport %s drop; }; }"
	must(t, programs.Run(".", "nft", fmt.Sprintf(rules, port, port)))
	return func() { must(t, programs.Run(".", "nft", "delete table ip hole")) }
}

// holder is a client with an unacknowledged job and an exclusive queue.
type holder struct {
	ch         *amqp.Channel
	job        amqp.Delivery
	own        amqp.Queue
	deliveries <-chan amqp.Delivery
}

func (h *holder) start(ch *amqp.Channel) (err error) {
	h.ch = ch
	if h.job, _, err = ch.Get(queue, false); err != nil {
		return err
	}
	if h.own, err = ch.QueueDeclare("", false, false, true, false, nil); err != nil {
		return err
	}
	h.deliveries, err = ch.Consume(h.own.Name, "", true, false, false, false, nil)
	return err
}

func (h *holder) send(body string) error {
	return h.ch.Publish("", h.own.Name, false, false, amqp.Publishing{Body: []byte(body)})
}

func (h *holder) expect(body string) error {
	d, err := receive(h.deliveries)
	if err == nil && string(d.Body) != body {
		return fmt.Errorf("got the message %q, want %q", d.Body, body)
	}
	return err
}
