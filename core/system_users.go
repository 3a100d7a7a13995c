package core

import (
	"encoding/binary"
	"slices"
	"strings"
)

// The system group's tables of users and permissions, numbered from 64.
const (
	tableAccess table = iota + 64
	tableUser
	tablePermission
	tableTopicPermission
)

// access is all that the system group knows of users. Its lists are sorted by key.
type access struct {
	version          accessVersion
	users            []*user
	permissions      []*permission
	topicPermissions []*topicPermission
}

// accessVersionRow counts changes of users and permissions, so that caches can detect that they are
// stale.
type accessVersionRow struct{ Version uint64 }

type accessVersion struct {
	meta
	accessVersionRow
}

func (*accessVersion) key(dst []byte) []byte { return keyOf(dst, tableAccess) }
func (r *accessVersionRow) code(c *rowCoder) { c.u64(&r.Version) }

type userRow struct {
	Name, Hash, Algorithm, Tags string
	MaxConnections, MaxChannels uint32 // the limit plus one; 0 for no limit
	Created                     uint64 // access version at its creation; distinguishes a re-created user
	Revised                     uint64 // access version at the last change of Hash or Tags; 0 before feature.UserRevisions
}

type user struct {
	meta
	userRow
}

func (u *user) key(dst []byte) []byte { return append(keyOf(dst, tableUser), u.Name...) }
func (u *userRow) code(c *rowCoder) {
	c.str(&u.Name)
	c.str(&u.Hash)
	c.str(&u.Algorithm)
	c.str(&u.Tags)
	c.u32(&u.MaxConnections)
	c.u32(&u.MaxChannels)
	c.u64(&u.Created)
	if c.tail(u.Revised != 0) {
		c.u64(&u.Revised)
	}
}

type permissionRow struct{ User, Vhost, Configure, Write, Read string }

type permission struct {
	meta
	permissionRow
}

func (p *permission) key(dst []byte) []byte { return keyOfNames(dst, tablePermission, p.User, p.Vhost) }
func (p *permissionRow) code(c *rowCoder) {
	c.str(&p.User)
	c.str(&p.Vhost)
	c.str(&p.Configure)
	c.str(&p.Write)
	c.str(&p.Read)
}

type topicPermissionRow struct{ User, Vhost, Exchange, Write, Read string }

type topicPermission struct {
	meta
	topicPermissionRow
}

func (p *topicPermission) key(dst []byte) []byte {
	return keyOfNames(dst, tableTopicPermission, p.User, p.Vhost, p.Exchange)
}

func (p *topicPermissionRow) code(c *rowCoder) {
	c.str(&p.User)
	c.str(&p.Vhost)
	c.str(&p.Exchange)
	c.str(&p.Write)
	c.str(&p.Read)
}

// keyOfNames builds a key from length-prefixed names, which is unambiguous for any bytes.
func keyOfNames(dst []byte, t table, names ...string) []byte {
	dst = append(dst, byte(t))
	for _, name := range names {
		dst = binary.AppendUvarint(dst, uint64(len(name)))
		dst = append(dst, name...)
	}
	return dst
}

func (u *user) names() [3]string            { return [3]string{u.Name} }
func (p *permission) names() [3]string      { return [3]string{p.User, p.Vhost} }
func (p *topicPermission) names() [3]string { return [3]string{p.User, p.Vhost, p.Exchange} }

type named interface{ names() [3]string }

// search finds the place of an item in a list that is sorted by names.
func search[T named](list []T, user, vhost, exchange string) (int, bool) {
	return slices.BinarySearchFunc(list, [3]string{user, vhost, exchange}, func(item T, names [3]string) int {
		have := item.names()
		return slices.CompareFunc(have[:], names[:], strings.Compare)
	})
}

func (a *access) each(visit func(object)) {
	if a.version.Version > 0 {
		visit(&a.version)
	}
	visitAll(a.users, visit)
	visitAll(a.permissions, visit)
	visitAll(a.topicPermissions, visit)
}

// load loads a row about users or permissions, and returns false for any other table.
func (a *access) load(t table, c *rowCoder) bool {
	switch t {
	case tableAccess:
		a.version.accessVersionRow.code(c)
		a.version.stored = true
	case tableUser:
		u := &user{meta: meta{stored: true}}
		u.code(c)
		a.users = insert(a.users, u)
	case tablePermission:
		p := &permission{meta: meta{stored: true}}
		p.code(c)
		a.permissions = insert(a.permissions, p)
	case tableTopicPermission:
		p := &topicPermission{meta: meta{stored: true}}
		p.code(c)
		a.topicPermissions = insert(a.topicPermissions, p)
	default:
		return false
	}
	return true
}

// insert adds an item to a list that is sorted by names, which is not the order in which rows load.
func insert[T named](list []T, item T) []T {
	n := item.names()
	at, _ := search(list, n[0], n[1], n[2])
	return slices.Insert(list, at, item)
}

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
func (m *View) AccessVersion() uint64 { return m.access.version.Version }

// Users lists the users by name.
func (m *View) Users() []UserInfo {
	list := make([]UserInfo, 0, len(m.access.users))
	for _, u := range m.access.users {
		list = append(list, UserInfo{Name: u.Name, Hash: u.Hash, Algorithm: u.Algorithm, Tags: splitTags(u.Tags),
			MaxConnections: int(u.MaxConnections) - 1, MaxChannels: int(u.MaxChannels) - 1, Created: u.Created, Revised: u.Revised})
	}
	return list
}

func splitTags(tags string) []string {
	if tags == "" {
		return []string{}
	}
	return strings.Split(tags, ",")
}

// Permissions lists what users may do, by user and vhost.
func (m *View) Permissions() []PermissionInfo {
	list := make([]PermissionInfo, 0, len(m.access.permissions))
	for _, p := range m.access.permissions {
		list = append(list, PermissionInfo(p.permissionRow))
	}
	return list
}

// TopicPermissions lists topic permissions, by user, vhost and exchange.
func (m *View) TopicPermissions() []TopicPermissionInfo {
	list := make([]TopicPermissionInfo, 0, len(m.access.topicPermissions))
	for _, p := range m.access.topicPermissions {
		list = append(list, TopicPermissionInfo(p.topicPermissionRow))
	}
	return list
}
