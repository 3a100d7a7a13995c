package accounts

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/understudy-mq/understudy/core"
)

// homes is this node's copy of the registered vhosts and their groups.
type homes struct {
	mu      sync.RWMutex // guards the rest
	version uint64
	byName  map[string]core.RegisteredVhost
	names   map[string]string // by id

	// These lists are sorted by name. They are replaced and never changed, because callers keep them.
	fragmented, relocated []core.RegisteredVhost
}

// isBehind reports whether a vhost has changed. It must not overlap with refresh.
func (h *homes) isBehind(m *core.View) bool { return h.byName == nil || h.version != m.VhostsVersion() }

// refresh copies the changed vhosts from the system group, or all unless changes is complete.
func (h *homes) refresh(m *core.View, changes []core.SystemChange, complete bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.version = m.VhostsVersion()
	if !complete {
		h.byName, h.names = map[string]core.RegisteredVhost{}, map[string]string{}
		h.fragmented, h.relocated = nil, nil
		for _, v := range m.RegisteredVhosts() {
			h.add(v)
		}
		return
	}
	for _, c := range changes { // first, because a restored vhost takes the name of another
		h.remove(c.VhostID)
	}
	for _, c := range changes {
		h.add(m.RegisteredVhostByID(c.VhostID))
	}
}

func (h *homes) remove(id string) {
	name, known := h.names[id]
	if known {
		delete(h.names, id)
		delete(h.byName, name)
		h.fragmented, h.relocated = without(h.fragmented, name), without(h.relocated, name)
	}
}

func (h *homes) add(v core.RegisteredVhost) {
	if _, known := h.names[v.ID]; known || v.ID == "" || v.Deleted {
		return
	}
	h.byName[v.Name], h.names[v.ID] = v, v.Name
	if v.Relocation.Moving || v.Relocation.Record != "" {
		h.relocated = with(h.relocated, v)
	}
	if v.Fragments != "" {
		h.fragmented = with(h.fragmented, v)
	}
}

func placeOf(list []core.RegisteredVhost, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(v core.RegisteredVhost, name string) int { return strings.Compare(v.Name, name) })
}

func with(list []core.RegisteredVhost, v core.RegisteredVhost) []core.RegisteredVhost {
	at, _ := placeOf(list, v.Name)
	if at == len(list) { // callers' slices end before the new element
		return append(list, v)
	}
	return slices.Insert(slices.Clip(list), at, v)
}

func without(list []core.RegisteredVhost, name string) []core.RegisteredVhost {
	if at, there := placeOf(list, name); there {
		return slices.Concat(list[:at], list[at+1:])
	}
	return list
}

// Vhost returns the system group's record of a vhost, and whether the vhost exists.
func (s *Service) Vhost(name string) (core.RegisteredVhost, bool) {
	s.homes.mu.RLock()
	defer s.homes.mu.RUnlock()
	v, ok := s.homes.byName[name]
	return v, ok
}

// FragmentedVhosts returns the vhosts that have fragments. Do not change the slice.
func (s *Service) FragmentedVhosts() []core.RegisteredVhost {
	s.homes.mu.RLock()
	defer s.homes.mu.RUnlock()
	return slices.Clip(s.homes.fragmented)
}

// RelocatedVhosts returns the vhosts that are moving or have moved. Do not change the slice.
func (s *Service) RelocatedVhosts() []core.RegisteredVhost {
	s.homes.mu.RLock()
	defer s.homes.mu.RUnlock()
	return slices.Clip(s.homes.relocated)
}

// VhostNames returns the names of all vhosts, in no order.
func (s *Service) VhostNames() []string {
	s.homes.mu.RLock()
	defer s.homes.mu.RUnlock()
	return slices.AppendSeq(make([]string, 0, len(s.homes.byName)), maps.Keys(s.homes.byName))
}

// VhostsIn returns the number of vhosts and fragments in a data group.
func (s *Service) VhostsIn(group uint64) (count int) {
	s.o.View(func(m *core.View) { count = m.VhostsIn(group) })
	return count
}
