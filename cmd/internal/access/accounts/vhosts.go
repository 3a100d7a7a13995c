package accounts

import (
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
)

// homes is this node's copy of the registered vhosts and their groups. The map is immutable, and is
// replaced as a whole.
type homes struct{ current atomic.Pointer[homesAt] }

type homesAt struct {
	version    uint64
	byName     map[string]core.RegisteredVhost
	fragmented []core.RegisteredVhost
	relocated  []core.RegisteredVhost
}

// refresh copies the vhosts from the system group, and reports whether they have changed. Calls
// must not overlap.
func (h *homes) refresh(m *core.View) bool {
	version := m.VhostsVersion()
	if now := h.current.Load(); now != nil && now.version == version {
		return false
	}
	next := &homesAt{version: version, byName: map[string]core.RegisteredVhost{}}
	for _, v := range m.RegisteredVhosts() {
		if v.Deleted {
			continue
		}
		next.byName[v.Name] = v
		if v.Relocation.Moving || v.Relocation.Record != "" {
			next.relocated = append(next.relocated, v)
		}
		if v.Fragments != "" {
			next.fragmented = append(next.fragmented, v)
		}
	}
	h.current.Store(next)
	return true
}

func (h *homes) of(name string) (core.RegisteredVhost, bool) {
	now := h.current.Load()
	if now == nil {
		return core.RegisteredVhost{}, false
	}
	v, ok := now.byName[name]
	return v, ok
}

// FragmentedVhosts returns the vhosts that have fragments. Do not change the slice.
func (s *Service) FragmentedVhosts() []core.RegisteredVhost {
	if now := s.homes.current.Load(); now != nil {
		return now.fragmented
	}
	return nil
}

// RelocatedVhosts returns the vhosts that are moving or have moved. Do not change the slice.
func (s *Service) RelocatedVhosts() []core.RegisteredVhost {
	if now := s.homes.current.Load(); now != nil {
		return now.relocated
	}
	return nil
}

// Vhosts returns all vhosts by name. Do not change the map.
func (s *Service) Vhosts() map[string]core.RegisteredVhost {
	if now := s.homes.current.Load(); now != nil {
		return now.byName
	}
	return nil
}
