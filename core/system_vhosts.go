package core

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// The system group's registry of vhosts and their data groups. Its tables are numbered from 34.
const (
	tableVhosts table = iota + 34
	tableRegistered
)

// tombstonesMax limits the tombstones of deleted vhosts; the oldest is dropped first. A vhost
// reappears if its data group has not applied the deletion by then.
const tombstonesMax = 1 << 14

// vhostRegistryRow counts changes of the registry, so that caches can detect that they are stale.
type vhostRegistryRow struct{ Version uint64 }

// vhostRegistry is what the system group knows of the vhosts of the whole cluster.
type vhostRegistry struct {
	meta
	vhostRegistryRow
	list       []*registered // in no order
	byID       map[string]*registered
	byName     map[string]*registered // without tombstones
	inGroup    map[uint64]int         // number of vhosts in each data group, without tombstones
	tombstones int
}

func (*vhostRegistry) key(dst []byte) []byte { return keyOf(dst, tableVhosts) }
func (r *vhostRegistryRow) code(c *rowCoder) { c.u64(&r.Version) }
func (r *registered) key(d []byte) []byte    { return append(keyOf(d, tableRegistered), r.ID...) }

type registeredRow struct {
	ID, Name                     string
	Group                        uint64
	Description, Tags, QueueType string
	Buried                       uint64 // registry version of the deletion; 0 for a live vhost
	Fragments                    entry.Fragments
	entry.Relocation
}

// registered is a vhost, or the tombstone of one.
type registered struct {
	meta
	registeredRow
	at int // in vhostRegistry.list
}

func (r *registeredRow) code(c *rowCoder) {
	c.str(&r.ID)
	c.str(&r.Name)
	c.u64(&r.Group)
	c.str(&r.Description)
	c.str(&r.Tags)
	c.str(&r.QueueType)
	c.u64(&r.Buried)
	moved := r.Relocation != entry.Relocation{}
	if c.tail(r.Fragments != "" || moved) {
		c.str((*string)(&r.Fragments))
	}
	if c.tail(moved) {
		c.str(&r.Record)
		c.booleans(&r.Moving, &r.Halted)
	}
}

func groupsOf(first uint64, fragments entry.Fragments) []uint64 {
	if fragments == "" {
		return []uint64{first}
	}
	return fragments.Groups()
}

// count adds a vhost to its groups' counts of vhosts (n = 1), or subtracts it (n = -1).
func (s *vhostRegistry) count(r *registeredRow, n int) {
	for _, group := range groupsOf(r.Group, r.Fragments) {
		s.inGroup[group] += n
	}
}

// add inserts a vhost or its tombstone into the registry's list and indexes.
func (s *vhostRegistry) add(row registeredRow) *registered {
	if s.byID == nil {
		s.byID = map[string]*registered{}
		s.byName = map[string]*registered{}
		s.inGroup = map[uint64]int{}
	}
	r := &registered{registeredRow: row, at: len(s.list)}
	s.list = append(s.list, r)
	s.byID[row.ID] = r
	if row.Buried != 0 {
		s.tombstones++
		return r
	}
	s.byName[row.Name] = r
	s.count(&row, 1)
	return r
}

// idlest returns the group, among 1 to n, that has the fewest vhosts.
func (s *vhostRegistry) idlest(n uint64) uint64 {
	best := uint64(1)
	for g := uint64(2); g <= n; g++ {
		if s.inGroup[g] < s.inGroup[best] {
			best = g
		}
	}
	return best
}

// oldestTombstone returns the tombstone of the earliest deletion.
func (s *vhostRegistry) oldestTombstone() *registered {
	var oldest *registered
	for _, r := range s.list {
		if r.Buried != 0 && (oldest == nil || r.Buried < oldest.Buried) {
			oldest = r
		}
	}
	return oldest
}

func (s *vhostRegistry) each(visit func(object)) {
	if s.Version > 0 {
		visit(s)
	}
	visitAll(s.list, visit)
}

// load loads a row of the vhost registry, and returns false for any other table.
func (s *vhostRegistry) load(t table, c *rowCoder) bool {
	switch t {
	case tableVhosts:
		s.vhostRegistryRow.code(c)
		s.stored = true
	case tableRegistered:
		var row registeredRow
		row.code(c)
		if s.byID[row.ID] != nil {
			c.fail("a vhost has two rows")
			return true
		}
		s.add(row).stored = true
	default:
		return false
	}
	return true
}

// RegisteredVhost is a vhost as the system group knows it.
type RegisteredVhost struct {
	ID, Name               string
	Group                  uint64 // the data group that the vhost is assigned to
	Description, QueueType string
	Tags                   []string
	Buried                 bool // a tombstone: it was deleted
	Protected              bool // the vhost cannot be deleted
	Tracing                bool // its firehose is on
	Restored               bool // its data comes from a backup; the restore may be incomplete
	// Fragments is set for a fragmented vhost. Group has the first fragment.
	Fragments entry.Fragments
	// Relocation is zero unless the vhost was asked to move.
	Relocation entry.Relocation
}

// Groups returns the group of each fragment, or the one group of an ordinary vhost.
func (v RegisteredVhost) Groups() []uint64 { return groupsOf(v.Group, v.Fragments) }

// VhostsVersion changes whenever RegisteredVhosts does. It is 0 before the first vhost.
func (m *View) VhostsVersion() uint64 { return m.vhostRegistry.Version }

// RegisteredVhosts lists the vhosts of the whole cluster and the tombstones of deleted ones, by
// name and ID.
func (m *View) RegisteredVhosts() []RegisteredVhost {
	list := make([]RegisteredVhost, 0, len(m.vhostRegistry.list))
	for _, r := range m.vhostRegistry.list {
		list = append(list, m.registeredInfo(r))
	}
	slices.SortFunc(list, func(a, b RegisteredVhost) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return list
}

// RegisteredVhost returns the named vhost, or false if it is unknown or deleted.
func (m *View) RegisteredVhost(name string) (RegisteredVhost, bool) {
	r := m.vhostRegistry.byName[name]
	if r == nil {
		return RegisteredVhost{}, false
	}
	return m.registeredInfo(r), true
}

// RegisteredVhostByID returns a vhost or its tombstone, or the zero value.
func (m *View) RegisteredVhostByID(id string) RegisteredVhost {
	if r := m.vhostRegistry.byID[id]; r != nil {
		return m.registeredInfo(r)
	}
	return RegisteredVhost{}
}

func (m *View) registeredInfo(r *registered) RegisteredVhost {
	return RegisteredVhost{
		Protected:   m.Parameter(r.ID, ParameterProtected) != "",
		ID:          r.ID,
		Name:        r.Name,
		Group:       r.Group,
		Description: r.Description,
		QueueType:   r.QueueType,
		Tags:        splitTags(r.Tags),
		Buried:      r.Buried != 0,
		Tracing:     m.Parameter(r.ID, ParameterTracing) != "",
		Restored:    m.Parameter(r.ID, ParameterRestored) != "",
		Fragments:   r.Fragments,
		Relocation:  r.Relocation,
	}
}

// HeldVhost is a vhost as its data group has it.
type HeldVhost struct {
	ID, Name, QueueType string
	Fragments           entry.Fragments
	Restoring           bool // its restore from a backup is incomplete; only HeldVhosts lists it
}

// HeldVhosts lists this group's vhosts in no order, except those being deleted.
func (m *View) HeldVhosts() []HeldVhost {
	list := make([]HeldVhost, 0, len(m.vhosts))
	for _, v := range m.vhosts {
		if v.listed() || v.restoring() {
			list = append(list, HeldVhost{ID: v.ID, Name: v.Name, QueueType: v.QueueType, Fragments: v.Fragments, Restoring: v.restoring()})
		}
	}
	return list
}

// HeldVhost returns the vhost with that id, or false if it is unknown or being deleted.
func (m *View) HeldVhost(id string) (HeldVhost, bool) {
	v := m.vhostByID(id)
	if v == nil || v.Deleted {
		return HeldVhost{}, false
	}
	return HeldVhost{ID: v.ID, Name: v.Name, QueueType: v.QueueType, Fragments: v.Fragments}, true
}
