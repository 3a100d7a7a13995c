package witness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/harness"
)

// confirm is a publisher confirm, as the publisher received it.
type confirm struct {
	id   string
	site party
	at   time.Time
}

// load is a publisher and a consumer of one queue, in named sessions. Both try the nodes of both
// sites, and the publisher repeats a message until it is confirmed.
type load struct {
	r            *rig
	vhost, queue string
	stream       bool
	stop         func() // ends the publisher
	failovers    int    // how many the test has caused, if more than one

	mu          sync.Mutex
	confirms    []confirm
	received    map[string]party // where a message was first delivered
	unmarked    []string         // delivered again without the flag
	marked      int              // deliveries that came again with the flag
	connections int
}

func (r *rig) startLoad(vhost, queue string, stream bool) *load {
	l := &load{r: r, vhost: vhost, queue: queue, stream: stream, received: map[string]party{}}
	var publisher, consumer sync.WaitGroup
	ctx, cancel := context.WithCancel(r.t.Context())
	next := 0
	publisher.Go(func() {
		l.reconnect(ctx, "publisher", func(ch *amqp.Channel, site party) { l.publish(ctx, ch, site, &next) })
	})
	consumer.Go(func() { l.reconnect(r.t.Context(), "consumer", l.consume) })
	l.stop = func() { cancel(); publisher.Wait() }
	r.t.Cleanup(func() { l.stop(); consumer.Wait() })
	l.awaitConfirm(first, time.Now())
	return l
}

// dial tries the nodes of both sites in turn, until one accepts the client or ctx ends.
func (r *rig) dial(ctx context.Context, vhost string, properties amqp.Table) (*amqp.Connection, party) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		for _, site := range []party{second, first} {
			for _, n := range r.sites[site].Members() {
				c, err := amqp.DialConfig(n.URL(), amqp.Config{
					Vhost: vhost, Heartbeat: seconds(1), Properties: properties,
					Dial: func(network, address string) (net.Conn, error) {
						c, err := net.DialTimeout(network, address, seconds(0.1))
						if err == nil {
							err = c.SetDeadline(time.Now().Add(seconds(1)))
						}
						return c, err
					},
				})
				if err == nil {
					return c, site
				}
			}
		}
	}
	return nil, 0
}

func (l *load) reconnect(ctx context.Context, name string, work func(*amqp.Channel, party)) {
	for ctx.Err() == nil {
		c, site := l.r.dial(ctx, l.vhost, amqp.Table{"x-session-id": l.queue + "-" + name, "x-session-expiry": "3600", "x-session-on-close": "keep"})
		if c == nil {
			return
		}
		l.locked(func() { l.connections++ })
		end := func() { _ = c.CloseDeadline(time.Now().Add(time.Second / 10)) }
		stop := context.AfterFunc(ctx, end)
		if ch, err := c.Channel(); err == nil && l.declare(ch) == nil {
			work(ch, site)
		}
		stop()
		end()
	}
}

func (l *load) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *load) declare(ch *amqp.Channel) error {
	arguments := amqp.Table{}
	if l.stream {
		arguments["x-queue-type"] = "stream"
	}
	_, err := ch.QueueDeclare(l.queue, true, false, false, false, arguments)
	return err
}

func (l *load) publish(ctx context.Context, ch *amqp.Channel, site party, next *int) {
	if ch.Confirm(false) != nil {
		return
	}
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		id := strconv.Itoa(*next)
		pending, err := ch.PublishWithDeferredConfirm("", l.queue, false, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent, Headers: amqp.Table{"x-dedup-id": id}, Body: []byte(id),
		})
		if err != nil {
			return
		}
		if ok, _ := pending.WaitContext(ctx); !ok {
			return
		}
		*next++
		l.locked(func() { l.confirms = append(l.confirms, confirm{id, site, time.Now()}) })
	}
}

func (l *load) consume(ch *amqp.Channel, site party) {
	arguments := amqp.Table{}
	if l.stream {
		arguments["x-stream-offset"] = "first"
	}
	_ = ch.Qos(100, 0, false) // an error shows in Consume
	deliveries, err := ch.Consume(l.queue, "consumer", false, false, false, false, arguments)
	if err != nil {
		return
	}
	for d := range deliveries {
		l.locked(func() {
			if id := string(d.Body); l.received[id] == 0 {
				l.received[id] = site
			} else if !d.Redelivered && !l.stream {
				l.unmarked = append(l.unmarked, id)
			} else {
				l.marked++
			}
		})
		_ = d.Ack(false) // after a lost acknowledgement, the message comes again
	}
}

// awaitConfirm waits for a confirm of a site after a time, and returns how much later it came.
func (l *load) awaitConfirm(site party, after time.Time) (took time.Duration) {
	l.r.t.Helper()
	check(l.r.t, harness.Await(harness.Patience, func(context.Context) (err error) {
		l.locked(func() {
			if i := slices.IndexFunc(l.confirms, func(c confirm) bool { return c.site == site && c.at.After(after) }); i >= 0 {
				took = l.confirms[i].at.Sub(after)
			} else {
				err = fmt.Errorf("site %d confirms nothing", site)
			}
		})
		return err
	}))
	return took
}

// longestPause returns the longest time between two confirms since a time.
func (l *load) longestPause(since time.Time) (pause time.Duration) {
	l.locked(func() {
		for _, c := range l.confirms {
			if c.at.After(since) {
				if d := c.at.Sub(since); d > time.Second/10 {
					l.r.t.Logf("no confirm for %v before %s", d.Round(time.Millisecond), c.at.Format("15:04:05.000"))
				}
				pause, since = max(pause, c.at.Sub(since)), c.at
			}
		}
	})
	return pause
}

// missing returns the confirms whose messages have not been delivered.
func (l *load) missing() (list []confirm) {
	l.locked(func() {
		list = slices.DeleteFunc(slices.Clone(l.confirms), func(c confirm) bool { return l.received[c.id] != 0 })
	})
	return list
}

// verify stops the publisher, and checks that every confirmed message arrives, that no duplicate
// is unmarked, and that no site confirmed after the other had taken over.
func (l *load) verify() {
	t := l.r.t
	t.Helper()
	l.stop()
	check(t, harness.Await(harness.Patience, func(context.Context) error {
		if lost := l.missing(); len(lost) > 0 {
			return fmt.Errorf("%d confirmed messages are lost, first %+v", len(lost), lost[0])
		}
		return nil
	}))
	l.locked(func() {
		t.Logf("%d confirmed, 0 lost, %d duplicated, %d redelivered with the flag", len(l.confirms), len(l.unmarked), l.marked)
		if len(l.unmarked) > 0 {
			t.Errorf("delivered again without the flag: %v", l.unmarked)
		}
		wantTurns(t, l.confirms, max(l.failovers, 1))
	})
}

// wantTurns checks that the confirming site changes no more often than there were failovers.
func wantTurns(t *testing.T, confirms []confirm, failovers int) {
	t.Helper()
	if turns := slices.CompactFunc(slices.Clone(confirms), func(a, b confirm) bool { return a.site == b.site }); len(turns) > failovers+1 {
		t.Errorf("a site confirmed after the other had taken over: %+v", turns)
	}
}

// fill publishes numbered messages with a padding to a new queue, and waits for the confirms.
func (r *rig) fill(queue string, count, padding int) {
	c, _ := r.dial(r.t.Context(), "/", nil)
	defer c.Close()
	ch, err := c.Channel()
	check(r.t, err)
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	check(r.t, errors.Join(err, ch.Confirm(false)))
	for i := range count {
		pending, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: append([]byte("backlog "+strconv.Itoa(i)), make([]byte, padding)...)})
		check(r.t, err)
		if (i%500 == 499 || i == count-1) && !pending.Wait() {
			r.t.Fatal("the backlog was not confirmed")
		}
	}
}
