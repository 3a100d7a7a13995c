package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// effects implements groups.Receiver: it distributes the effects of applied entries within the
// node.
type effects struct {
	*Node
	core.Watcher
}

// Applied passes the effects of an applied entry on: those of the system group to the accounts,
// those of a data group through the gate to the broker. It runs in the group's apply goroutine.
func (n effects) Applied(group uint64, fx *core.Effects) {
	if fx.Linked {
		n.site.Applied(fx)
	}
	if fx.Unread {
		n.letters.Wake()
	}
	if len(fx.Steps) > 0 {
		n.reportSteps(group, fx)
	}
	if fx.Rebound || len(fx.Events)+len(fx.Taps) > 0 {
		n.reports.applied(group, fx)
	}
	if group == groups.System {
		n.accounts.Applied(n.plan.Node, fx)
		return
	}
	if len(fx.Grown) > 0 {
		n.readers.Grown(group, fx.Grown)
	}
	n.broker.Pause(group, fx)
	n.gate.Dispatch(group, fx)
	if fx.Linked {
		n.readers.Changed(group)
		n.groups.Changes().Notify() // the status of a remote group may show the entry later
	}
}

// Kept passes the changes to streams on to the gate, which decides how far a stream may be read
// under synchronous replication.
func (n effects) Kept(group, index uint64, kept []core.Kept) { n.gate.Kept(group, index, kept) }

// Pinned visits the bodies that the gate or another node still needs.
func (n effects) Pinned(group uint64, visit func(message.Loc, uint32)) {
	n.gate.Contents(group, visit)
	if r := n.groups.Replica(group); r != nil {
		r.Pinned(visit)
	}
}
