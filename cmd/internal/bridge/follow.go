package bridge

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Mood tells `migrate follow` whether to move a queue's messages, pause or stop.
type Mood int

// The moods. Draw moves messages, and Wait pauses. Leave stops, and requeues the messages that were
// received but not forwarded.
const (
	Draw Mood = iota
	Wait
	Leave
)

// idleInterval is how often an idle bridge checks whether it should pause or stop, and whether the
// destination makes progress.
const idleInterval = 200 * time.Millisecond

// Follower implements `migrate follow`: it moves messages from another broker's queues into queues
// of the same names. Messages keep their exchanges and routing keys. A message that the other
// broker has delivered before gets the header x-redelivered.
type Follower struct {
	// Note, if not nil, is called with the reason when a queue waits or a message is set aside.
	Note func(queue, text string)

	from, to place
	prefetch int
	world    world

	mu      sync.Mutex
	counter *amqp.Connection // queries the lengths of the source's queues
}

// NewFollower makes a Follower between two brokers by their URIs.
func NewFollower(from, to string, prefetch int) (*Follower, error) {
	f := &Follower{prefetch: min(max(prefetch, 1), prefetchMax)}
	for _, x := range []struct {
		name, uri string
		at        *place
	}{{"--from", from, &f.from}, {"--to", to, &f.to}} {
		p, err := parseURI(x.uri, amqp091)
		if err == nil && p.here() {
			err = errors.New("the URI has no host")
		}
		if err != nil {
			return nil, fmt.Errorf("%s must be a URI such as amqp://USER:PASSWORD@HOST/VHOST: %w", x.name, err)
		}
		*x.at = p
	}
	if f.from.host == f.to.host && f.from.port == f.to.port {
		return nil, errors.New("--from and --to are the same broker")
	}
	f.world.guard, _ = NewGuard(nil)
	f.world.here = func(string, string, string) (net.Conn, error) {
		return nil, errors.New("there is no cluster in this process")
	}
	return f, nil
}

// Host returns the host of the source broker.
func (f *Follower) Host() string { return f.from.host }

// Login returns the credentials for the source broker.
func (f *Follower) Login() (user, password string) { return f.from.login("") }

func (f *Follower) as(queue, end string) caller {
	id := sha256.Sum256([]byte(f.from.String() + "\x00" + queue))
	return caller{vhost: "/", title: FollowTitle, session: session{"follow-" + hex.EncodeToString(id[:12]) + "-" + end, "60", "any"}}
}

// Draw moves a queue's messages until mood returns Leave or a broker fails. It calls moved for each
// message that the destination has confirmed.
func (f *Follower) Draw(ctx context.Context, queue string, mood func() Mood, moved func()) error {
	there := &terminus{queue: queue, predeclared: true, unchanged: true}
	to := &outlet{delay: time.Second, dial: func(ctx context.Context, _ int) (destination, error) {
		return f.world.destination091(ctx, f.to, there, f.as(queue, "to"), f.prefetch)
	}}
	said := ""
	to.report = func(_, reason string) {
		if reason != "" && reason != said {
			f.note(queue, "waiting for the "+reason)
			said = reason
		}
	}
	if err := to.connect(ctx); err != nil {
		return fmt.Errorf("%s: %w", f.to, err)
	}
	defer to.leave()
	s, err := f.world.consumer091(ctx, f.from, there, f.as(queue, "from"), f.prefetch, nil)
	if err != nil {
		return fmt.Errorf("%s: %w", f.from, err)
	}
	defer s.leave()
	change := func(m *parcel) {
		if m.redelivered {
			m.setHeader("x-redelivered", true)
		}
	}
	r := &run{from: s, to: to, ackMode: onConfirm, prefetch: f.prefetch, left: never, counts: &counts{}, mood: mood, moved: moved}
	r.prepare = func(m *parcel) { m.change091 = change }
	r.setAside = func(ctx context.Context, m *parcel, reason error) error {
		_, err := f.world.setAside(ctx, []place{f.from}, caller{vhost: "/", title: FollowTitle}, asideQueue(queue), m, reason)
		if err == nil {
			f.note(queue, fmt.Sprintf("a message is set aside in '%s' at %s: %v", asideQueue(queue), f.from, reason))
		}
		return err
	}
	if err := r.move(ctx); !errors.Is(err, errDone) {
		return err
	}
	return nil
}

func (f *Follower) note(queue, text string) {
	if f.Note != nil {
		f.Note(queue, text)
	}
}

// Missing reports whether err means that the other broker has no such queue.
func Missing(err error) bool { return refusedWith(err, amqp.NotFound) }

// Left returns the numbers of a queue's ready messages and consumers at the source broker. Both are
// 0 if the queue does not exist.
func (f *Follower) Left(ctx context.Context, queue string) (messages, consumers int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counter == nil || f.counter.IsClosed() {
		c, err := f.world.open(ctx, f.from, caller{vhost: "/", title: FollowTitle})
		if err != nil {
			return 0, 0, fmt.Errorf("%s: %w", f.from, err)
		}
		f.counter = c.conn
	}
	ch, err := f.counter.Channel()
	if err != nil {
		return 0, 0, err
	}
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	if Missing(err) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", f.from, err)
	}
	return q.Messages, q.Consumers, ch.Close()
}
