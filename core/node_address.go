package core

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// addressBytesMax bounds the address of a node.
const addressBytesMax = 255

// NodeAddress is where a node serves clients, host:port, and the feature level that it reads.
type NodeAddress struct {
	Node    uint64
	Address string
	Level   uint64
}

func (m *Machine) applyNodeAddress(x *entry.NodeAddress) {
	if x.Cluster != m.local.ClusterID || len(x.Address) > addressBytesMax {
		return
	}
	list, level := m.local.Addresses, uint64(0)
	at, known := slices.BinarySearchFunc(list, x.Node, func(a NodeAddress, id uint64) int { return cmp.Compare(a.Node, id) })
	if known {
		level = list[at].Level
		list = slices.Delete(list, at, at+1)
	}
	if x.Address != "" || x.Level > 0 {
		list = slices.Insert(list, at, NodeAddress{x.Node, x.Address, x.Level})
	}
	if x.Node != riser && x.Level != level {
		list = slices.DeleteFunc(list, isRise)
	}
	m.local.Addresses = list
	m.touch(&m.local)
}

// Addresses returns each node's client address and supported feature level, sorted by node. Only
// the system group has them.
func (m *View) Addresses() []NodeAddress {
	return slices.DeleteFunc(slices.Clone(m.local.Addresses), isRise)
}

func codeAddresses(c *codec.Coder, v *[]NodeAddress) {
	n := uint64(len(*v))
	c.Count(&n)
	if !c.Encoding {
		*v = make([]NodeAddress, n)
	}
	for i := range *v {
		c.U64(&(*v)[i].Node)
		c.Text(&(*v)[i].Address)
		c.U64(&(*v)[i].Level)
	}
	if n == 0 {
		*v = nil
	}
}

// Rise is a scheduled upgrade: the cluster's next feature level, and the earliest time (Unix ms) at
// which to raise it. Until then, nodes can still be downgraded.
type Rise struct {
	Level uint64
	From  int64
}

// riser is a fake node id. A scheduled upgrade is stored as a NodeAddress with this id, because
// version 0.1.0, which may lead during an upgrade, preserves such entries.
const riser = 0

func isRise(a NodeAddress) bool { return a.Node == riser }

// Command returns the command that schedules this rise of the feature level. The zero Rise cancels
// a scheduled one.
func (r Rise) Command(cluster string) entry.Command {
	cmd := &entry.NodeAddress{Cluster: cluster, Node: riser, Level: r.Level}
	if r != (Rise{}) {
		cmd.Address = strconv.FormatInt(r.From, 10)
	}
	return cmd
}

// Rise returns the scheduled rise of the feature level, which is cleared when a node's supported
// level changes. Only the system group has it.
func (m *View) Rise() (r Rise) {
	if list := m.local.Addresses; len(list) > 0 && isRise(list[0]) {
		r.Level = list[0].Level
		r.From, _ = strconv.ParseInt(list[0].Address, 10, 64)
	}
	return r
}
