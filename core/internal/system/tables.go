package system

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// Tables is the state of the system group. The zero value is empty. Its methods only read: core.View
// embeds it, and so offers them to every reader.
type Tables struct {
	accessVersion    accessVersion
	users            []*user            // by name
	permissions      []*permission      // by user and vhost
	topicPermissions []*topicPermission // by user, vhost and exchange
	registry         vhostRegistry
	parameters       []*parameter // by vhost and name
	lastChange       *Change      // nil until the first change after loading
}

// Row is a part of the tables that is stored and hashed as a whole. It is a pointer, which stays the
// same for as long as the row exists.
type Row interface {
	AppendKey(dst []byte) []byte
	Code(c *codec.Coder)
}

// Outcome is the result of a command.
type Outcome uint8

// The outcomes.
const (
	Done     Outcome = iota
	Created          // done, and the vhost is new
	NotFound         // refused, because a user or vhost does not exist
	Refused
)

// Journal learns what an Editor does.
type Journal interface {
	// Changed is called for a row that is new or has changed.
	Changed(r Row)
	// Deleted is called for a row that has left the tables.
	Deleted(r Row)
	// Answer passes on a command's outcome. text is the reason of a refusal.
	Answer(kind entry.Kind, request uint64, outcome Outcome, text string)
}

// Editor applies commands to the tables.
type Editor struct {
	*Tables
	Journal
	Level uint64 // the group's feature level

	// TombstonesMax limits the tombstones of deleted vhosts; the oldest is dropped first. A vhost
	// reappears if its data group has not applied the deletion by then.
	TombstonesMax int
}

// Apply applies a command of the system group, and returns false for any other.
func (e *Editor) Apply(cmd entry.Command) bool {
	switch x := cmd.(type) {
	case *entry.UserPut:
		e.applyUserPut(x)
	case *entry.UserDelete:
		e.applyUserDelete(x)
	case *entry.UserLimits:
		e.applyUserLimits(x)
	case *entry.PermissionSet:
		e.applyPermissionSet(x)
	case *entry.PermissionClear:
		e.applyPermissionClear(x)
	case *entry.TopicPermissionSet:
		e.applyTopicPermissionSet(x)
	case *entry.TopicPermissionClear:
		e.applyTopicPermissionClear(x)
	case *entry.VhostPut:
		e.applyVhostPut(x, "")
	case *entry.FragmentedPut:
		e.applyVhostPut(&x.VhostPut, x.Fragments)
	case *entry.RestorePut:
		e.applyRestorePut(x)
	case *entry.RestoreReplace:
		e.applyRestoreReplace(x)
	case *entry.VhostBury:
		e.applyVhostTombstone(x)
	case *entry.VhostFound:
		e.applyVhostFound(x, "")
	case *entry.FragmentedFound:
		e.applyVhostFound(&x.VhostFound, x.Fragments)
	case *entry.VhostPlace:
		e.applyVhostPlace(x)
	case *entry.Parameter:
		e.applyParameter(x)
	default:
		return false
	}
	return true
}

// withdraw deletes the rows of a list that match the predicate.
func withdraw[T Row](e *Editor, list []T, is func(T) bool) []T {
	return slices.DeleteFunc(list, func(row T) bool {
		if !is(row) {
			return false
		}
		e.Deleted(row)
		return true
	})
}

// withdrawOf is withdraw for the rows with one first name. It does not visit the others.
func withdrawOf[T named](e *Editor, list []T, first string, is func(T) bool) []T {
	from, _ := search(list, first, "", "")
	to, _ := search(list, first+"\x00", "", "")
	kept := withdraw(e, list[from:to], is)
	return slices.Delete(list, from+len(kept), to)
}

func anyRow[T Row](T) bool { return true }

// EachRow visits every row of the tables.
func EachRow(t *Tables, visit func(Row)) {
	if t.accessVersion.Version > 0 {
		visit(&t.accessVersion)
	}
	visitAll(t.users, visit)
	visitAll(t.permissions, visit)
	visitAll(t.topicPermissions, visit)
	if t.registry.Version > 0 {
		visit(&t.registry.vhostsVersion)
	}
	visitAll(t.registry.list, visit)
	visitAll(t.parameters, visit)
}

func visitAll[T Row](list []T, visit func(Row)) {
	for _, row := range list {
		visit(row)
	}
}

// Load decodes a stored row, adds it to the tables and returns it. It returns nil for the row of any other
// table, and leaves errors in c.
func Load(t *Tables, table codec.Table, c *codec.Coder) Row {
	switch table {
	case tableAccess:
		t.accessVersion.Code(c)
		return &t.accessVersion
	case tableUser:
		return loadSorted(&t.users, new(user), c)
	case tablePermission:
		return loadSorted(&t.permissions, new(permission), c)
	case tableTopicPermission:
		return loadSorted(&t.topicPermissions, new(topicPermission), c)
	case tableParameter:
		return loadSorted(&t.parameters, new(parameter), c)
	case tableVhosts:
		t.registry.Code(c)
		return &t.registry.vhostsVersion
	case tableRegistered:
		var row registered
		row.Code(c)
		if first := t.registry.byID[row.ID]; first != nil {
			c.Fail("a vhost has two rows")
			return first
		}
		return t.registry.add(row)
	}
	return nil
}

// named is a row in a list that is sorted by names, which is not the order in which rows load.
type named interface {
	Row
	names() [3]string
}

// search finds the place of a row in a list that is sorted by names.
func search[T named](list []T, first, second, third string) (int, bool) {
	return slices.BinarySearchFunc(list, [3]string{first, second, third}, func(row T, names [3]string) int {
		have := row.names()
		return slices.CompareFunc(have[:], names[:], strings.Compare)
	})
}

// rowsOf returns the rows of a user in a vhost, from a list that is sorted by those. "" matches any.
func rowsOf[T named](list []T, user, vhost string) (rows []T) {
	if user != "" {
		from, _ := search(list, user, vhost, "")
		list = list[from:]
	}
	for _, row := range list {
		names := row.names()
		if (user == "" || names[0] == user) && (vhost == "" || names[1] == vhost) {
			rows = append(rows, row)
		} else if user != "" {
			break
		}
	}
	return rows
}

func loadSorted[T named](list *[]T, row T, c *codec.Coder) Row {
	row.Code(c)
	n := row.names()
	at, _ := search(*list, n[0], n[1], n[2])
	*list = slices.Insert(*list, at, row)
	return row
}
