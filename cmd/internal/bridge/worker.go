package bridge

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// The states of a bridge.
const (
	Starting = "starting"
	Running  = "running"
	Retrying = "retrying"   // it connects again after a while
	Stopped  = "terminated" // it does not
)

// Status is how a bridge is.
type Status struct {
	Vhost, Component, Name string
	State, Reason          string
	Since                  time.Time // of the state
	From, To               End       // that it is connected to, or was last
	Forwarded, Pending     int64
	Left                   int64 // messages that it has still to take, negative for no end
}

// End is a source or destination, for people.
type End struct{ Protocol, URI, Queue, Exchange, Key, Address, Upstream string }

func (t *terminus) shown(at place) End {
	return End{Protocol: t.protocol, URI: at.String(), Queue: t.queue, Exchange: orEmpty(t.exchange), Key: orEmpty(t.key), Address: t.address}
}

var (
	errRemoved   = errors.New("it was removed")
	errElsewhere = errors.New("another node runs it, or it has changed")
	errRestart   = errors.New("it begins anew")
)

type worker struct {
	s      *Supervisor
	bridge Bridge
	stop   context.CancelCauseFunc
	log    *slog.Logger
	counts counts

	mu     sync.Mutex
	status Status
}

// Status is how the bridge is.
func (w *worker) Status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.status
	s.Forwarded, s.Pending, s.Left = w.counts.forwarded.Load(), w.counts.pending.Load(), w.counts.left.Load()
	return s
}

func (w *worker) say(state, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.status
	s.Vhost, s.Component, s.Name = w.bridge.Vhost, w.bridge.Component, w.bridge.Name
	if s.State != state || s.Reason != reason {
		s.State, s.Reason, s.Since = state, reason, time.Now()
	}
}

func (w *worker) between(from, to End) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.From, w.status.To = from, to
}

// job is what a bridge does.
type job interface {
	// run connects both ends and moves messages until that ends. attempt tells which of several places are next.
	run(ctx context.Context, w *worker, attempt int) error
	// retries is the delay before it runs again, 0 for never.
	retries() time.Duration
}

// job reads what the bridge's parameter says.
func (w *worker) job() (job, error) {
	if w.bridge.Component != ComponentShovel {
		return readLink(&w.bridge)
	}
	s, err := readShovel(w.bridge.Name, []byte(w.bridge.CurrentValue()))
	if err != nil {
		return nil, err
	}
	if why := s.circular(w.bridge.Vhost); why != "" {
		return nil, errors.New(why)
	}
	w.counts.left.Store(int64(s.deleteAfter))
	return s, nil
}

// work runs the bridge, and again after a delay that grows while it does not come to run.
func (w *worker) work(ctx context.Context) {
	j, err := w.job()
	if err != nil {
		w.say(Stopped, err.Error())
		w.log.Warn("bridge is stopped", "reason", err)
		return
	}
	for attempt, delay := 0, j.retries(); ; attempt++ {
		begun := time.Now()
		err := j.run(ctx, w, attempt)
		w.counts.pending.Store(0)
		if errors.Is(err, errDone) {
			err = w.s.o.Finished(ctx, w.bridge)
			if err == nil {
				w.log.Info("bridge has moved what it was to move", "messages", w.counts.forwarded.Load())
				return
			}
		}
		if ctx.Err() != nil {
			return
		}
		if j.retries() == 0 {
			w.say(Stopped, err.Error())
			w.log.Warn("bridge has ended, and its reconnect-delay of 0 keeps it so", "reason", err)
			return
		}
		if time.Since(begun) > delayMax {
			delay = j.retries()
		}
		w.say(Retrying, err.Error())
		w.log.Warn("bridge is interrupted", "reason", err, "again_in", delay)
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
		delay = max(j.retries(), min(2*delay, delayMax))
	}
}

// id is what the bridge's sessions are called: the same on each node that runs it, and another one for another bridge.
func (w *worker) id(end string) string {
	name := sha256.Sum256([]byte(w.bridge.Component + "\x00" + w.bridge.Name))
	return "bridge-" + w.bridge.VhostID + "-" + hex.EncodeToString(name[:12]) + "-" + end
}

func (s *shovel) retries() time.Duration { return s.delay }

// run connects the destination first: from then on nobody who has run the bridge before can publish there, and what had come is recognised.
func (s *shovel) run(ctx context.Context, w *worker, attempt int) error {
	from, to := s.source.places[attempt%len(s.source.places)], s.destination.places[attempt%len(s.destination.places)]
	w.between(s.source.shown(from), s.destination.shown(to))
	if !from.here() && !to.here() {
		guard, err := w.s.world.open(ctx, place{}, w.as(session{w.id("guard"), "1", "any"}))
		if err != nil {
			return err
		}
		defer guard.leave()
		var stop context.CancelCauseFunc
		ctx, stop = context.WithCancelCause(ctx)
		defer stop(nil)
		go func() { <-guard.gone; stop(guard.reason) }()
	}
	d, err := w.destination(ctx, s, to, w.origin(&s.source, from))
	if err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	defer func() { part(ctx, d) }()
	src, left, err := w.source(ctx, s, from)
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer func() { part(ctx, src) }()
	w.say(Running, "")
	w.log.Info("bridge runs", "from", from.String(), "to", to.String())
	w.counts.left.Store(int64(left))
	r := &run{from: src, to: d, ackMode: s.ackMode, prefetch: s.prefetch, left: left, counts: &w.counts, change: w.change(s, from, to)}
	err = r.move(ctx)
	if left >= 0 { // what was not confirmed is taken again
		w.counts.left.Store(int64(r.left + len(r.sent)))
	}
	return err
}

// part ends an end. Only a bridge that is gone for good leaves nothing to a successor.
func part(ctx context.Context, e end) {
	if errors.Is(context.Cause(ctx), errRemoved) {
		e.leave()
	} else {
		e.cut()
	}
}

// as is who the bridge is to its ends.
func (w *worker) as(s session) who {
	return who{vhost: w.bridge.Vhost, user: w.bridge.User, title: w.bridge.Component + " " + w.bridge.Name + " in " + w.bridge.Vhost, session: s}
}

// origin is whose numbers the source's messages have, "" where nobody else would know them by those: a vhost that is made anew begins again.
func (w *worker) origin(from *terminus, at place) string {
	if !at.here() {
		return ""
	}
	return w.s.o.VhostID(at.vhostOr(w.bridge.Vhost)) + " " + from.queue + " "
}

func (w *worker) destination(ctx context.Context, s *shovel, at place, origin string) (destination, error) {
	outstanding := 0
	if s.ackMode == onConfirm {
		outstanding = s.prefetch
	}
	if s.destination.protocol == amqp10 {
		d, err := w.s.world.destination10(ctx, at, &s.destination, w.as(session{}), outstanding)
		if err != nil {
			return nil, err
		}
		if d.stamped = s.stamped; s.forwarded {
			d.about = map[string]any{"shovelled-by": w.s.o.Cluster(), "shovel-type": "dynamic", "shovel-name": w.bridge.Name, "shovel-vhost": w.bridge.Vhost}
		}
		return d, nil
	}
	d, err := w.s.world.destination091(ctx, at, &s.destination, w.as(session{w.id("to"), "86400", "any"}), outstanding)
	if err != nil {
		return nil, err
	}
	if d.resumes() {
		d.origin = origin
	}
	return d, nil
}

// source answers how many messages are to be taken, too. What a predecessor has not settled is back in its queue before that is counted; what an exchange
// has sent meanwhile waits in the session's own queue.
func (w *worker) source(ctx context.Context, s *shovel, at place) (src source, left int, err error) {
	if s.source.protocol == amqp10 {
		src, err = w.s.world.source10(ctx, at, &s.source, w.as(session{}), s.prefetch)
		return src, int(w.counts.left.Load()), err
	}
	kept := session{w.id("from"), "1", "new"}
	if s.source.exchange != nil {
		kept = session{w.id("from"), "3600", "any"}
	}
	from, err := w.s.world.source091(ctx, at, &s.source, w.as(kept), s.prefetch)
	if err != nil {
		return nil, 0, err
	}
	if left = int(w.counts.left.Load()); s.deleteAfter == queueLength && (left < 0 || left > from.backlog) {
		left = from.backlog
	}
	return from, left, nil
}

// change gives messages what the shovel's definition says.
func (w *worker) change(s *shovel, from, to place) func(*message) {
	user, _ := to.login(w.bridge.User)
	about := amqp.Table{
		"shovelled-by": w.s.o.Cluster(), "shovel-type": "dynamic", "shovel-name": w.bridge.Name, "shovel-vhost": w.bridge.Vhost,
		"src-uri": from.String(), "dest-uri": to.String(),
	}
	for name, value := range map[string]string{
		"src-queue": s.source.queue, "src-exchange": orEmpty(s.source.exchange), "src-exchange-key": orEmpty(s.source.key),
		"dest-queue": s.destination.queue, "dest-exchange": orEmpty(s.destination.exchange), "dest-exchange-key": orEmpty(s.destination.key),
	} {
		if value != "" {
			about[name] = value
		}
	}
	return func(m *message) {
		if m.UserId != user {
			m.UserId = "" // a broker takes none but that of who publishes
		}
		for name, value := range s.properties {
			_ = setters[name](&m.Publishing, value) // it was tried when the definition was read
		}
		if s.forwarded {
			before, _ := m.Headers["x-shovelled"].([]any)
			m.say("x-shovelled", append([]any{about}, before...))
		}
		if s.stamped {
			m.say("x-shovelled-timestamp", time.Now().Unix())
		}
	}
}
