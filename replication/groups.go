package replication

import (
	"fmt"
	"maps"
	"slices"
)

// groupTable is a node's groups. It never changes: AddGroup replaces it.
type groupTable struct {
	list []*Group // the system group first
	byID map[uint64]*Group
}

// clusterMembers is the membership of the system group, of which every node is a member.
type clusterMembers struct {
	members membership
	ids     []uint64
}

// Group returns the group with this id, or nil if there is none.
func (n *Node) Group(id uint64) *Group { return n.groups.Load().byID[id] }

// all returns the groups, the system group first. The caller must not change the slice.
func (n *Node) all() []*Group { return n.groups.Load().list }

// replicas returns the groups of which this node has a replica.
func (n *Node) replicas() []*Group {
	return slices.DeleteFunc(slices.Clone(n.all()), func(g *Group) bool { return !g.HasReplica() })
}

func idsOf(groups []*Group) []uint64 {
	ids := make([]uint64, len(groups))
	for i, g := range groups {
		ids[i] = g.id
	}
	return ids
}

func (n *Node) addGroups(groups ...*Group) {
	old := n.groups.Load()
	t := &groupTable{list: slices.Concat(old.list, groups), byID: map[uint64]*Group{}}
	maps.Copy(t.byID, old.byID)
	for _, g := range groups {
		t.byID[g.id] = g
	}
	n.groups.Store(t)
}

// AddGroup adds a data group while the node runs. If the node has no data of the group, it has no
// replica until Found or AddReplica is called. It fails if the node has the group already, or is
// stopping.
func (n *Node) AddGroup(id uint64, m Machine) (*Group, error) {
	n.adding.Lock()
	defer n.adding.Unlock()
	switch {
	case n.ctx.Err() != nil:
		return nil, errStopped
	case n.Group(id) != nil:
		return nil, fmt.Errorf("group %d is already open", id)
	}
	g, err := newGroup(id, n.all()[0].env, n.log.Group(id), m, false)
	if err != nil {
		return nil, err
	}
	n.holds.added(id)
	n.addGroups(g)
	n.runGroup(g)
	g.in.put(event{kind: eventCall, call: (*Group).rewatch})
	if f := n.faults.own(); f.Kind != 0 {
		g.in.put(event{kind: eventCall, call: func(g *Group) { g.withdraw(f) }})
	}
	return g, nil
}

func (n *Node) runGroup(g *Group) {
	n.wait.Go(func() { n.guard(g, g.run) })
	n.wait.Go(func() { n.guard(g, g.runApply) })
	g.in.signal()
}
