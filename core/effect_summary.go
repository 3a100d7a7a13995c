package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/policies"
)

// Summary is the part of a group's state that a node without a replica needs in order with its
// effects. A summary never changes. A node gets another one whenever this one may be outdated, and
// after each change of a policy and each deletion of an exchange.
type Summary struct {
	// Link is the state of replication between clusters. Only Role, Fence, Guard and the three fields
	// on whether confirms wait for the standby are set.
	Link     Link
	Confirms []Confirm     // View.Confirms
	Vhosts   []VhostTraits // only for vhosts with at least one trait
}

// VhostTraits says which of the rarely used features a vhost has.
type VhostTraits struct {
	Name                           string
	SessionPolicies, TracePolicies bool
	// Events, Log and Firehose say whether the event, log and firehose exchanges have bindings.
	Events, Log, Firehose bool
}

// Traits returns which of the rarely used features a vhost has.
func (s *Summary) Traits(vhost string) VhostTraits {
	if i := slices.IndexFunc(s.Vhosts, func(t VhostTraits) bool { return t.Name == vhost }); i >= 0 {
		return s.Vhosts[i]
	}
	return VhostTraits{Name: vhost}
}

// Summary returns the part of the group's state that nodes without a replica need.
func (m *View) Summary() *Summary {
	l := &m.link
	s := &Summary{Confirms: m.Confirms(), Link: Link{
		Role: l.Role, Fence: l.Fence, Guard: l.Guard, Confirms: l.Confirms, ConfirmsFor: l.ConfirmsFor, ConfirmsWhy: l.ConfirmsWhy,
	}}
	for _, v := range m.vhosts {
		if t := m.Traits(v.Name); m.vhost[v.Name] == v && t != (VhostTraits{Name: v.Name}) {
			s.Vhosts = append(s.Vhosts, t)
		}
	}
	return s
}

// Traits returns which of the rarely used features a vhost has.
func (m *View) Traits(vhost string) VhostTraits {
	t, v := VhostTraits{Name: vhost}, m.vhost[vhost]
	if v == nil {
		return t
	}
	t.Events = m.HasBindings(vhost, ExchangeEvent)
	t.Log = m.HasBindings(vhost, ExchangeLog)
	t.Firehose = v.taps > 0
	for _, p := range v.policies {
		_, traces := p.parsed.Definition.Get(policies.KeyTrace)
		t.SessionPolicies = t.SessionPolicies || p.ApplyTo == "connections"
		t.TracePolicies = t.TracePolicies || traces
	}
	return t
}

func codeSummary(c *codec.Coder, s *Summary) {
	l := &s.Link
	c.U8((*uint8)(&l.Role))
	l.Fence.code(c)
	c.U64(&l.Guard.Number)
	c.Text(&l.Guard.Standby)
	c.Bool(&l.Guard.Off)
	c.U8((*uint8)(&l.Confirms))
	c.Text(&l.ConfirmsFor)
	c.Text(&l.ConfirmsWhy)
	codec.Each(c, &s.Confirms, func(x *Confirm) {
		c.Text(&x.Vhost)
		c.U8((*uint8)(&x.Mode))
		c.I64(&x.MaxLag)
		c.I64(&x.Degrade)
	})
	codec.Each(c, &s.Vhosts, func(t *VhostTraits) {
		c.Text(&t.Name)
		c.Bools(&t.SessionPolicies, &t.TracePolicies, &t.Events, &t.Log, &t.Firehose)
	})
}
