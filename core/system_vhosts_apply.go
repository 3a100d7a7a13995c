package core

import (
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
)

// applyVhosts applies a command that registers, deletes or moves a vhost, and returns false for any
// other.
func (m *Machine) applyVhosts(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.VhostPut:
		m.applyVhostPut(x, "")
	case *entry.FragmentedPut:
		m.applyVhostPut(&x.VhostPut, x.Fragments)
	case *entry.RestorePut:
		m.applyRestorePut(x)
	case *entry.RestoreReplace:
		m.applyRestoreReplace(x)
	case *entry.VhostBury:
		m.applyVhostTombstone(x)
	case *entry.VhostFound:
		m.applyVhostFound(x, "")
	case *entry.FragmentedFound:
		m.applyVhostFound(&x.VhostFound, x.Fragments)
	case *entry.VhostPlace:
		m.applyVhostPlace(x)
	case *entry.CopyStep:
		m.applyCopyStep(x)
	case *entry.CopyState:
		m.applyCopyState(x)
	case *entry.Parameter:
		m.applyParameter(x)
	default:
		return false
	}
	return true
}

// changedVhosts increments the version of the vhost registry, and returns it.
func (m *Machine) changedVhosts() uint64 {
	m.vhostRegistry.Version++
	m.touch(&m.vhostRegistry)
	return m.vhostRegistry.Version
}

func (m *Machine) register(row registeredRow) {
	m.changedVhosts()
	m.touch(m.vhostRegistry.add(row))
}

func (m *Machine) applyVhostPut(x *entry.VhostPut, fragments entry.Fragments) {
	s := &m.vhostRegistry
	r, made := s.byName[x.Name], false
	switch {
	case (x.First && s.Version > 0) || (r == nil && s.byID[x.ID] != nil):
	case r != nil:
		m.changedVhosts()
		r.Description = x.Description
		r.Tags = x.Tags
		r.QueueType = x.QueueType
		m.touch(r)
	default:
		group := x.Group
		if group == 0 {
			group = s.idlest(x.Groups)
		}
		m.register(registeredRow{
			ID:          x.ID,
			Name:        x.Name,
			Group:       group,
			Description: x.Description,
			Tags:        x.Tags,
			QueueType:   x.QueueType,
			Fragments:   fragments,
		})
		made = true
		if _, ok := search(m.access.users, x.Owner, "", ""); ok {
			m.permit(permissionRow{x.Owner, x.Name, ".*", ".*", ".*"})
			m.changedAccess()
		}
	}
	m.answerAccess(entry.KindVhostPut, x.Request, CodeOK, "")
	if made {
		m.fx.List[len(m.fx.List)-1].Count = 1
	}
}

func (m *Machine) applyVhostTombstone(x *entry.VhostBury) {
	r := m.vhostRegistry.byID[x.ID]
	if r == nil || r.Buried != 0 {
		m.answerAccess(entry.KindVhostBury, x.Request, CodeNotFound, "no vhost with id '"+x.ID+"'")
		return
	}
	if m.Parameter(r.ID, ParameterProtected) != "" {
		m.answerAccess(entry.KindVhostBury, x.Request, CodePreconditionFailed,
			"Refusing to delete virtual host '"+r.Name+"' because it is protected from deletion")
		return
	}
	m.leaveTombstone(r)
	m.withdrawPermissions(r.Name)
	m.answerAccess(entry.KindVhostBury, x.Request, CodeOK, "")
}

// leaveTombstone turns a registered vhost into its tombstone, and frees its name.
func (m *Machine) leaveTombstone(r *registered) {
	s := &m.vhostRegistry
	r.Buried = m.changedVhosts()
	r.Description = ""
	r.Tags = ""
	r.QueueType = ""
	r.Relocation = entry.Relocation{}
	m.touch(r)
	delete(s.byName, r.Name)
	s.count(&r.registeredRow, -1)
	s.tombstones++
	if s.tombstones > m.bounds.tombstones {
		m.forgetTombstone(s.oldestTombstone())
	}
	m.parameters = withdraw(m, m.parameters, func(p *parameter) bool { return p.Vhost == r.ID })
}

// withdrawPermissions removes all permissions in the vhost of a name.
func (m *Machine) withdrawPermissions(vhost string) {
	a := &m.access
	a.permissions = withdraw(m, a.permissions, func(p *permission) bool { return p.Vhost == vhost })
	a.topicPermissions = withdraw(m, a.topicPermissions, func(p *topicPermission) bool { return p.Vhost == vhost })
	m.changedAccess()
}

func (m *Machine) forgetTombstone(r *registered) {
	s := &m.vhostRegistry
	s.tombstones--
	if moved := take(&s.list, r.at); moved != nil {
		moved.at = r.at
	}
	delete(s.byID, r.ID)
	r.gone = true
	m.touch(r)
}

// applyVhostFound registers a vhost that a data group holds but the registry does not list, as can
// happen after a promotion. If another vhost has taken its name meanwhile, it is renamed.
func (m *Machine) applyVhostFound(x *entry.VhostFound, fragments entry.Fragments) {
	s := &m.vhostRegistry
	if s.byID[x.ID] == nil {
		name := x.Name
		if s.byName[name] != nil {
			name = foundName(x.Name, x.ID)
		}
		m.register(registeredRow{ID: x.ID, Name: name, Group: x.Group, QueueType: x.QueueType, Fragments: fragments})
	}
	m.answerAccess(entry.KindVhostFound, x.Request, CodeOK, "")
}

// foundName makes a vhost's name unique by appending its id, within 255 bytes.
func foundName(name, id string) string {
	suffix := " (" + id + ")"
	return strings.ToValidUTF8(name[:min(len(name), 255-len(suffix))], "") + suffix
}

// needVhost refuses a command that names an unregistered vhost, and reports whether it did.
func (m *Machine) needVhost(kind entry.Kind, request uint64, name string) bool {
	if m.vhostRegistry.byName[name] != nil {
		return false
	}
	m.answerAccess(kind, request, CodeNotFound, "no vhost '"+name+"'")
	return true
}
