package differential

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// alarm is a resource's limit, as Understudy's HTTP API and rabbitmqctl name it, with values in bytes.
type alarm struct {
	name, field, command string
	raises, clears       int64
}

var alarms = []alarm{
	{name: "no alarm"},
	{"disk alarm", "disk_free_min", "set_disk_free_limit", 1 << 50, 1},
	{"memory alarm", "memory_high", "set_vm_memory_high_watermark absolute", 1 << 20, 4 << 30},
}

const workerJobs = 5

// A worker receives the jobs of the queue in. Its function work publishes each to the queue out, without
// waiting for a confirm, and then acknowledges it.
type worker func(d *dialogue, in, out string) (socket net.Conn, work func())

func worker091(secondChannel bool) worker {
	return func(d *dialogue, in, out string) (net.Conn, func()) {
		h := d.hold091(in, workerJobs)
		results := h.ch
		if secondChannel {
			var err error
			results, err = h.conn.Channel()
			d.must(err)
		}
		return h.socket, func() {
			for _, m := range h.held {
				d.must(errors.Join(results.Publish("", out, false, false, amqp.Publishing{Body: m.Body}), m.Ack(false)))
			}
		}
	}
}

func worker10(d *dialogue, in, out string) (net.Conn, func()) {
	h := d.hold10(in, workerJobs)
	presettled := &amqp10.SenderOptions{SettlementMode: amqp10.SenderSettleModeSettled.Ptr()}
	results, err := h.session.NewSender(d.ctx, queueAddress(out), presettled)
	d.must(err)
	done := make(chan struct{})
	work := func() {
		defer close(done)
		for _, m := range h.held {
			if results.Send(d.ctx, amqp10.NewMessage(m.GetData()), nil) != nil || h.link.AcceptMessage(d.ctx, m) != nil {
				return // the test has closed the socket
			}
		}
	}
	return h.socket, func() {
		go work()
		select {
		case <-done:
		case <-time.After(100 * time.Millisecond): // a broker may withhold credit until the alarm ends
		}
	}
}

func workerSTOMP(d *dialogue, in, out string) (net.Conn, func()) {
	h := d.holdSTOMP(in, workerJobs)
	return h.Conn, func() {
		for _, m := range h.held {
			d.must(h.Post(stomptest.Send("/amq/queue/"+out, m.Body), stomptest.New("ACK", "id:"+m.Headers["ack"])))
		}
	}
}

var (
	workers    = map[string]worker{"one channel": worker091(false), "two channels": worker091(true), "1.0": worker10, "STOMP": workerSTOMP}
	workerEnds = map[string]func(net.Conn) error{
		"stays":   func(net.Conn) error { return nil },
		"exits":   net.Conn.Close,
		"crashes": resetSocket,
	}
)

// playAlarm lets each kind of worker work during an alarm, and end in each way. The brokers may stop a worker
// at different points, so it compares only the application's result: each job is in one of the two queues.
func playAlarm(d *dialogue) {
	a, c := alarms[d.seed-1], d.client("guest")
	var during, after []func()
	for _, name := range slices.Sorted(maps.Keys(workers)) {
		for _, end := range slices.Sorted(maps.Keys(workerEnds)) {
			in, out := c.filledQueue(fmt.Sprint("in", len(after)), nil, workerJobs), c.queue(fmt.Sprint("out", len(after)), nil)
			socket, work := workers[name](d, in, out)
			during = append(during, work, func() { d.must(workerEnds[end](socket)) })
			after = append(after, func() { d.note("jobs kept", fmt.Sprint(a.name, ", ", name, ", ", end), c.countJobs(in, out)) })
		}
	}
	if a.field != "" {
		during = append(during, d.raise(a))
	}
	for _, step := range slices.Concat(during, after) {
		step()
	}
}

// raise raises an alarm, and records what a publisher and a consumer see of it. It returns the function
// that clears the alarm.
func (d *dialogue) raise(a alarm) (end func()) {
	publisher, consumer := d.client("guest"), d.client("guest")
	backlog := publisher.filledQueue("backlog", nil, workerJobs)
	notices := publisher.conn.NotifyBlocked(make(chan amqp.Blocking, 8))
	d.cleanup = append(d.cleanup, func() { _ = d.setAlarm(a, a.clears) }) // a blocked connection could not be closed
	d.must(d.setAlarm(a, a.raises))
	for ; len(notices) == 0; time.Sleep(20 * time.Millisecond) {
		d.must(errors.Join(d.ctx.Err(), publisher.ch.Publish("", "nowhere", false, false, amqp.Publishing{})))
	}
	d.note("connection.blocked", a.name, <-notices)
	withheld, err := publisher.ch.PublishWithDeferredConfirm("", backlog, false, false, amqp.Publishing{})
	d.must(err)
	return func() {
		d.note("messages that a consumer gets", a.name, len(consumer.takeAll(backlog)))
		d.note("confirmed while blocked", a.name, withheld.Acked())
		d.must(d.setAlarm(a, a.clears))
		d.note("connection.unblocked", a.name, within(d, notices))
		within(d, withheld.Done())
		d.note("confirmed afterwards", a.name, withheld.Acked())
	}
}

// countJobs returns how many different jobs arrive in the queues. It waits long for a missing one.
func (c *client) countJobs(queues ...string) int {
	jobs := map[string]bool{}
	for end := time.Now().Add(dialogueLimit / 4); len(jobs) < workerJobs && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		for _, queue := range queues {
			for _, m := range c.takeAll(queue) {
				jobs[string(m.Body)] = true
			}
		}
	}
	return len(jobs)
}
