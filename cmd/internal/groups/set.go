package groups

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/replication"
)

// System is the group with the state of the whole cluster. Data groups are 1 to N.
const System = 0

// ErrNoReplica is returned for a group of which this node has no replica.
var ErrNoReplica = errors.New("unavailable: this node has no replica of the Raft group")

// Set is the groups of a cluster, as one node has them.
type Set struct {
	self     uint64                    // this node's id
	ids      []uint64                  // 0 to N
	replicas []atomic.Pointer[Replica] // by id; nil where there is none
	node     *replication.Node         // set by Attach
}

// New returns the groups of node self in a cluster with the given number of data groups.
func New(self uint64, dataGroups int) *Set {
	s := &Set{self: self, replicas: make([]atomic.Pointer[Replica], dataGroups+1)}
	for id := range s.replicas {
		s.ids = append(s.ids, uint64(id))
	}
	return s
}

// Open opens the state of every group. It fills in the fields of o that depend on the group.
func (s *Set) Open(db *store.DB, o store.GroupOptions) (err error) {
	for _, id := range s.ids {
		r := &Replica{ID: id}
		o.Node, o.ReadEntry, o.Checksum = s.self, r.readEntry, r.checksum
		if r.State, err = db.Group(id, o); err != nil {
			return err
		}
		s.replicas[id].Store(r)
	}
	return nil
}

// Attach connects the replicas to their running Raft groups.
func (s *Set) Attach(node *replication.Node) {
	s.node = node
	for _, r := range s.Locals() {
		g := node.Group(r.ID)
		r.lastAtStart = g.Status().LastIndex
		r.raft.Store(g)
	}
}

// Hide makes Local report no replica of a data group from now on. The replica keeps running.
func (s *Set) Hide(id uint64) {
	if id != System {
		s.replicas[id].Store(nil)
	}
}

// Self returns the id of this node.
func (s *Set) Self() uint64 { return s.self }

// Node returns the replication node, for everything that concerns no single group.
func (s *Set) Node() *replication.Node { return s.node }

// All returns the ids of the cluster's groups, the system group first. Do not change the slice.
func (s *Set) All() []uint64 { return s.ids }

// Data returns the ids of the cluster's data groups. Do not change the slice.
func (s *Set) Data() []uint64 { return s.ids[1:] }

// Local returns this node's replica of a group, and reports whether there is one.
func (s *Set) Local(id uint64) (*Replica, bool) {
	if id >= uint64(len(s.replicas)) {
		return nil, false
	}
	r := s.replicas[id].Load()
	return r, r != nil
}

// Locals returns this node's replicas, that of the system group first.
func (s *Set) Locals() []*Replica {
	list := make([]*Replica, 0, len(s.ids))
	for _, id := range s.ids {
		if r, ok := s.Local(id); ok {
			list = append(list, r)
		}
	}
	return list
}

// System returns this node's replica of the system group.
func (s *Set) System() *Replica { return s.replicas[System].Load() }

// Registered reports whether this node may submit commands to a group.
func (s *Set) Registered(id uint64) bool {
	r, ok := s.Local(id)
	return ok && r.registered.Load()
}

// SetRegistered records whether this node may submit commands to a group.
func (s *Set) SetRegistered(id uint64, registered bool) {
	if r, ok := s.Local(id); ok {
		r.registered.Store(registered)
	}
}

// Unregistered returns the first group in which this node is not registered, if there is one.
func (s *Set) Unregistered() (id uint64, found bool) {
	i := slices.IndexFunc(s.ids, func(id uint64) bool { return !s.Registered(id) })
	return uint64(max(i, 0)), i >= 0
}

// Members returns the ids of the cluster's nodes: voters, then learners.
func (s *Set) Members() []uint64 {
	status := s.Status(System)
	return slices.Concat(status.Voters, status.Learners)
}

// IsStandby reports whether the cluster is a standby, or is waiting to become one.
func (s *Set) IsStandby() bool { return s.Status(System).Standby }

// Fenced reports whether every group is fenced. The system group is fenced first, and no client is
// admitted from then on.
func (s *Set) Fenced() bool {
	return !slices.ContainsFunc(s.ids, func(id uint64) bool { return !s.Link(id).Fence.Fenced })
}

// ClusterID returns the cluster's id as the system group has it, or "" before it has one.
func (s *Set) ClusterID() (id string) {
	s.View(System, func(m *core.Machine) { id = m.ClusterID() })
	return id
}
