package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session/gate"
)

// dispatch passes the effects of an applied entry on: those of the system group to the accounts,
// those of a data group through the gate to the broker. It runs in the group's apply goroutine.
func (n *Node) dispatch(group uint64, fx *core.Effects) {
	if fx.Linked {
		n.site.Applied(fx)
	}
	if fx.Unread {
		n.letters.woken.Wake()
	}
	if len(fx.Steps) > 0 {
		n.stepsOver(group, fx)
	}
	if fx.Rebound || len(fx.Events)+len(fx.Taps) > 0 {
		n.reports.applied(group, fx)
	}
	if group == groups.System {
		n.accounts.Applied(n.cfg.NodeID, fx)
		return
	}
	if len(fx.Grown) > 0 {
		n.readers.grown(group, fx.Grown)
	}
	n.broker.Pause(group, fx)
	if n.gate.Dispatch(group, fx); fx.Linked {
		n.readers.changed(group)
		n.groups.Changes().Notify() // the status of a remote group may show the entry later
	}
}

// serveFedNodes makes this node's replicas answer the requests of nodes that have none.
func (n *Node) serveFedNodes() {
	later := func() *gate.Gate { return n.gate } // it does not exist yet
	n.readers.gate = later
	n.readers.log = n.log
	n.holding = holding{n.groups, later}
	n.lookups.groups = n.groups
	n.lookups.home = n.fragments.Readable
	n.groups.Serve(kindRead, n.readers.serve)
	n.groups.Serve(kindComplete, n.streams.serveComplete)
	n.groups.Serve(kindAwait, n.holding.serveAwait)
}

// codec returns the functions with which replication builds entries without knowing their format.
func codec() replication.Codec {
	return replication.Codec{
		AppendHeader:    entry.AppendHeader,
		AppendBatch:     entry.AppendBatch,
		AppendBatchHead: entry.AppendBatchHead,
		NodeUp:          func(node, nonce uint64) []byte { return entry.Append(nil, &entry.NodeUp{Node: node, Nonce: nonce}) },
		NodeDown: func(node, incarnation uint64) []byte {
			return entry.Append(nil, &entry.NodeDown{Node: node, Incarnation: incarnation})
		},
		LeaderUp: func(node, term uint64) []byte { return entry.Append(nil, &entry.LeaderUp{Node: node, Term: term}) },
		Hash:     entry.Hash,
		Tick:     func() []byte { return entry.Append(nil, &entry.Tick{}) },
	}
}
