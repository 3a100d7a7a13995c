package system

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// The tables of the registry of vhosts, numbered from 34.
const (
	tableVhosts codec.Table = iota + 34
	tableRegistered
)

// vhostsVersion counts changes of the registry, so that caches can detect that they are stale.
type vhostsVersion struct{ Version uint64 }

// vhostRegistry is what the system group knows of the vhosts of the whole cluster.
type vhostRegistry struct {
	vhostsVersion
	list       []*registered // in no order
	byID       map[string]*registered
	byName     map[string]*registered // without tombstones
	inGroup    map[uint64]int         // number of vhosts in each data group, without tombstones
	tombstones int
}

func (*vhostsVersion) AppendKey(dst []byte) []byte { return codec.Key(dst, tableVhosts) }
func (r *vhostsVersion) Code(c *codec.Coder)       { c.U64(&r.Version) }
func (r *registered) AppendKey(d []byte) []byte {
	return append(codec.Key(d, tableRegistered), r.ID...)
}

// registered is a vhost, or the tombstone of one.
type registered struct {
	ID, Name                     string
	Group                        uint64
	Description, Tags, QueueType string
	Deletion                     uint64 // registry version of the deletion; 0 for a live vhost
	Fragments                    entry.Fragments
	entry.Relocation
}

func (r *registered) Code(c *codec.Coder) {
	c.Text(&r.ID)
	c.Text(&r.Name)
	c.U64(&r.Group)
	c.Text(&r.Description)
	c.Text(&r.Tags)
	c.Text(&r.QueueType)
	c.U64(&r.Deletion)
	moved := r.Relocation != entry.Relocation{}
	if c.Tail(r.Fragments != "" || moved) {
		c.Text((*string)(&r.Fragments))
	}
	if c.Tail(moved) {
		c.Text(&r.Record)
		c.Bools(&r.Moving, &r.Halted)
	}
}

func groupsOf(first uint64, fragments entry.Fragments) []uint64 {
	if fragments == "" {
		return []uint64{first}
	}
	return fragments.Groups()
}

// count adds a vhost to its groups' counts of vhosts (n = 1), or subtracts it (n = -1).
func (s *vhostRegistry) count(r *registered, n int) {
	for _, group := range groupsOf(r.Group, r.Fragments) {
		s.inGroup[group] += n
	}
}

// add inserts a vhost or its tombstone into the registry's list and indexes.
func (s *vhostRegistry) add(row registered) *registered {
	if s.byID == nil {
		s.byID = map[string]*registered{}
		s.byName = map[string]*registered{}
		s.inGroup = map[uint64]int{}
	}
	r := &row
	s.list = append(s.list, r)
	s.byID[row.ID] = r
	if row.Deletion != 0 {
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
		if r.Deletion != 0 && (oldest == nil || r.Deletion < oldest.Deletion) {
			oldest = r
		}
	}
	return oldest
}

// RegisteredVhost is a vhost as the system group knows it.
type RegisteredVhost struct {
	ID, Name               string
	Group                  uint64 // the data group that the vhost is assigned to
	Description, QueueType string
	Tags                   []string
	Deleted                bool // a tombstone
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
func (t *Tables) VhostsVersion() uint64 { return t.registry.Version }

// VhostsIn returns the number of vhosts and fragments in a data group.
func (t *Tables) VhostsIn(group uint64) int { return t.registry.inGroup[group] }

// RegisteredVhosts lists the vhosts of the whole cluster and the tombstones of deleted ones, by
// name and ID.
func (t *Tables) RegisteredVhosts() []RegisteredVhost {
	return t.registeredWhere(make([]RegisteredVhost, 0, len(t.registry.list)), func(*registered) bool { return true })
}

// RelocatedVhosts lists those of RegisteredVhosts that were asked to move.
func (t *Tables) RelocatedVhosts() []RegisteredVhost {
	return t.registeredWhere(nil, func(r *registered) bool { return r.Relocation != entry.Relocation{} })
}

func (t *Tables) registeredWhere(list []RegisteredVhost, match func(*registered) bool) []RegisteredVhost {
	for _, r := range t.registry.list {
		if match(r) {
			list = append(list, t.registeredInfo(r))
		}
	}
	slices.SortFunc(list, func(a, b RegisteredVhost) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return list
}

// RegisteredVhost returns the named vhost, or false if it is unknown or deleted.
func (t *Tables) RegisteredVhost(name string) (RegisteredVhost, bool) {
	r := t.registry.byName[name]
	if r == nil {
		return RegisteredVhost{}, false
	}
	return t.registeredInfo(r), true
}

// RegisteredVhostByID returns a vhost or its tombstone, or the zero value.
func (t *Tables) RegisteredVhostByID(id string) RegisteredVhost {
	if r := t.registry.byID[id]; r != nil {
		return t.registeredInfo(r)
	}
	return RegisteredVhost{}
}

func (t *Tables) registeredInfo(r *registered) RegisteredVhost {
	return RegisteredVhost{
		Protected:   t.Parameter(r.ID, ParameterProtected) != "",
		ID:          r.ID,
		Name:        r.Name,
		Group:       r.Group,
		Description: r.Description,
		QueueType:   r.QueueType,
		Tags:        splitTags(r.Tags),
		Deleted:     r.Deletion != 0,
		Tracing:     t.Parameter(r.ID, ParameterTracing) != "",
		Restored:    t.Parameter(r.ID, ParameterRestored) != "",
		Fragments:   r.Fragments,
		Relocation:  r.Relocation,
	}
}
