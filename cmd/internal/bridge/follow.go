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

// Mood is what a Follower is to do with a queue.
type Mood int

// The moods. Leave gives back what was drawn and not handed on.
const (
	Draw Mood = iota
	Wait
	Leave
)

// lookAgain is how often a queue's mood is looked at while there is nothing else to do.
const lookAgain = 200 * time.Millisecond

// Follower draws queues of another broker into queues of the same names: `migrate follow`. Messages
// keep their exchanges and keys. One that the other broker has delivered before says so in the
// header x-redelivered.
type Follower struct {
	// Note is told why a queue waits, and of messages that are set aside; may be nil.
	Note func(queue, text string)

	from, to place
	prefetch int
	world    world

	mu      sync.Mutex
	counter *amqp.Connection // asks how much there is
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

// Host is where they come from.
func (f *Follower) Host() string { return f.from.host }

// Login is who logs in there.
func (f *Follower) Login() (user, password string) { return f.from.login("") }

func (f *Follower) as(queue, end string) who {
	id := sha256.Sum256([]byte(f.from.String() + "\x00" + queue))
	return who{vhost: "/", title: FollowTitle, session: session{"follow-" + hex.EncodeToString(id[:12]) + "-" + end, "60", "any"}}
}

// Draw draws a queue until its mood is to leave it, or a broker fails. moved hears of each message
// that has come.
func (f *Follower) Draw(ctx context.Context, queue string, mood func() Mood, moved func()) error {
	there := &terminus{queue: queue, predeclared: true}
	to := &outlet{delay: time.Second, dial: func(ctx context.Context, _ int) (destination, error) {
		d, err := f.world.destination091(ctx, f.to, there, f.as(queue, "to"), f.prefetch)
		d.keeps = true
		return d, err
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
	user, _ := f.to.login("")
	change := func(m *parcel) {
		if m.keepUser(user); m.redelivered {
			m.say("x-redelivered", true)
		}
	}
	r := &run{from: s, to: to, ackMode: onConfirm, prefetch: f.prefetch, left: never, counts: &counts{}, mood: mood, moved: moved}
	r.prepare = func(m *parcel) { m.change091 = change }
	r.setAside = func(ctx context.Context, m *parcel, reason error) error {
		_, err := f.world.setAside(ctx, []place{f.from}, who{vhost: "/", title: FollowTitle}, asideQueue(queue), m, reason)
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

// Missing says whether an error is that the other broker has no such queue.
func Missing(err error) bool {
	refused := (*amqp.Error)(nil)
	return errors.As(err, &refused) && refused.Code == amqp.NotFound
}

// Left counts a queue's ready messages and its consumers at the other broker; none where it has no
// such queue.
func (f *Follower) Left(ctx context.Context, queue string) (messages, consumers int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counter == nil || f.counter.IsClosed() {
		c, err := f.world.open(ctx, f.from, who{vhost: "/", title: FollowTitle})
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
