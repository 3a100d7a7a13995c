package system

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

const tableParameter codec.Table = 36

// The parameters that this package interprets. All others are stored for operators and their tools.
const (
	// ParameterProtected keeps a vhost from being deleted while it is set.
	ParameterProtected = "protected_from_deletion"
	// ParameterRestored marks a vhost whose data comes from a backup. Its data group must never create it empty.
	ParameterRestored = "restored_from_backup"
	// ParameterTracing is set for a vhost whose firehose is on.
	ParameterTracing = "tracing"
	// ParameterSites is the hidden global parameter that lists a deployment's sites. Its value begins with a revision of
	// a fixed width, and a space.
	ParameterSites = "\x00sites"
	// ParameterAudit begins the names of the hidden global parameters that are the audit log's records.
	ParameterAudit = "\x00audit/"
)

type parameter struct{ Vhost, Name, Value string }

func (p *parameter) AppendKey(dst []byte) []byte {
	return codec.KeyOfNames(dst, tableParameter, p.Vhost, p.Name)
}
func (p *parameter) Code(c *codec.Coder) {
	c.Text(&p.Vhost)
	c.Text(&p.Name)
	c.Text(&p.Value)
}

func (p *parameter) names() [3]string { return [3]string{p.Vhost, p.Name} }

// Parameter returns a parameter's value, "" where it is not set. vhost is an ID, "" for the
// cluster's own.
func (t *Tables) Parameter(vhost, name string) string {
	at, ok := search(t.parameters, vhost, name, "")
	if !ok {
		return ""
	}
	return t.parameters[at].Value
}

// ParameterInfo is a parameter.
type ParameterInfo struct{ Name, Value string }

// Parameters lists the cluster-wide parameters by name, without the audit log.
func (t *Tables) Parameters() (list []ParameterInfo) {
	from, to := t.auditRange()
	end, _ := search(t.parameters, "\x00", "", "") // the vhosts' parameters follow
	for _, p := range slices.Concat(t.parameters[:from], t.parameters[to:end]) {
		list = append(list, ParameterInfo{p.Name, p.Value})
	}
	return list
}

func (t *Tables) auditRange() (from, to int) {
	from, _ = search(t.parameters, "", ParameterAudit, "")
	to, _ = search(t.parameters, "", ParameterAudit+"\xff", "")
	return from, to
}

// AuditRecords lists up to limit records of the audit log whose names are below one, the highest first.
func (t *Tables) AuditRecords(below string, limit int) (list []ParameterInfo) {
	from, to := t.auditRange()
	at, _ := search(t.parameters, "", below, "")
	for at = min(at, to); at > from && len(list) < limit; at-- {
		list = append(list, ParameterInfo{t.parameters[at-1].Name, t.parameters[at-1].Value})
	}
	return list
}

func (e *Editor) applyParameter(x *entry.Parameter) {
	if x.Vhost != "" {
		if v := e.registry.byID[x.Vhost]; v == nil || v.Deletion != 0 {
			e.Answer(entry.KindParameter, x.Request, NotFound, "no vhost with id '"+x.Vhost+"'")
			return
		}
		e.changedVhosts() // nodes must reload their information about the vhost
	}
	if !e.outdatedSites(x) {
		e.SetParameter(x.Vhost, x.Name, x.Value)
	}
	e.Answer(entry.KindParameter, x.Request, Done, "")
}

// SetParameter stores a parameter, or removes it if its value is "".
func (e *Editor) SetParameter(vhost, name, value string) {
	p := &parameter{vhost, name, value}
	at, there := search(e.parameters, vhost, name, "")
	switch {
	case value == "" && there:
		e.Deleted(e.parameters[at])
		e.parameters = slices.Delete(e.parameters, at, at+1)
	case value == "":
	case there:
		e.parameters[at].Value = value
		e.Changed(e.parameters[at])
	default:
		e.parameters = slices.Insert(e.parameters, at, p)
		e.Changed(p)
	}
}

// outdatedSites reports whether a command has no newer revision of the list of sites. Applied late, it could give a
// second standby the permission to be promoted.
func (e *Editor) outdatedSites(x *entry.Parameter) bool {
	if x.Name != ParameterSites {
		return false
	}
	stored, _, _ := strings.Cut(e.Parameter("", ParameterSites), " ")
	revision, _, _ := strings.Cut(x.Value, " ")
	return revision <= stored
}
