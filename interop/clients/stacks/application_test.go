//go:build interop

package stacks

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// deployment says how the applications run.
type deployment struct {
	replicas    int // of each role
	callSeconds int // the timeout of an RPC
	// route returns the address to which one process connects. It may start a proxy for that process.
	route func(*testing.T, *sites) string
}

// installed is a stack whose program can run.
type installed struct {
	stack
	client programs.Client
}

// application is the processes of one stack, in a vhost of their own.
type application struct {
	installed
	deployment
	processes []*process
	ledger    *ledger
	numbers   atomic.Int64 // of jobs and calls
	paused    atomic.Bool  // no further jobs or calls are sent
}

// start runs an application until the test ends.
func (d deployment) start(t *testing.T, s *sites, stack installed) *application {
	must(t, harness.MakeVhost("http://"+s.serving.Admin, stack.id))
	a := &application{installed: stack, deployment: d, ledger: newLedger()}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for _, role := range []string{worker, server, publisher, caller} {
		for range d.replicas {
			p := &process{app: a, role: role, url: amqpURL(d.route(t, s), stack.id)}
			a.processes = append(a.processes, p)
			running.Go(func() { p.supervise(t.Context()) })
		}
	}
	return a
}

// awaitProgress waits for ten further successes of each process. Servers report none.
func (a *application) awaitProgress() error {
	goals := make([]int64, len(a.processes))
	for i, p := range a.processes {
		goals[i] = p.successes.Load() + 10
	}
	return harness.Await(harness.Timeout, func(context.Context) error {
		for i, p := range a.processes {
			if p.role != server && p.successes.Load() < goals[i] {
				return fmt.Errorf("the %s makes no progress", p.role)
			}
		}
		return nil
	})
}

// awaitEmptyQueues holds back new requests until both queues are empty and have all their consumers.
func (a *application) awaitEmptyQueues(n *harness.Node) error {
	a.paused.Store(true)
	defer a.paused.Store(false)
	return harness.Await(harness.Timeout, func(ctx context.Context) error {
		for _, name := range []string{"jobs", "calls"} {
			var q harness.Queue
			if err := n.Get(ctx, "/api/queues/"+a.id+"/"+name, &q); err != nil {
				return err
			}
			if q.Messages > 0 || q.Consumers < int64(a.replicas) {
				return fmt.Errorf("queue %s has %d messages and %d consumers", name, q.Messages, q.Consumers)
			}
		}
		return nil
	})
}

// settle waits until the application works and has no backlog. A job is lost if it is still not done
// after its queue was empty and later jobs were done.
func (a *application) settle(n *harness.Node) cell {
	err := a.awaitProgress()
	due := a.ledger.sentSoFar()
	if err == nil {
		err = a.awaitEmptyQueues(n)
	}
	if err == nil {
		err = a.awaitProgress()
	}
	c := a.ledger.count(due)
	c.stuck = err
	return c
}

// settleAll returns the cell of each application.
func settleAll(apps []*application, n *harness.Node) []cell {
	cells := make([]cell, len(apps))
	var settling sync.WaitGroup
	for i, a := range apps {
		settling.Go(func() { cells[i] = a.settle(n) })
	}
	settling.Wait()
	return cells
}
