package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// The system group stores parameters of the cluster and of vhosts for operators and their tools. It
// interprets only ParameterProtected and ParameterRestored.

const tableParameter table = 36

// ParameterProtected keeps a vhost from being deleted while it is set.
const ParameterProtected = "protected_from_deletion"

type parameterRow struct{ Vhost, Name, Value string }

type parameter struct {
	meta
	parameterRow
}

func (p *parameter) key(dst []byte) []byte { return keyOfNames(dst, tableParameter, p.Vhost, p.Name) }
func (p *parameterRow) code(c *rowCoder) {
	c.str(&p.Vhost)
	c.str(&p.Name)
	c.str(&p.Value)
}

func (p *parameter) compare(q *parameter) int {
	return cmp.Or(cmp.Compare(p.Vhost, q.Vhost), cmp.Compare(p.Name, q.Name))
}

// Parameter returns a parameter's value, "" where it is not set. vhost is an ID, "" for the
// cluster's own.
func (m *View) Parameter(vhost, name string) string {
	at, ok := slices.BinarySearchFunc(m.parameters, &parameter{parameterRow: parameterRow{Vhost: vhost, Name: name}}, (*parameter).compare)
	if !ok {
		return ""
	}
	return m.parameters[at].Value
}

// ParameterInfo is a parameter.
type ParameterInfo struct{ Name, Value string }

// Parameters lists the cluster-wide parameters by name.
func (m *View) Parameters() (list []ParameterInfo) {
	for _, p := range m.parameters {
		if p.Vhost == "" {
			list = append(list, ParameterInfo{p.Name, p.Value})
		}
	}
	return list
}

func (m *Machine) applyParameter(x *entry.Parameter) {
	if x.Vhost != "" {
		if v := m.vhostRegistry.byID[x.Vhost]; v == nil || v.Buried != 0 {
			m.answerAccess(entry.KindParameter, x.Request, CodeNotFound, "no vhost with id '"+x.Vhost+"'")
			return
		}
		m.changedVhosts() // nodes must reload their information about the vhost
	}
	if !m.outdatedSites(x) {
		m.setParameter(parameterRow{x.Vhost, x.Name, x.Value})
	}
	m.answerAccess(entry.KindParameter, x.Request, CodeOK, "")
}

// setParameter stores a parameter, or removes it if its value is "".
func (m *Machine) setParameter(x parameterRow) {
	p := &parameter{parameterRow: x}
	at, there := slices.BinarySearchFunc(m.parameters, p, (*parameter).compare)
	switch {
	case x.Value == "":
		m.parameters = withdraw(m, m.parameters, func(q *parameter) bool { return p.compare(q) == 0 })
	case there:
		m.parameters[at].Value = x.Value
		m.touch(m.parameters[at])
	default:
		m.parameters = slices.Insert(m.parameters, at, p)
		m.touch(p)
	}
}

func (m *Machine) loadParameter(c *rowCoder) {
	p := &parameter{meta: meta{stored: true}}
	p.code(c)
	at, _ := slices.BinarySearchFunc(m.parameters, p, (*parameter).compare)
	m.parameters = slices.Insert(m.parameters, at, p)
}
