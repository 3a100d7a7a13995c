package bridge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

// How long an Understudy keeps a bridge's sessions without a connection, in seconds.
const (
	keepDeliveries = "60"
	keepDay        = "86400"
)

func (s *shovel) retries() time.Duration { return s.delay }

// run runs the shovel once. It connects to the destination first, which stops any previous instance
// of the shovel from publishing there.
func (s *shovel) run(ctx context.Context, w *worker, attempt int) error {
	from := s.source.places[attempt%len(s.source.places)]
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	to := w.outlet(s.delay, attempt, func(ctx context.Context, attempt int) (destination, error) {
		at := s.destination.places[attempt%len(s.destination.places)]
		w.between(s.source.shown(from), s.destination.shown(at))
		return w.destination(ctx, at, &s.destination, s.prefetch)
	})
	if !from.here() && !s.destination.places[0].here() {
		guard, err := w.s.world.open(ctx, place{}, w.as(session{w.id("guard"), "1", "any"}))
		if err != nil {
			return err
		}
		defer guard.leave()
		go func() {
			<-guard.gone
			stop(guard.reason)
		}()
	}
	if err := to.connect(ctx); err != nil {
		s.keepBuffer(ctx, w, from)
		return err
	}
	defer func() { to.part(ctx) }()
	src, left, err := s.open(ctx, w, from)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	w.setState(Running, "")
	w.log.Info("bridge is running", "from", from.String(), "to", w.Status().To.URI)
	w.counts.left.Store(int64(left))
	r := &run{
		from: src, to: to, ackMode: s.ackMode, prefetch: s.prefetch, left: left, counts: &w.counts,
		prepare: s.changes(w, from, to), setAside: w.setAside(from),
	}
	defer func() {
		if left >= 0 { // unconfirmed messages will be consumed again
			w.counts.left.Store(int64(r.left + len(r.held)))
		}
		s.close(ctx, src, errors.Is(err, errDone))
	}()
	err = r.move(ctx)
	return err
}

// close ends the connection to the source. A finished or removed shovel also deletes the queue that
// it had bound to its source exchange.
func (s *shovel) close(ctx context.Context, src source, done bool) {
	if !done && !errors.Is(context.Cause(ctx), errRemoved) {
		src.abort()
		return
	}
	if buffer, is := src.(*source091); is && s.source.exchange != nil {
		buffer.method(buffer.main, &wire.QueueDelete{Queue: buffer.queue, NoWait: true})
	}
	src.leave()
}

// keepBuffer keeps the queue that collects a source exchange's messages bound, and stops it from
// expiring, while the destination is down.
func (s *shovel) keepBuffer(ctx context.Context, w *worker, at place) {
	if s.source.exchange == nil || s.source.protocol == amqp10 {
		return
	}
	if from, err := w.s.world.source091(ctx, at, &s.source, w.as(session{w.id("from"), keepDay, "any"}), 1); err == nil {
		from.abort()
	}
}

// open starts to consume, and returns how many messages are to be taken.
func (s *shovel) open(ctx context.Context, w *worker, at place) (src source, left int, err error) {
	stored, err := w.s.store.BridgePosition(ctx, w.bridge)
	if err != nil {
		return nil, 0, err
	}
	from := s.source
	from.predeclared = from.predeclared || (from.queueArgs["x-queue-type"] != "stream" && s.readsStream(stored))
	backlog := 0
	subscribe := func(ctx context.Context, role string, offset any) (source, error) {
		kept := session{w.id(role), keepDeliveries, "any"}
		if offset != nil {
			kept = session{w.id(role), "1", "new"}
		} else if from.exchange != nil {
			kept.expiry = keepDay
		}
		if from.protocol == amqp10 {
			return w.s.world.source10(ctx, at, &from, w.as(kept), s.prefetch, offset)
		}
		src, err := w.s.world.consumer091(ctx, at, &from, w.as(kept), s.prefetch, offset)
		if err == nil {
			backlog = src.backlog
		}
		return src, err
	}
	if src, err = subscribe(ctx, "from", nil); errors.Is(err, errStream) {
		reader := &stream{
			subscribe: subscribe,
			at:        position{Source: s.sourceDigest()},
			store: func(ctx context.Context, value string) error {
				return w.s.store.StoreBridgePosition(ctx, w.bridge, value)
			},
		}
		src, err = reader, reader.open(ctx, stored, s.firstOffset(), s.prefetch)
	}
	if left = int(w.counts.left.Load()); s.deleteAfter == queueLength && (left < 0 || left > backlog) {
		left = backlog
	}
	return src, left, err
}

// firstOffset returns where the definition says to begin in a stream.
func (s *shovel) firstOffset() any {
	switch offset := s.source.consumerArgs[message.HeaderOffset].(type) {
	case nil:
		return offsetNext
	case int64:
		return offset
	default:
		return fmt.Sprint(offset)
	}
}

// sourceDigest hashes the settings that select a shovel's source stream. If they change, the stored
// stream position is void. Hosts are left out, because the message recorded with the position shows
// whether another host has the same stream.
func (s *shovel) sourceDigest() string {
	from := &s.source
	return fmt.Sprintf("%x",
		digest(fmt.Appendf(nil, "%q %q %q %v", from.places[0].vhost, from.queue, from.address, from.consumerArgs[message.HeaderOffset])))
}

// readsStream reports whether the shovel has stored a stream position for its current source, which
// shows that the source is a stream. A deleted stream must not be declared again as a classic
// queue.
func (s *shovel) readsStream(stored string) bool {
	var at position
	return json.Unmarshal([]byte(stored), &at) == nil && at.Source == s.sourceDigest()
}

// changes returns a function that sets the shovel's configured headers and properties on a message.
func (s *shovel) changes(w *worker, from place, to *outlet) func(*parcel) {
	by := amqp.Table{
		"shovelled-by": w.s.o.Cluster(),
		"shovel-type":  "dynamic",
		"shovel-name":  w.bridge.Name,
		"shovel-vhost": w.bridge.Vhost,
	}
	present := func() place { return s.destination.places[(to.attempt-1)%len(s.destination.places)] }
	change091 := func(m *parcel) { s.change091(m, by, w.bridge.User, from, present()) }
	change10 := func(m *sections) { s.change10(m, by, w.bridge.User, present()) }
	return func(m *parcel) {
		m.change091 = change091
		m.change10 = change10
	}
}

func (s *shovel) change091(m *parcel, by amqp.Table, owner string, from, to place) {
	if s.quarantine {
		m.leaveQuarantine()
	}
	if user, _ := to.login(owner); !s.destination.unchanged {
		m.keepUser(user)
	}
	if len(s.properties) > 0 {
		m.edit(func(p *message.Properties) {
			for name, value := range s.properties {
				_ = setters[name](p, value) // the value was validated with the definition
			}
		})
	}
	if s.forwarded {
		about := maps.Clone(by)
		for name, value := range map[string]string{
			"src-uri":           from.String(),
			"src-queue":         s.source.queue,
			"src-exchange":      orEmpty(s.source.exchange),
			"src-exchange-key":  orEmpty(s.source.key),
			"dest-uri":          to.String(),
			"dest-queue":        s.destination.queue,
			"dest-exchange":     orEmpty(s.destination.exchange),
			"dest-exchange-key": orEmpty(s.destination.key),
		} {
			if value != "" {
				about[name] = value
			}
		}
		m.prepend("x-shovelled", about)
	}
	if s.stamped {
		m.setHeader("x-shovelled-timestamp", time.Now().Unix())
	}
}

func (s *shovel) change10(m *sections, by amqp.Table, owner string, to place) {
	user, _ := to.login(owner)
	m.keepUser(user)
	for name, value := range s.destination.properties {
		m.setProperty(properties10[name], value.(string)) // it was checked when the definition was read
	}
	m.setApplicationProperties(convert.Map(fields(s.destination.applicationProperties)))
	m.annotate(convert.Map(fields(s.destination.annotations)))
	if s.forwarded {
		m.setApplicationProperties(convert.Map(fields(by)))
	}
	if s.stamped {
		m.annotate(convert.Map(message.Table{{Key: "x-opt-shovelled-timestamp", Value: time.Now().Unix()}}))
	}
}
