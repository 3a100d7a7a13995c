package migration

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// OwnPrefix starts the names of the queues that migrations declare for themselves.
const OwnPrefix = "understudy.migration."

var errLocked = errors.New("another migration connects these two vhosts, and forwards in both directions: " +
	"stop it, or check that the URIs name two different brokers")

// connections are a pair's connections to one broker. A refused declaration can end its connection, so each purpose
// has its own.
type connections struct {
	lock, probe, declare *bridge.Control
	bridge.About
	transfers   bridge.Broker // carries the messages
	release     func()        // closes the connections that the transfers share
	durableOnly bool          // the broker refuses transient queues that are not exclusive
}

// pair is the state of a migration for as long as it stays connected to both brokers.
type pair struct {
	*Migration
	at     [2]connections
	prefix string // OwnPrefix and the pair's id
	// lockName is the name of the exclusive queue of the connection whose loss ends the pair.
	lockName string

	// linked ends when a broker is lost, or the pair is closed.
	linked context.Context
	// ctx ends the pair's goroutines, and fail ends ctx.
	ctx     context.Context
	fail    context.CancelCauseFunc
	running sync.WaitGroup

	last      atomic.Pointer[survey]
	hurry     task.Signal // requests a survey
	transfers atomic.Int64
	notes     notes
	lookouts  [2]lookout
	standIns  sync.Map // has the routeID of each stand-in that a goroutine is working on

	mu        sync.Mutex
	routes    map[routeID]*route
	replyTo   map[string]bool // the recent reply addresses that need no proxy
	requested map[string]bool // the queues that are carried because they get replies
}

// connect reaches both brokers, and makes sure that no other migration connects the same vhosts.
func (m *Migration) connect(ctx context.Context) (*pair, error) {
	p := &pair{
		Migration: m, hurry: task.NewSignal(),
		routes: map[routeID]*route{}, replyTo: map[string]bool{}, requested: map[string]bool{},
	}
	for s, end := range m.ends {
		p.at[s] = connections{lock: end.Broker.Control(), probe: end.Broker.Control(), declare: end.Broker.Control(), release: func() {}}
	}
	if err := p.lock(ctx); err != nil {
		p.close()
		return nil, err
	}
	for s, end := range m.ends {
		p.at[s].transfers = end.Broker
		if !p.at[s].Understudy { // an Understudy keeps a message unchanged only for a named session
			p.at[s].transfers, p.at[s].release = end.Broker.Shared()
		}
	}
	p.lookouts[there].load = m.o.Load
	p.lookouts[here].load = &Load{}
	linked, unlink := context.WithCancelCause(context.WithoutCancel(ctx))
	p.linked = linked
	go func() {
		defer panics.Recover(p.o.Logger, panics.Bridge, nil)
		unlink(fmt.Errorf("the connection to %s is lost", p.ends[p.awaitLoss()].Name))
	}()
	return p, nil
}

// awaitLoss returns the first broker whose connection ends.
func (p *pair) awaitLoss() side {
	select {
	case <-p.at[there].Lost:
		return there
	case <-p.at[here].Lost:
		return here
	}
}

// ownName returns a name that starts with OwnPrefix, and depends only on the parts.
func ownName(parts ...string) string {
	id := sha256.Sum256(fmt.Append(nil, parts))
	return fmt.Sprintf("%s%x", OwnPrefix, id[:4])
}

// lock declares an exclusive queue at each broker that allows one. Its name does not depend on which broker is which.
func (p *pair) lock(ctx context.Context) (err error) {
	var names []string
	for s := range p.at {
		if p.at[s].About, err = p.at[s].lock.Connect(ctx); err != nil {
			return err
		}
		names = append(names, p.at[s].Cluster+"\x00"+p.ends[s].Broker.Vhost())
	}
	p.prefix = ownName(names[there], cmp.Or(p.o.ID, names[here])) + "."
	slices.Sort(names)
	p.lockName = ownName(names...)
	for s := range p.at {
		err := p.at[s].lock.Do(ctx, func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(p.lockName, false, false, true, false, nil)
			return err
		})
		if bridge.Locked(err) {
			return errLocked
		}
		if isRefusal(err) {
			// The user may only read, or the vhost is fragmented. The refusal may have ended the connection.
			p.at[s].lock.Close()
			p.at[s].About, err = p.at[s].lock.Connect(ctx)
		}
		if err != nil {
			return fmt.Errorf("cannot declare the queue '%s' at %s: %w", p.lockName, p.ends[s].Name, err)
		}
	}
	return nil
}

// run forwards messages until ctx ends or a broker is lost. It returns once those in flight are settled.
func (p *pair) run(ctx context.Context) error {
	record, err := p.loadRecord(ctx)
	if err != nil {
		return err
	}
	defer p.o.Load.leave(p)
	p.ctx, p.fail = context.WithCancelCause(ctx)
	for _, at := range sides {
		p.at[at].durableOnly = p.refusesTransient(ctx, at)
	}
	mirror := newMirror(p, record)
	p.spawn(func() { p.keepSurveying(mirror) })
	select {
	case <-p.ctx.Done():
	case <-p.linked.Done():
		p.fail(context.Cause(p.linked))
	}
	p.running.Wait()
	parting, cancel := p.parting()
	defer cancel()
	mirror.deleteUnusedCopies(parting)
	mirror.save(parting)
	return context.Cause(p.ctx)
}

// parting returns a context for short work that the end of the pair must not interrupt.
func (p *pair) parting() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(p.ctx), bridge.SettleTimeout)
}

// spawn runs f in a goroutine. A panic ends the pair.
func (p *pair) spawn(f func()) {
	p.running.Go(func() {
		if err := panics.Try(p.o.Logger, panics.Bridge, func() error {
			f()
			return nil
		}); err != nil {
			p.fail(err)
		}
	})
}

func (p *pair) close() {
	for _, c := range p.at {
		c.release()
		c.probe.Close()
		c.declare.Close()
		c.lock.Close()
	}
}
