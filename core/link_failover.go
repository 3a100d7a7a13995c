package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The limits of the named values that a group stores for automatic failover (entry.LinkRegister). A
// command that exceeds them does nothing.
const (
	registersMax     = 8
	registerBytesMax = 256 << 10
)

// failoverRow holds the state of automatic failover, at the end of the row about replication. A
// group that has never used automatic failover stores none of it.
type failoverRow struct {
	Guard       entry.Guard
	SourceGuard entry.Guard
	Registers   []register // in the order of their first write
}

type register struct {
	Name     string
	Revision uint64
	Value    string
}

func (f *failoverRow) code(c *codec.Coder) {
	written := slices.ContainsFunc(f.Registers, func(r register) bool { return r != register{} })
	if !c.Tail(f.Guard != entry.Guard{} || f.SourceGuard != entry.Guard{} || written) {
		return
	}
	for _, g := range []*entry.Guard{&f.Guard, &f.SourceGuard} {
		c.U64(&g.Number)
		c.Text(&g.Standby)
		c.Bool(&g.Off)
	}
	for i := range codec.Len(c, &f.Registers) {
		r := &f.Registers[i]
		c.Text(&r.Name)
		c.U64(&r.Revision)
		c.Text(&r.Value)
	}
}

// Register returns a named value that entry.LinkRegister has stored, and its revision, or "" and 0.
func (m *View) Register(name string) (value string, revision uint64) {
	if i := m.link.registerIndex(name); i >= 0 {
		return m.link.Registers[i].Value, m.link.Registers[i].Revision
	}
	return "", 0
}

func (f *failoverRow) registerIndex(name string) int {
	return slices.IndexFunc(f.Registers, func(r register) bool { return r.Name == name })
}

func (m *Machine) applyLinkRegister(x *entry.LinkRegister) {
	l := &m.link
	_, revision := m.Register(x.Name)
	if !m.has(feature.AutomaticFailover) || !m.ours(x.Cluster) || x.Revision != revision+1 || len(x.Name)+len(x.Value) > registerBytesMax {
		return
	}
	next := register{x.Name, x.Revision, string(x.Value)}
	if i := l.registerIndex(x.Name); i >= 0 {
		l.Registers[i] = next
	} else if len(l.Registers) < registersMax {
		l.Registers = append(l.Registers, next)
	}
	m.touch(l)
}

// applyLinkGuard stores a newer setting of automatic failover, which determines whether confirms
// wait for the standby. If it turns failover off, the group's leader decides that again.
func (m *Machine) applyLinkGuard(x *entry.LinkGuard) {
	l := &m.link
	switch {
	case !m.has(feature.AutomaticFailover) || !m.mayFence(x.Cluster):
	case m.replaying && x.Guard.Over(l.SourceGuard):
		l.SourceGuard = x.Guard
		m.touch(l)
	case !m.replaying && x.Guard.Over(l.Guard):
		if l.Guard = x.Guard; x.Guard.Holds() {
			l.Confirms = entry.GateUp
			l.ConfirmsFor = x.Reader
			l.ConfirmsWhy = "automatic failover protects this standby"
		} else if !x.Guard.Off {
			l.Confirms = entry.GateDegraded
			l.ConfirmsWhy = "the standby may not take over until it has caught up"
		} else if m.header.ClusterMode == DefaultMode && !slices.ContainsFunc(m.GuardedConfirms(), Confirm.Blocks) {
			// Otherwise a primary that has continued alone would begin to wait for a standby that may be gone.
			l.Confirms = entry.GateOff
			l.ConfirmsFor = ""
			l.ConfirmsWhy = "automatic failover is off, and confirms wait again once the standby has caught up"
		}
		m.linked(x.Kind(), l.ConfirmsWhy)
	}
}

// GuardedConfirms returns every vhost's confirm mode under automatic failover. Its default is sync.
// A policy or a cluster mode of async is the operator's consent to loss, and acts as bounded.
// A Degrade of 0 stands for failover's default.
func (m *View) GuardedConfirms() (list []Confirm) {
	cluster := m.chosenMode()
	for _, v := range m.vhosts {
		if m.vhost[v.Name] == v {
			list = append(list, v.modeSources(cluster).GuardedConfirm(v.Name))
		}
	}
	return list
}

// refreshModes reports whether automatic failover or the cluster's mode makes confirms wait, and if so makes the nodes
// read the vhosts' modes again. No policy may then change the gate's state.
func (m *Machine) refreshModes(cmd entry.Kind) bool {
	on := !m.replaying && (m.link.Guard.On() || m.clusterWaits())
	if on {
		m.linked(cmd, "")
	}
	return on
}
