package bridge

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/task"
	sessions "github.com/understudy-mq/understudy/session"
)

// The states of a bridge.
const (
	Starting = "starting"
	Running  = "running"
	Waiting  = "waiting"    // the destination accepts nothing, the node has no free slot, or the bridge is held
	Retrying = "retrying"   // the bridge will reconnect after a delay
	Stopped  = "terminated" // the bridge will not reconnect
)

// Status is a bridge's current state and counters.
type Status struct {
	Vhost, Component, Name string
	State, Reason          string
	Since                  time.Time // when the state last changed
	From, To               End       // the ends of the current or the last connection
	Forwarded, Pending     int64
	Left                   int64 // messages still to be moved; negative for no limit
	Aside                  SetAside
	Migration              *api.Migration // the last report of a migration, which must not be changed
}

// End describes a source or a destination for display.
type End struct{ Protocol, URI, Queue, Exchange, Key, Address, Upstream string }

func (t *terminus) shown(at place) End {
	return End{
		Protocol: t.protocol,
		URI:      at.String(),
		Queue:    t.queue,
		Exchange: orEmpty(t.exchange),
		Key:      orEmpty(t.key),
		Address:  t.address,
	}
}

var (
	errRemoved   = errors.New("it was removed")
	errElsewhere = errors.New("it moved to another node, or its definition changed")
	errRestart   = errors.New("it is restarting")
)

type worker struct {
	s      *Supervisor
	bridge Bridge
	log    *slog.Logger
	counts counts
	vacate func() // frees the worker's slot; set when the worker starts

	// Supervisor.mu guards stop and restarting.
	stop       context.CancelCauseFunc
	restarting bool // the worker is stopped, and the supervisor is about to replace it

	mu     sync.Mutex
	status Status
}

// newWorker returns a worker that has not started. The status of a federation link names its ends
// from the beginning, because listings identify a link by them.
func newWorker(s *Supervisor, b Bridge) *worker {
	w := &worker{s: s, bridge: b, stop: func(error) {}, log: s.o.Logger.With("component", b.Component, "name", b.Name, "vhost", b.Vhost)}
	w.counts.left.Store(never)
	if l := (link{}); IsLink(b.Component) && json.Unmarshal([]byte(b.Value), &l) == nil {
		to := End{Exchange: l.Resource}
		if b.Component == LinkOfQueue {
			to = End{Queue: l.Resource}
		}
		w.between(End{Upstream: l.Upstream}, to)
	}
	return w
}

// Status returns the bridge's current state and counters.
func (w *worker) Status() Status {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.status
	s.Forwarded, s.Pending, s.Left = w.counts.forwarded.Load(), w.counts.pending.Load(), w.counts.left.Load()
	return s
}

// setState sets the state and reports whether it has changed.
func (w *worker) setState(state, reason string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.status
	s.Vhost = w.bridge.Vhost
	s.Component = w.bridge.Component
	s.Name = w.bridge.Name
	if s.State == state && s.Reason == reason {
		return false
	}
	s.State = state
	s.Reason = reason
	s.Since = time.Now()
	return true
}

func (w *worker) between(from, to End) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.From = from
	w.status.To = to
}

// job is a shovel, a federation link or a migration that a worker can run.
type job interface {
	// run connects both ends and moves messages until it fails or finishes. attempt selects the URI if
	// an end has several.
	run(ctx context.Context, w *worker, attempt int) error
	// retries returns the delay before the next run, or 0 if the job is not retried.
	retries() time.Duration
}

// job parses the bridge's stored definition.
func (w *worker) job() (job, error) {
	if w.bridge.Component == ComponentMigration {
		return MigrationJob{w.bridge, w}, nil
	}
	if w.bridge.Component != ComponentShovel {
		return readLink(&w.bridge)
	}
	s, err := readShovel(w.bridge.Name, []byte(w.bridge.CurrentValue()))
	if err != nil {
		return nil, err
	}
	for _, t := range []*terminus{&s.source, &s.destination} {
		t.predeclared = t.predeclared || (t.takesDefault && w.s.o.Predeclared && t.queue != "")
	}
	if why := s.circular(w.bridge.Vhost); why != "" {
		return nil, errors.New(why)
	}
	w.counts.left.Store(int64(s.deleteAfter))
	return s, nil
}

// work runs the bridge until ctx ends or the bridge has finished.
func (w *worker) work(ctx context.Context) {
	j, err := w.job()
	if err != nil {
		w.setState(Stopped, err.Error())
		w.log.Warn("bridge is stopped", "reason", err)
		w.vacate()
		return
	}
	if w.bridge.Held && isRemote(j) {
		w.setState(Waiting, api.HeldReason)
		w.vacate()
		return
	}
	if s, isShovel := j.(*shovel); isShovel && s.lifetime > 0 {
		w.workFor(ctx, j, s.lifetime)
		return
	}
	w.retry(ctx, j)
	w.vacate()
}

// isRemote reports whether a shovel or a federation link has an end at another broker. A migration holds itself, because
// it must still be able to end.
func isRemote(j job) bool {
	var places []place
	switch j := j.(type) {
	case *shovel:
		places = slices.Concat(j.source.places, j.destination.places)
	case *federation:
		places = j.places
	}
	return slices.ContainsFunc(places, func(p place) bool { return !p.here() })
}

// workFor runs a bridge until its lifetime is over, and then removes it.
func (w *worker) workFor(ctx context.Context, j job, lifetime time.Duration) {
	limited, cancel := context.WithTimeoutCause(ctx, lifetime, errRemoved)
	defer cancel()
	w.retry(limited, j)
	w.vacate()
	<-limited.Done()
	for ctx.Err() == nil && w.s.store.FinishBridge(ctx, w.bridge) != nil {
		task.Sleep(ctx, pollInterval)
	}
}

// retry runs a bridge, and restarts it after each failure, with a delay that grows while it keeps
// failing.
func (w *worker) retry(ctx context.Context, j job) {
	for attempt, pauses := 0, task.Doubling(j.retries(), max(j.retries(), delayMax)); ; attempt++ {
		begun := time.Now()
		err := runContained(ctx, w.log, func(ctx context.Context) error { return j.run(ctx, w, attempt) })
		w.counts.pending.Store(0)
		if errors.Is(err, errDone) {
			err = w.s.store.FinishBridge(ctx, w.bridge)
			if err == nil {
				w.log.Info("bridge has moved all requested messages", "messages", w.counts.forwarded.Load())
				return
			}
		}
		if ctx.Err() != nil {
			return
		}
		if j.retries() == 0 {
			w.setState(Stopped, err.Error())
			w.log.Warn("bridge has ended, and does not reconnect because its reconnect-delay is 0", "reason", err)
			return
		}
		if time.Since(begun) > delayMax {
			pauses.Reset()
		}
		delay := pauses.NextBackOff()
		w.setState(Retrying, err.Error())
		w.log.Warn("bridge is interrupted", "reason", err, "again_in", delay)
		if !task.Sleep(ctx, delay) {
			return
		}
	}
}

// id returns the session id for one end of the bridge. It is unique to the bridge, and the same on
// every node.
func (w *worker) id(end string) string {
	name := sha256.Sum256([]byte(w.bridge.Component + "\x00" + w.bridge.Name))
	return sessions.BridgePrefix + w.bridge.VhostID + "-" + hex.EncodeToString(name[:12]) + "-" + end
}

// as returns the identity with which the bridge connects to a broker.
func (w *worker) as(s session) caller {
	return caller{
		vhost:   w.bridge.Vhost,
		user:    w.bridge.User,
		title:   w.bridge.Component + " " + w.bridge.Name + " in " + w.bridge.Vhost,
		session: s,
	}
}

func (w *worker) outlet(delay time.Duration, attempt int, dial func(context.Context, int) (destination, error)) *outlet {
	return &outlet{dial: dial, attempt: attempt, delay: delay, report: func(state string, reason error) {
		if w.setState(state, textOf(reason)) && state == Retrying {
			w.log.Warn("bridge keeps its messages and reconnects", "reason", reason)
		}
	}}
}

func (w *worker) destination(ctx context.Context, at place, to *terminus, prefetch int) (destination, error) {
	by := w.as(session{w.id("to"), keepDay, "any"})
	by.presettled = to.presettled
	if to.protocol == amqp10 {
		return w.s.world.destination10(ctx, at, to, by, prefetch)
	}
	return w.s.world.destination091(ctx, at, to, by, prefetch)
}
