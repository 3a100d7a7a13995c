package core

import (
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// applyAccess applies a command about users or permissions, and returns false for any other.
func (m *Machine) applyAccess(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.UserPut:
		m.applyUserPut(x)
	case *entry.UserDelete:
		m.applyUserDelete(x)
	case *entry.UserLimits:
		m.applyUserLimits(x)
	case *entry.PermissionSet:
		m.applyPermissionSet(x)
	case *entry.PermissionClear:
		m.applyPermissionClear(x)
	case *entry.TopicPermissionSet:
		m.applyTopicPermissionSet(x)
	case *entry.TopicPermissionClear:
		m.applyTopicPermissionClear(x)
	case *entry.Refuse:
		m.applyRefuse(x)
	default:
		return false
	}
	return true
}

// answerAccess emits a command's result for the node that sent it. Every node receives the effect,
// so that it can invalidate its caches.
func (m *Machine) answerAccess(kind entry.Kind, request uint64, code Code, text string) {
	e := Effect{Kind: EffectReply, Command: kind, Request: request, Node: m.batch.Node, Code: code, Text: text}
	if code != CodeOK {
		e.Kind = EffectRefused
	}
	m.fx.List = append(m.fx.List, e)
}

// changedAccess increments the version of the users and permissions, and returns it.
func (m *Machine) changedAccess() uint64 {
	m.access.version.Version++
	m.touch(&m.access.version)
	return m.access.version.Version
}

// user returns the named user. If there is none, it refuses the command and returns nil.
func (m *Machine) user(kind entry.Kind, request uint64, name string) *user {
	at, ok := search(m.access.users, name, "", "")
	if !ok {
		m.answerAccess(kind, request, CodeNotFound, "no user '"+name+"'")
		return nil
	}
	return m.access.users[at]
}

func (m *Machine) applyUserPut(x *entry.UserPut) {
	if x.FirstIn != "" && len(m.access.users) > 0 {
		m.answerAccess(entry.KindUserPut, x.Request, CodeOK, "")
		return
	}
	version := m.changedAccess()
	at, ok := search(m.access.users, x.Name, "", "")
	if !ok {
		u := &user{userRow: userRow{Name: x.Name, Created: version}}
		m.access.users = slices.Insert(m.access.users, at, u)
	}
	u := m.access.users[at]
	if (!ok || u.Tags != x.Tags || (!x.KeepHash && u.Hash != x.Hash)) && m.has(feature.UserRevisions) {
		u.Revised = version
	}
	u.Tags = x.Tags
	if !x.KeepHash {
		u.Hash = x.Hash
		u.Algorithm = x.Algorithm
	}
	m.touch(u)
	if x.FirstIn != "" {
		m.permit(permissionRow{x.Name, x.FirstIn, ".*", ".*", ".*"})
	}
	m.answerAccess(entry.KindUserPut, x.Request, CodeOK, "")
}

func (m *Machine) applyUserDelete(x *entry.UserDelete) {
	u := m.user(entry.KindUserDelete, x.Request, x.Name)
	if u == nil {
		return
	}
	a := &m.access
	a.users = withdraw(m, a.users, func(u *user) bool { return u.Name == x.Name })
	a.permissions = withdraw(m, a.permissions, func(p *permission) bool { return p.User == x.Name })
	a.topicPermissions = withdraw(m, a.topicPermissions, func(p *topicPermission) bool { return p.User == x.Name })
	m.changedAccess()
	m.answerAccess(entry.KindUserDelete, x.Request, CodeOK, "")
}

// withdraw deletes the objects of a list that match the predicate.
func withdraw[T object](m *Machine, list []T, is func(T) bool) []T {
	return slices.DeleteFunc(list, func(item T) bool {
		if !is(item) {
			return false
		}
		item.state().gone = true
		m.touch(item)
		return true
	})
}

func (m *Machine) applyUserLimits(x *entry.UserLimits) {
	u := m.user(entry.KindUserLimits, x.Request, x.Name)
	if u == nil {
		return
	}
	u.MaxConnections = x.MaxConnections
	u.MaxChannels = x.MaxChannels
	m.touch(u)
	m.changedAccess()
	m.answerAccess(entry.KindUserLimits, x.Request, CodeOK, "")
}

func (m *Machine) applyPermissionSet(x *entry.PermissionSet) {
	if m.user(entry.KindPermissionSet, x.Request, x.User) == nil || m.needVhost(entry.KindPermissionSet, x.Request, x.Vhost) {
		return
	}
	m.permit(permissionRow{x.User, x.Vhost, x.Configure, x.Write, x.Read})
	m.changedAccess()
	m.answerAccess(entry.KindPermissionSet, x.Request, CodeOK, "")
}

func (m *Machine) permit(row permissionRow) {
	at, ok := search(m.access.permissions, row.User, row.Vhost, "")
	if !ok {
		m.access.permissions = slices.Insert(m.access.permissions, at, &permission{})
	}
	p := m.access.permissions[at]
	p.permissionRow = row
	m.touch(p)
}

// applyPermissionClear keeps the user's topic permissions, as RabbitMQ does. They grant nothing
// without the vhost permission.
func (m *Machine) applyPermissionClear(x *entry.PermissionClear) {
	if m.user(entry.KindPermissionClear, x.Request, x.User) == nil {
		return
	}
	m.access.permissions = withdraw(m, m.access.permissions, func(p *permission) bool {
		return p.User == x.User && p.Vhost == x.Vhost
	})
	m.changedAccess()
	m.answerAccess(entry.KindPermissionClear, x.Request, CodeOK, "")
}

func (m *Machine) applyTopicPermissionSet(x *entry.TopicPermissionSet) {
	if m.user(entry.KindTopicPermissionSet, x.Request, x.User) == nil || m.needVhost(entry.KindTopicPermissionSet, x.Request, x.Vhost) {
		return
	}
	at, ok := search(m.access.topicPermissions, x.User, x.Vhost, x.Exchange)
	if !ok {
		m.access.topicPermissions = slices.Insert(m.access.topicPermissions, at, &topicPermission{})
	}
	p := m.access.topicPermissions[at]
	p.topicPermissionRow = topicPermissionRow{x.User, x.Vhost, x.Exchange, x.Write, x.Read}
	m.touch(p)
	m.changedAccess()
	m.answerAccess(entry.KindTopicPermissionSet, x.Request, CodeOK, "")
}

func (m *Machine) applyTopicPermissionClear(x *entry.TopicPermissionClear) {
	if m.user(entry.KindTopicPermissionClear, x.Request, x.User) == nil {
		return
	}
	m.access.topicPermissions = withdraw(m, m.access.topicPermissions, func(p *topicPermission) bool {
		return p.User == x.User && p.Vhost == x.Vhost && (x.Exchange == "" || p.Exchange == x.Exchange)
	})
	m.changedAccess()
	m.answerAccess(entry.KindTopicPermissionClear, x.Request, CodeOK, "")
}

// applyRefuse fails a channel, or for a connection error its session, because the node rejected a
// command before logging it. The channel need not be open, because that command may have been its
// open.
func (m *Machine) applyRefuse(x *entry.Refuse) {
	code := Code(x.Code)
	if code == CodeOK || code > CodeInternalError {
		code = CodeInternalError
	}
	if h := m.channelOf(&x.Ref); h != nil {
		if m.observer != nil {
			m.observer.focus(Content{}) // the log does not have the message of a publish that its node has refused
		}
		m.refuse(h, x.Command, code, x.Text)
		return
	}
	s := m.sessionOf(&x.Ref)
	if s == nil || s.Failed || !code.Hard() {
		return
	}
	if h := s.channel(x.Channel); h != nil && !h.Parked {
		return
	}
	if e := m.emit(s, EffectRefused, x.Channel); e != nil {
		e.Command = x.Command
		e.Code = code
		e.Text = x.Text
	}
	m.fail(s)
}
