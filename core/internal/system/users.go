package system

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The tables of users and permissions, numbered from 64.
const (
	tableAccess codec.Table = iota + 64
	tableUser
	tablePermission
	tableTopicPermission
)

// accessVersion counts changes of users and permissions, so that caches can detect that they are
// stale.
type accessVersion struct{ Version uint64 }

func (*accessVersion) AppendKey(dst []byte) []byte { return codec.Key(dst, tableAccess) }
func (r *accessVersion) Code(c *codec.Coder)       { c.U64(&r.Version) }

type user struct {
	Name, Hash, Algorithm, Tags string
	MaxConnections, MaxChannels uint32 // the limit plus one; 0 for no limit
	Created                     uint64 // access version at its creation; distinguishes a re-created user
	Revised                     uint64 // access version at the last change of Hash or Tags; 0 before feature.UserRevisions
}

func (u *user) AppendKey(dst []byte) []byte { return append(codec.Key(dst, tableUser), u.Name...) }
func (u *user) Code(c *codec.Coder) {
	c.Text(&u.Name)
	c.Text(&u.Hash)
	c.Text(&u.Algorithm)
	c.Text(&u.Tags)
	c.U32(&u.MaxConnections)
	c.U32(&u.MaxChannels)
	c.U64(&u.Created)
	if c.Tail(u.Revised != 0) {
		c.U64(&u.Revised)
	}
}

type permission struct{ User, Vhost, Configure, Write, Read string }

func (p *permission) AppendKey(dst []byte) []byte {
	return codec.KeyOfNames(dst, tablePermission, p.User, p.Vhost)
}
func (p *permission) Code(c *codec.Coder) {
	c.Text(&p.User)
	c.Text(&p.Vhost)
	c.Text(&p.Configure)
	c.Text(&p.Write)
	c.Text(&p.Read)
}

type topicPermission struct{ User, Vhost, Exchange, Write, Read string }

func (p *topicPermission) AppendKey(dst []byte) []byte {
	return codec.KeyOfNames(dst, tableTopicPermission, p.User, p.Vhost, p.Exchange)
}

func (p *topicPermission) Code(c *codec.Coder) {
	c.Text(&p.User)
	c.Text(&p.Vhost)
	c.Text(&p.Exchange)
	c.Text(&p.Write)
	c.Text(&p.Read)
}

func (u *user) names() [3]string            { return [3]string{u.Name} }
func (p *permission) names() [3]string      { return [3]string{p.User, p.Vhost} }
func (p *topicPermission) names() [3]string { return [3]string{p.User, p.Vhost, p.Exchange} }

// UserInfo describes a user, for listings and authentication.
type UserInfo struct {
	Name, Hash, Algorithm       string
	Tags                        []string
	MaxConnections, MaxChannels int    // -1 for no limit
	Created                     uint64 // distinguishes this user from an earlier one of the same name
	Revised                     uint64 // rises whenever the password or the tags change; 0 if not recorded
}

// PermissionInfo says what a user may do in a vhost: patterns over names.
type PermissionInfo struct{ User, Vhost, Configure, Write, Read string }

// TopicPermissionInfo says which routing keys a user may use with an exchange: patterns over keys.
type TopicPermissionInfo struct{ User, Vhost, Exchange, Write, Read string }

// AccessVersion changes whenever Users, Permissions or TopicPermissions do. It is 0 before the
// first change.
func (t *Tables) AccessVersion() uint64 { return t.accessVersion.Version }

// Users lists the users by name.
func (t *Tables) Users() []UserInfo {
	list := make([]UserInfo, 0, len(t.users))
	for _, u := range t.users {
		list = append(list, u.info())
	}
	return list
}

// User returns a user, and whether it exists.
func (t *Tables) User(name string) (UserInfo, bool) {
	if at, ok := search(t.users, name, "", ""); ok {
		return t.users[at].info(), true
	}
	return UserInfo{Name: name}, false
}

func (u *user) info() UserInfo {
	return UserInfo{Name: u.Name, Hash: u.Hash, Algorithm: u.Algorithm, Tags: splitTags(u.Tags),
		MaxConnections: int(u.MaxConnections) - 1, MaxChannels: int(u.MaxChannels) - 1, Created: u.Created, Revised: u.Revised}
}

func splitTags(tags string) []string {
	if tags == "" {
		return []string{}
	}
	return strings.Split(tags, ",")
}

// Permissions lists what users may do, by user and vhost.
func (t *Tables) Permissions() []PermissionInfo { return t.PermissionsOf("", "") }

// PermissionsOf lists the permissions of a user in a vhost. "" matches any.
func (t *Tables) PermissionsOf(user, vhost string) []PermissionInfo {
	list := []PermissionInfo{}
	for _, p := range rowsOf(t.permissions, user, vhost) {
		list = append(list, PermissionInfo(*p))
	}
	return list
}

// TopicPermissions lists topic permissions, by user, vhost and exchange.
func (t *Tables) TopicPermissions() []TopicPermissionInfo { return t.TopicPermissionsOf("", "") }

// TopicPermissionsOf is PermissionsOf for topic permissions.
func (t *Tables) TopicPermissionsOf(user, vhost string) []TopicPermissionInfo {
	list := []TopicPermissionInfo{}
	for _, p := range rowsOf(t.topicPermissions, user, vhost) {
		list = append(list, TopicPermissionInfo(*p))
	}
	return list
}

// changedAccess increments the version of the users and permissions, and returns it.
func (e *Editor) changedAccess() uint64 {
	e.accessVersion.Version++
	e.Changed(&e.accessVersion)
	return e.accessVersion.Version
}

// user returns the named user. If there is none, it refuses the command and returns nil.
func (e *Editor) user(kind entry.Kind, request uint64, name string) *user {
	at, ok := search(e.users, name, "", "")
	if !ok {
		e.Answer(kind, request, NotFound, "no user '"+name+"'")
		return nil
	}
	return e.users[at]
}

func (e *Editor) applyUserPut(x *entry.UserPut) {
	if x.FirstIn != "" && len(e.users) > 0 {
		e.Answer(entry.KindUserPut, x.Request, Done, "")
		return
	}
	version := e.changedAccess()
	at, ok := search(e.users, x.Name, "", "")
	if !ok {
		u := &user{Name: x.Name, Created: version}
		e.users = slices.Insert(e.users, at, u)
	}
	u := e.users[at]
	if (!ok || u.Tags != x.Tags || (!x.KeepHash && u.Hash != x.Hash)) && feature.UserRevisions.In(e.Level) {
		u.Revised = version
	}
	u.Tags = x.Tags
	if !x.KeepHash {
		u.Hash = x.Hash
		u.Algorithm = x.Algorithm
	}
	e.Changed(u)
	if x.FirstIn != "" {
		e.permit(permission{x.Name, x.FirstIn, ".*", ".*", ".*"})
	}
	e.Answer(entry.KindUserPut, x.Request, Done, "")
}

func (e *Editor) applyUserDelete(x *entry.UserDelete) {
	u := e.user(entry.KindUserDelete, x.Request, x.Name)
	if u == nil {
		return
	}
	e.users = withdrawOf(e, e.users, x.Name, anyRow)
	e.permissions = withdrawOf(e, e.permissions, x.Name, anyRow)
	e.topicPermissions = withdrawOf(e, e.topicPermissions, x.Name, anyRow)
	e.changedAccess()
	e.Answer(entry.KindUserDelete, x.Request, Done, "")
}

func (e *Editor) applyUserLimits(x *entry.UserLimits) {
	u := e.user(entry.KindUserLimits, x.Request, x.Name)
	if u == nil {
		return
	}
	u.MaxConnections = x.MaxConnections
	u.MaxChannels = x.MaxChannels
	e.Changed(u)
	e.changedAccess()
	e.Answer(entry.KindUserLimits, x.Request, Done, "")
}

func (e *Editor) applyPermissionSet(x *entry.PermissionSet) {
	if e.user(entry.KindPermissionSet, x.Request, x.User) == nil || e.needVhost(entry.KindPermissionSet, x.Request, x.Vhost) {
		return
	}
	e.permit(permission{x.User, x.Vhost, x.Configure, x.Write, x.Read})
	e.changedAccess()
	e.Answer(entry.KindPermissionSet, x.Request, Done, "")
}

func (e *Editor) permit(row permission) {
	at, ok := search(e.permissions, row.User, row.Vhost, "")
	if !ok {
		e.permissions = slices.Insert(e.permissions, at, &permission{})
	}
	p := e.permissions[at]
	*p = row
	e.Changed(p)
}

// applyPermissionClear keeps the user's topic permissions, as RabbitMQ does. They grant nothing
// without the vhost permission.
func (e *Editor) applyPermissionClear(x *entry.PermissionClear) {
	if e.user(entry.KindPermissionClear, x.Request, x.User) == nil {
		return
	}
	e.permissions = withdrawOf(e, e.permissions, x.User, func(p *permission) bool { return p.Vhost == x.Vhost })
	e.changedAccess()
	e.Answer(entry.KindPermissionClear, x.Request, Done, "")
}

func (e *Editor) applyTopicPermissionSet(x *entry.TopicPermissionSet) {
	if e.user(entry.KindTopicPermissionSet, x.Request, x.User) == nil || e.needVhost(entry.KindTopicPermissionSet, x.Request, x.Vhost) {
		return
	}
	at, ok := search(e.topicPermissions, x.User, x.Vhost, x.Exchange)
	if !ok {
		e.topicPermissions = slices.Insert(e.topicPermissions, at, &topicPermission{})
	}
	p := e.topicPermissions[at]
	*p = topicPermission{x.User, x.Vhost, x.Exchange, x.Write, x.Read}
	e.Changed(p)
	e.changedAccess()
	e.Answer(entry.KindTopicPermissionSet, x.Request, Done, "")
}

func (e *Editor) applyTopicPermissionClear(x *entry.TopicPermissionClear) {
	if e.user(entry.KindTopicPermissionClear, x.Request, x.User) == nil {
		return
	}
	e.topicPermissions = withdrawOf(e, e.topicPermissions, x.User, func(p *topicPermission) bool {
		return p.Vhost == x.Vhost && (x.Exchange == "" || p.Exchange == x.Exchange)
	})
	e.changedAccess()
	e.Answer(entry.KindTopicPermissionClear, x.Request, Done, "")
}
