package groups

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

// System is the group with the state of the whole cluster. Data groups are 1 to N.
const System = 0

// ErrNoReplica is returned for a group of which this node has no replica.
var ErrNoReplica = errors.New("unavailable: this node has no replica of the Raft group")

// Set is the groups of a cluster, as one node has them.
type Set struct {
	self  uint64 // this node's id
	table atomic.Pointer[table]
	node  *replication.Node // set by Attach
	log   *slog.Logger
	peers *peer.Router

	changes  task.Changes
	receiver struct{ Receiver } // the stores refer to this field, which Connect fills

	served    sync.Map // the functions of Query.Serve, by name
	otherSite atomic.Pointer[OtherSite]
	joinedAt  atomic.Pointer[time.Time] // when this node last registered in the system group

	handlers sync.Map      // Handler by kind
	fetching chan struct{} // a semaphore that limits concurrent calls of TryFetch

	adding sync.Mutex // guards the fields below
	db     *store.DB
	added  []func(*Replica)
}

// table is an immutable list of the cluster's groups. Adding a group replaces it.
type table struct {
	ids      []uint64   // 0 to N
	replicas []*Replica // by id
}

// New returns the groups of node self in a cluster with the given number of data groups.
func New(self uint64, dataGroups int, log *slog.Logger) *Set {
	s := &Set{self: self, log: log, peers: peer.NewRouter(self, log), fetching: make(chan struct{}, fetchesAtOnce)}
	queryMethod.Serve(s.peers, s.answerQuery)
	fetchMethod.Serve(s.peers, s.answerFetch)
	t := &table{}
	s.Serve(kindContents, serveContents)
	s.Serve(kindPin, servePin)
	for id := range uint64(dataGroups + 1) {
		t.ids, t.replicas = append(t.ids, id), append(t.replicas, s.newReplica(id))
	}
	s.table.Store(t)
	return s
}

// Receiver gets the results of applied entries. Its methods are the callbacks of
// store.GroupOptions, and run in a group's apply goroutine.
type Receiver interface {
	core.Watcher
	Applied(group uint64, fx *core.Effects)
	Kept(group, index uint64, kept []core.Kept)
	Pinned(group uint64, visit func(message.Loc, uint32))
}

// Connect sets the receiver of the results of applied entries. It must be called before any entry
// or snapshot is applied.
func (s *Set) Connect(r Receiver) { s.receiver.Receiver = r }

// Open opens the state of every group.
func (s *Set) Open(db *store.DB) error {
	s.db = db
	for _, r := range s.Replicas() {
		if err := s.open(r); err != nil {
			return err
		}
	}
	return nil
}

func (s *Set) open(r *Replica) (err error) {
	var to Receiver = &s.receiver
	o := store.GroupOptions{
		Node:      s.self,
		ReadEntry: r.readEntry,
		Fetch:     r.fetchDamaged,
		Checksum:  r.checksum,
		Watcher:   to,
		OnEffects: to.Applied,
		OnKept:    to.Kept,
		Pinned:    to.Pinned,
	}
	if r.State, err = s.db.Group(r.ID, o); err == nil {
		r.opened.Store(true)
	}
	return err
}

// OnAdded registers a function that Grow calls for each new group, before that runs or is listed.
func (s *Set) OnAdded(f func(*Replica)) {
	s.adding.Lock()
	defer s.adding.Unlock()
	s.added = append(s.added, f)
}

// Grow opens further data groups, up to the given number, while the node runs. They are remote
// until they are founded or get a replica here.
func (s *Set) Grow(dataGroups int) error {
	s.adding.Lock()
	defer s.adding.Unlock()
	for t := s.table.Load(); len(t.ids) <= dataGroups; t = s.table.Load() {
		r := s.newReplica(uint64(len(t.ids)))
		if err := s.open(r); err != nil {
			return err
		}
		for _, f := range s.added {
			f(r)
		}
		g, err := s.node.AddGroup(r.ID, r.State)
		if err != nil {
			return err
		}
		r.attach(g)
		s.table.Store(&table{append(slices.Clip(t.ids), r.ID), append(slices.Clip(t.replicas), r)})
		s.changes.Notify()
	}
	return nil
}

// Attach connects the replicas to their running Raft groups.
func (s *Set) Attach(node *replication.Node) {
	s.node = node
	s.peers.Connect(node)
	for _, r := range s.Replicas() {
		r.attach(node.Group(r.ID))
	}
}

// SyncLog syncs the node's Raft log to disk. Before the running groups are attached, every entry is
// synced before it is applied.
func (s *Set) SyncLog() error {
	if r := s.System(); r == nil || r.Raft() == nil {
		return nil
	}
	return s.node.SyncLog()
}

// Self returns the id of this node.
func (s *Set) Self() uint64 { return s.self }

// Node returns the replication node, for everything that concerns no single group.
func (s *Set) Node() *replication.Node { return s.node }

// Peers returns the router for calls between the nodes.
func (s *Set) Peers() *peer.Router { return s.peers }

// Changes wakes the tasks that read replicated state. It is notified when a group applies an entry,
// or changes its leader, members or registration. The owner of a cache of that state notifies it
// again after updating the cache.
func (s *Set) Changes() *task.Changes { return &s.changes }

// All returns the ids of the cluster's groups, the system group first. Do not change the slice.
func (s *Set) All() []uint64 { return s.table.Load().ids }

// Data returns the ids of the cluster's data groups. Do not change the slice.
func (s *Set) Data() []uint64 { return s.All()[1:] }

// Replicas returns a Replica for each of the cluster's groups, including those that are remote.
// Each stays valid while its group comes to this node and leaves it. Do not change the slice.
func (s *Set) Replicas() []*Replica { return s.table.Load().replicas }

// Replica returns the Replica of a group, whether or not that is remote, or nil if there is no such
// group.
func (s *Set) Replica(id uint64) *Replica {
	if all := s.Replicas(); id < uint64(len(all)) && all[id].opened.Load() {
		return all[id]
	}
	return nil
}

// Local returns this node's replica of a group, and reports whether there is one.
func (s *Set) Local(id uint64) (*Replica, bool) {
	if r := s.Replica(id); r != nil && r.Local() {
		return r, true
	}
	return nil, false
}

// Locals returns this node's replicas, that of the system group first.
func (s *Set) Locals() []*Replica {
	var list []*Replica
	for _, id := range s.All() {
		if r, ok := s.Local(id); ok {
			list = append(list, r)
		}
	}
	return list
}

// System returns this node's replica of the system group.
func (s *Set) System() *Replica { return s.Replica(System) }

// Registered reports whether this node may submit commands to a group.
func (s *Set) Registered(id uint64) bool {
	r := s.Replica(id)
	return r != nil && r.registered.Load()
}

// SetRegistered records whether this node may submit commands to a group.
func (s *Set) SetRegistered(id uint64, registered bool) {
	if r := s.Replica(id); r != nil {
		r.registered.Store(registered)
	}
	if id == System && registered {
		s.joinedAt.Store(new(time.Now()))
	}
}

// leaderTimeout is the time in which a node that has reached the system group hears from the
// leaders of the other groups.
const leaderTimeout = 3 * time.Second

// Awaited reports whether this node must register in a group before it is ready. That excludes a
// group whose replicas are on other nodes: see Enter. It also excludes a group without a quorum
// that only some nodes have, because no other node could serve its vhosts either.
func (s *Set) Awaited(id uint64) bool {
	if s.Registered(id) || s.Elsewhere(id) {
		return false
	}
	status, since := s.Status(id), s.joinedAt.Load()
	placed := len(status.Voters)+len(status.Learners) < len(s.Members())
	return status.Leader != 0 || !placed || since == nil || time.Since(*since) < leaderTimeout
}

// Unregistered returns the first group in which this node must still register before it is ready,
// if there is one.
func (s *Set) Unregistered() (id uint64, found bool) {
	i := slices.IndexFunc(s.All(), s.Awaited)
	return uint64(max(i, 0)), i >= 0
}

// Members returns the ids of the cluster's nodes: voters, then learners.
func (s *Set) Members() []uint64 {
	status := s.Status(System)
	return slices.Concat(status.Voters, status.Learners)
}

// Addresses returns the client addresses and feature levels that the nodes have recorded.
func (s *Set) Addresses() (list []core.NodeAddress) {
	s.View(System, func(m *core.View) { list = m.Addresses() })
	return list
}

// LeaderlessElsewhere reports whether a group has neither a replica on this node nor a leader.
func (s *Set) LeaderlessElsewhere(id uint64) bool {
	_, local := s.Local(id)
	return !local && s.Status(id).Leader == 0
}

// IsStandby reports whether the cluster is a standby, or is waiting to become one.
func (s *Set) IsStandby() bool { return s.Status(System).Standby }

// Fenced reports whether every group is fenced. The system group is fenced first, and no client is
// admitted from then on.
func (s *Set) Fenced() bool {
	return !slices.ContainsFunc(s.All(), func(id uint64) bool { return !s.Link(id).Fence.Fenced })
}

// ClusterID returns the cluster's id as the system group has it, or "" before it has one.
func (s *Set) ClusterID() (id string) {
	s.View(System, func(m *core.View) { id = m.ClusterID() })
	return id
}

// ReadOnly returns an error if the admin API may change nothing on this cluster.
func (s *Set) ReadOnly() error {
	if s.IsStandby() {
		return api.Unavailable{Err: errors.New(api.StandbyReason + ": make changes on the primary")}
	}
	if s.Fenced() { // the state machines would ignore the change
		fence := s.Link(System).Fence
		return api.Unavailable{Err: errors.New("no longer the primary, so make changes on the new primary; " + fence.Reason())}
	}
	return nil
}
