package simtest

import (
	"iter"
	"slices"

	"github.com/understudy-mq/understudy/replication"
)

// transfer is a node's background task, such as sending a snapshot. It is a coroutine, which the
// simulation resumes once per step.
type transfer struct {
	node  *simNode
	at    *replication.Manual // the process that started the task
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool // suspends the task until the next step; returns false if its process has crashed
	freed bool                // the receiver has closed the stream, so the task runs even if its node is paused
}

// transfer starts a background task of the node, which first runs in the next step.
func (n *simNode) transfer(do func()) {
	e := &transfer{node: n, at: n.node}
	e.next, e.stop = iter.Pull(func(yield func(struct{}) bool) {
		e.yield = yield
		do()
	})
	n.sim.net.transfers = append(n.sim.net.transfers, e)
}

// runTransfers resumes every background task for one step.
func (n *network) runTransfers() {
	for _, e := range slices.Clone(n.transfers) {
		more := e.node.node == e.at
		if !more {
			e.stop()
		} else if e.node.speed > 0 || e.freed {
			n.running = e
			_, more = e.next()
		}
		if !more {
			n.transfers = slices.DeleteFunc(n.transfers, func(x *transfer) bool { return x == e })
		}
	}
}
