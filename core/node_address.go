package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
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

func (c *rowCoder) addresses(v *[]NodeAddress) {
	n := uint64(len(*v))
	c.count(&n)
	if !c.encoding {
		*v = make([]NodeAddress, n)
	}
	for i := range *v {
		c.u64(&(*v)[i].Node)
		c.str(&(*v)[i].Address)
		c.u64(&(*v)[i].Level)
	}
	if n == 0 {
		*v = nil
	}
}
