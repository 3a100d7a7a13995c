package simtest

import (
	"iter"
	"slices"

	"github.com/understudy-mq/understudy/replication"
)

// transfer is what a node does beside its groups: on a goroutine of its own, of which only one
// moves at a time, a step each.
type transfer struct {
	node  *simNode
	at    *replication.Manual // the process whose errand it is
	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool // ends the errand's step; false if its process is no more
	freed bool                // whoever waits for it waits no more: it moves even if its process is stopped
}

// transfer takes up something that n does from the next step on.
func (n *simNode) transfer(do func()) {
	e := &transfer{node: n, at: n.node}
	e.next, e.stop = iter.Pull(func(yield func(struct{}) bool) {
		e.yield = yield
		do()
	})
	n.sim.net.transfers = append(n.sim.net.transfers, e)
}

// runTransfers lets every errand take a step.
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
