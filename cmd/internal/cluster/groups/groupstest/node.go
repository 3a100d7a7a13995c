package groupstest

import (
	"context"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/gate"
)

// Node is one node's groups, with its broker and the gate in front of that.
type Node struct {
	*groups.Set
	Broker *session.Broker
	Gate   *gate.Gate
	Log    *slog.Logger
	Tasks  *task.Runner

	// Applying, if set before the cluster starts, sees each encoded command under its machine's lock.
	Applying func(command []byte)

	t  *testing.T
	fs vfs.FS
}

func openNode(t *testing.T, id uint64) *Node {
	log := slog.New(slog.DiscardHandler)
	n := &Node{Set: groups.New(id, 1, log), Log: log, Tasks: task.NewRunner(log, 0), t: t, fs: vfs.NewMem()}
	skipNone := func(_ core.CommandID, rest []byte) bool {
		if n.Applying != nil {
			n.Applying(rest)
		}
		return false
	}
	db, err := store.Open(n.fs, "store", store.Options{SyncLog: n.SyncLog, Level: entry.Level + 1, MemTableBytes: 1 << 20, Skip: skipNone})
	Must(t, err)
	t.Cleanup(func() { Must(t, db.Close()) })
	Must(t, n.Open(db))
	data := n.Replica(Data)
	n.Broker = session.New(session.Options{Node: id, VhostHome: Home})
	n.Broker.AddGroup(Data, data, data)
	n.Gate = gate.New(gate.Options{
		Groups:   map[uint64]gate.Group{Data: data.State},
		System:   n.System().State,
		Dispatch: n.Broker.Dispatch,
		Leads:    n.Leads,
		Propose:  n.ProposeLocal,
		Cluster:  func() string { return ClusterID },
	})
	n.Connect(receiver{n.Gate})
	return n
}

// Home returns the id and the group of Vhost, and false for any other vhost.
func Home(vhost string) (session.Home, bool) {
	return session.Home{ID: vhostID, Group: Data}, vhost == Vhost
}

func (n *Node) start(host platform.Network, peers map[uint64]string) {
	raft, err := replication.Start(replication.Options{
		NodeID:       n.Self(),
		Dir:          "log",
		FS:           n.fs,
		SegmentBytes: 1 << 20,
		Network:      host,
		Listen:       peers[n.Self()],
		Peers:        peers,
		Groups:       n.All(),
		Machines:     map[uint64]replication.Machine{groups.System: n.System().State, Data: n.Replica(Data).State},
		Codec:        groups.Codec(),
		Observer:     replication.Observer{Registered: n.registered, Changed: n.Changes().Notify},
		ClusterID:    func() string { return ClusterID },
		Opened:       n.Attach,
		Answer:       n.Peers().Answer,
		Logger:       n.Log,
		Fatal:        func(err error) { n.t.Errorf("node %d: fatal: %v", n.Self(), err) },
	})
	Must(n.t, err)
	n.t.Cleanup(func() {
		n.Broker.Unregistered(Data, "the test has ended")
		Must(n.t, raft.Stop(context.Background()))
		n.Tasks.Stop()
	})
}

func (n *Node) registered(group, incarnation uint64) {
	n.Broker.Registered(group, incarnation)
	n.SetRegistered(group, true)
	n.Changes().Notify()
}

// receiver passes the effects of the data group to the gate.
type receiver struct{ *gate.Gate }

func (receiver) WantsEvents() bool  { return false }
func (receiver) Traces(string) bool { return false }

func (r receiver) Pinned(group uint64, visit func(message.Loc, uint32)) { r.Contents(group, visit) }

func (r receiver) Applied(group uint64, fx *core.Effects) {
	if group != groups.System {
		r.Dispatch(group, fx)
	}
}
