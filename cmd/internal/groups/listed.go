package groups

import "github.com/understudy-mq/understudy/core"

// Listed is All, and also has the groups that the system group has recorded but that this node has
// not opened yet. A decision about every group needs them. While the system group is stuck it
// returns All and false.
func (s *Set) Listed() (ids []uint64, current bool) {
	var highest uint64
	current = s.TryView(System, func(m *core.Machine) { highest = s.recorded(m) })
	return s.upTo(highest), current
}

// AwaitListed is Listed, but waits for a system group that is stuck.
func (s *Set) AwaitListed() []uint64 { return s.upTo(s.Added()) }

// Added returns the highest group that was added to the running cluster, or 0.
func (s *Set) Added() (highest uint64) {
	s.View(System, func(m *core.Machine) { highest = s.recorded(m) })
	return highest
}

func (s *Set) upTo(highest uint64) []uint64 {
	ids := s.All()
	for id := uint64(len(ids)); id <= highest; id++ {
		ids = append(ids[:id:id], id)
	}
	return ids
}

func (s *Set) recorded(*core.Machine) uint64 { return 0 }
