package node

import (
	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session/gate"
)

// dispatch hands effects to the broker.
func (n *Node) dispatch(group uint64, fx *core.Effects) {
	if fx.Linked {
		n.linkChanges(fx)
	}
	if fx.Unread {
		n.lettersWait()
	}
	if len(fx.Steps) > 0 {
		n.stepsOver(group, fx)
	}
	if group == groups.System {
		n.accounts.Applied(n.cfg.NodeID, fx)
		return
	}
	n.broker.Pause(group, fx)
	n.gate.Dispatch(group, fx)
}

// codec lets replication frame entries without knowing them.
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

// openGate puts the gate between the machines and the broker: confirms that wait for a standby wait there.
func (n *Node) openGate() {
	data := map[uint64]gate.Group{}
	for _, r := range n.groups.Locals()[1:] {
		data[r.ID] = r.State
	}
	n.gate = gate.New(gate.Options{
		Groups: data, System: n.groups.System().State, Dispatch: n.broker.Dispatch,
		Leads: n.groups.Leads, Propose: n.groups.ProposeLocal,
		Cluster: n.ClusterID, Changed: n.gateChanged, Connected: n.broker.Connected, Disconnect: n.broker.Disconnect,
	})
}

// linkChanges looks for changes of a group's part in the link among effects.
func (n *Node) linkChanges(fx *core.Effects) {
	for i := range fx.List {
		if e := &fx.List[i]; e.Kind == core.EffectLink {
			n.linkChanged(e)
		}
	}
}

// linkChanged reacts to a change of a group's part in the link, in its apply goroutine.
func (n *Node) linkChanged(e *core.Effect) {
	switch e.Command {
	case entry.KindLinkFence, entry.KindLinkFenced:
		if n.clients != nil {
			n.clients.CloseAll(e.Text)
		}
	}
}
