package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A vhost's parameters define its shovels and federation upstreams, which its group's leader runs.
// The state machine stores them without interpreting them.

const tableVhostParameter codec.Table = 40

type vhostParameterRow struct {
	Vhost                        uint32
	Component, Name, Value, User string
	Revision                     uint64 // see View.VhostParameterRevision
}

type vhostParameter struct {
	meta
	vhostParameterRow
}

func (p *vhostParameter) key(dst []byte) []byte {
	dst = append(codec.Key(dst, tableVhostParameter, uint64(p.Vhost)), p.Component...)
	return append(append(dst, 0), p.Name...)
}

func (p *vhostParameterRow) code(c *codec.Coder) {
	c.U32(&p.Vhost)
	c.Text(&p.Component)
	c.Text(&p.Name)
	c.Text(&p.Value)
	c.Text(&p.User)
	if (c.Encoding && p.Revision != 0) || (!c.Encoding && len(c.Buf) > 0) {
		c.U64(&p.Revision)
	}
}

func (p *vhostParameter) compare(q *vhostParameter) int {
	return cmp.Or(cmp.Compare(p.Component, q.Component), cmp.Compare(p.Name, q.Name))
}

// VhostParameterInfo is a parameter of a vhost.
type VhostParameterInfo struct{ Vhost, Component, Name, Value, User string }

// VhostParameters lists a vhost's parameters by component and name.
func (m *View) VhostParameters(vhost string) (list []VhostParameterInfo) {
	if v := m.vhost[vhost]; v != nil {
		list = v.parametersOf(nil)
	}
	return list
}

// AllVhostParameters lists the parameters of all vhosts in the group.
func (m *View) AllVhostParameters() (list []VhostParameterInfo) {
	for _, v := range m.vhosts {
		if v.listed() {
			list = v.parametersOf(list)
		}
	}
	return list
}

// VhostParameterRevision returns a number that is higher for a parameter whose value changed later
// than another's in the same vhost. It is 0 for a value that was set before
// feature.ParameterRevisions.
func (m *View) VhostParameterRevision(vhost, component, name string) uint64 {
	v := m.vhost[vhost]
	if v == nil {
		return 0
	}
	p := &vhostParameter{vhostParameterRow: vhostParameterRow{Component: component, Name: name}}
	if at, there := slices.BinarySearchFunc(v.parameters, p, (*vhostParameter).compare); there {
		return v.parameters[at].Revision
	}
	return 0
}

func (v *vhost) parametersOf(list []VhostParameterInfo) []VhostParameterInfo {
	for _, p := range v.parameters {
		list = append(list, VhostParameterInfo{v.Name, p.Component, p.Name, p.Value, p.User})
	}
	return list
}

func (m *Machine) applyVhostParameter(x *entry.VhostParameter) {
	v := m.vhost[x.Vhost]
	if v == nil || v.suspended() || !m.has(feature.Parameters) {
		return
	}
	p := &vhostParameter{
		vhostParameterRow: vhostParameterRow{Vhost: v.Vhost, Component: x.Component, Name: x.Name, Value: x.Value, User: x.User},
	}
	at, there := slices.BinarySearchFunc(v.parameters, p, (*vhostParameter).compare)
	if there && v.parameters[at].Value == x.Value {
		p.Revision = v.parameters[at].Revision
	} else if m.has(feature.ParameterRevisions) {
		for _, q := range v.parameters {
			p.Revision = max(p.Revision, q.Revision)
		}
		p.Revision++
	}
	switch {
	case x.Was != "" && (!there || v.parameters[at].Value != x.Was):
	case x.Value == "":
		v.parameters = withdraw(&m.context, v.parameters, func(q *vhostParameter) bool { return p.compare(q) == 0 })
	case there:
		v.parameters[at].vhostParameterRow = p.vhostParameterRow
		m.touch(v.parameters[at])
	default:
		v.parameters = slices.Insert(v.parameters, at, p)
		m.touch(p)
	}
}

func (m *Machine) loadVhostParameter(c *codec.Coder) {
	p := &vhostParameter{meta: meta{stored: true}}
	p.code(c)
	if v := m.vhostOf(c, p.Vhost); v != nil {
		at, _ := slices.BinarySearchFunc(v.parameters, p, (*vhostParameter).compare)
		v.parameters = slices.Insert(v.parameters, at, p)
	}
}
