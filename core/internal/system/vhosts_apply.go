package system

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// changedVhosts increments the version of the vhost registry, and returns it.
func (e *Editor) changedVhosts() uint64 {
	e.registry.Version++
	e.Changed(&e.registry.vhostsVersion)
	return e.registry.Version
}

func (e *Editor) register(row registered) {
	e.changedVhosts()
	e.Changed(e.registry.add(row))
}

func (e *Editor) applyVhostPut(x *entry.VhostPut, fragments entry.Fragments) {
	s := &e.registry
	r, outcome := s.byName[x.Name], Done
	switch {
	case (x.First && s.Version > 0) || (r == nil && s.byID[x.ID] != nil):
	case r != nil:
		e.changedVhosts()
		r.Description = x.Description
		r.Tags = x.Tags
		r.QueueType = x.QueueType
		e.Changed(r)
	default:
		group := x.Group
		if group == 0 {
			group = s.idlest(x.Groups)
		}
		e.register(registered{
			ID:          x.ID,
			Name:        x.Name,
			Group:       group,
			Description: x.Description,
			Tags:        x.Tags,
			QueueType:   x.QueueType,
			Fragments:   fragments,
		})
		outcome = Created
		if _, ok := search(e.users, x.Owner, "", ""); ok {
			e.permit(permission{x.Owner, x.Name, ".*", ".*", ".*"})
			e.changedAccess()
		}
	}
	e.Answer(entry.KindVhostPut, x.Request, outcome, "")
}

func (e *Editor) applyVhostTombstone(x *entry.VhostBury) {
	r := e.registry.byID[x.ID]
	if r == nil || r.Deletion != 0 {
		e.Answer(entry.KindVhostBury, x.Request, NotFound, "no vhost with id '"+x.ID+"'")
		return
	}
	if e.Parameter(r.ID, ParameterProtected) != "" {
		e.Answer(entry.KindVhostBury, x.Request, Refused,
			"Refusing to delete virtual host '"+r.Name+"' because it is protected from deletion")
		return
	}
	e.leaveTombstone(r)
	e.withdrawPermissions(r.Name)
	e.Answer(entry.KindVhostBury, x.Request, Done, "")
}

// leaveTombstone turns a registered vhost into its tombstone, and frees its name.
func (e *Editor) leaveTombstone(r *registered) {
	s := &e.registry
	r.Deletion = e.changedVhosts()
	r.Description = ""
	r.Tags = ""
	r.QueueType = ""
	r.Relocation = entry.Relocation{}
	e.Changed(r)
	delete(s.byName, r.Name)
	s.count(r, -1)
	s.tombstones++
	if s.tombstones > e.TombstonesMax {
		e.forgetTombstone(s.oldestTombstone())
	}
	e.parameters = withdrawOf(e, e.parameters, r.ID, anyRow)
}

// withdrawPermissions removes all permissions in the vhost of a name.
func (e *Editor) withdrawPermissions(vhost string) {
	e.permissions = withdraw(e, e.permissions, func(p *permission) bool { return p.Vhost == vhost })
	e.topicPermissions = withdraw(e, e.topicPermissions, func(p *topicPermission) bool { return p.Vhost == vhost })
	e.changedAccess()
}

func (e *Editor) forgetTombstone(r *registered) {
	s := &e.registry
	s.tombstones--
	s.list = slices.DeleteFunc(s.list, func(x *registered) bool { return x == r })
	delete(s.byID, r.ID)
	e.Deleted(r)
}

// applyVhostFound registers a vhost that a data group holds but the registry does not list, as can
// happen after a promotion. If another vhost has taken its name meanwhile, it is renamed.
func (e *Editor) applyVhostFound(x *entry.VhostFound, fragments entry.Fragments) {
	s := &e.registry
	if s.byID[x.ID] == nil {
		name := x.Name
		if s.byName[name] != nil {
			name = foundName(x.Name, x.ID)
		}
		e.register(registered{ID: x.ID, Name: name, Group: x.Group, QueueType: x.QueueType, Fragments: fragments})
	}
	e.Answer(entry.KindVhostFound, x.Request, Done, "")
}

// foundName makes a vhost's name unique by appending its id, within 255 bytes.
func foundName(name, id string) string {
	suffix := " (" + id + ")"
	return strings.ToValidUTF8(name[:min(len(name), 255-len(suffix))], "") + suffix
}

// needVhost refuses a command that names an unregistered vhost, and reports whether it did.
func (e *Editor) needVhost(kind entry.Kind, request uint64, name string) bool {
	if e.registry.byName[name] != nil {
		return false
	}
	e.Answer(kind, request, NotFound, "no vhost '"+name+"'")
	return true
}

func (e *Editor) applyVhostPlace(x *entry.VhostPlace) {
	s := &e.registry
	r := s.byID[x.ID]
	if r == nil || r.Deletion != 0 || r.Record != x.Was || !feature.VhostMoves.In(e.Level) {
		return
	}
	s.count(r, -1)
	r.Group = x.Group
	r.Fragments = x.Fragments
	r.Relocation = x.Relocation
	s.count(r, 1)
	e.changedVhosts()
	e.Changed(r)
	e.Answer(x.Kind(), 0, Done, "") // every node reads the registry again
}

func (e *Editor) applyRestorePut(x *entry.RestorePut) {
	named, known := e.registry.byName[x.Name], e.registry.byID[x.ID]
	switch {
	case !feature.VhostRestore.In(e.Level):
		text := fmt.Sprintf("restoring a vhost needs feature level %d", feature.VhostRestore)
		e.Answer(x.Kind(), x.Request, Refused, text)
	case named == nil && known == nil && !x.First:
		e.applyVhostPut(&x.VhostPut, "")
		e.applyParameter(&entry.Parameter{Vhost: x.ID, Name: ParameterRestored, Value: "true"})
	case named == known && e.Parameter(x.ID, ParameterRestored) != "": // a repeated request
		e.Answer(x.Kind(), x.Request, Done, "")
	default:
		e.Answer(x.Kind(), x.Request, Refused, "vhost '"+x.Name+"' already exists")
	}
}

// applyRestoreReplace changes only the registry. The data groups then delete the one vhost, and rename the other.
func (e *Editor) applyRestoreReplace(x *entry.RestoreReplace) {
	s := &e.registry
	r, old := s.byID[x.ID], s.byID[x.Replaced]
	refusal := ""
	switch {
	case !feature.RestoreInPlace.In(e.Level):
		refusal = fmt.Sprintf("replacing a vhost needs feature level %d", feature.RestoreInPlace)
	case r == nil || r == old || e.Parameter(x.ID, ParameterRestored) == "":
		refusal = "the restored vhost was deleted, or lost in a failover"
	case old != nil && old.Name == r.Name: // a repeated request
	case old == nil || old.Deletion != 0:
		refusal = "the vhost that was to be replaced has been deleted meanwhile"
	case e.Parameter(old.ID, ParameterProtected) != "":
		refusal = "vhost '" + old.Name + "' is protected from deletion"
	case r.Moving:
		refusal = "vhost '" + r.Name + "' is moving to another Raft group"
	default:
		e.leaveTombstone(old)
		e.withdrawPermissions(r.Name)
		delete(s.byName, r.Name)
		r.Name = old.Name
		s.byName[r.Name] = r
		e.Changed(r)
	}
	if refusal != "" {
		e.Answer(x.Kind(), x.Request, Refused, refusal)
		return
	}
	e.Answer(x.Kind(), x.Request, Done, "")
}
