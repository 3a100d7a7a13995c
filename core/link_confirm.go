package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/policies"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Confirms lists the vhosts whose confirms wait for a standby in some way. Under automatic failover
// it returns GuardedConfirms. Otherwise, if the cluster's mode makes confirms wait, the list begins with that mode
// for the vhost "". So a group waits for the standby before it gets its first vhost.
func (m *View) Confirms() []Confirm {
	if m.link.Guard.On() {
		return m.GuardedConfirms()
	}
	var list []Confirm
	cluster := m.clusterMode()
	usual := policies.ModeSources{cluster}.Confirm("")
	if m.clusterWaits() {
		list = append(list, usual)
	}
	for _, v := range m.vhosts {
		c := usual
		c.Vhost = v.Name
		if len(v.ranking)+len(v.operatorRanking) > 0 {
			c = v.modeSources(cluster).Confirm(v.Name)
		}
		if c.Mode != ConfirmAsync && m.vhost[v.Name] == v {
			list = append(list, c)
		}
	}
	return list
}

// regateChanged is regate for a policy of v that has changed. A group has one gate, which stays as it
// is while the confirms of another vhost depend on it.
func (m *Machine) regateChanged(v *vhost, p *policy, cmd entry.Kind) {
	// A policy without link-confirm can still change the other keys of the mode.
	_, setsMode := p.table().Get(policies.KeyConfirm)
	keepsMode := !setsMode && m.has(feature.ClusterReplicationMode)
	isOther := func(c Confirm) bool { return c.Vhost != v.Name || keepsMode }
	if p.ApplyTo == "vhost" && !m.replaying && m.has(feature.SharedGate) && slices.ContainsFunc(m.Confirms(), isOther) {
		m.linked(cmd, "")
		return
	}
	m.regate(p, cmd)
}

// regate lets confirms stop waiting for the standby when a policy with link-confirm changes. The
// new mode takes effect when a standby next catches up.
func (m *Machine) regate(p *policy, cmd entry.Kind) {
	if p != nil && p.ApplyTo == "vhost" && m.refreshModes(cmd) {
		return
	}
	if _, ok := p.table().Get(policies.KeyConfirm); !ok || p.ApplyTo != "vhost" || m.replaying {
		return
	}
	l := &m.link
	l.Confirms = entry.GateOff
	l.ConfirmsFor = ""
	l.ConfirmsWhy = ""
	m.linked(cmd, "")
}
