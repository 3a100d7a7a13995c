package groups

import "github.com/understudy-mq/understudy/core"

// Listed returns the ids of all groups, including those that the system group has recorded but that
// this node has not opened yet. A decision about every group needs them. While the system group is
// stuck it returns only the opened groups, and false.
func (s *Set) Listed() (ids []uint64, current bool) {
	count := len(s.Data())
	current = s.TryView(System, func(m *core.View) { count = Recorded(m, count) })
	return s.upTo(count), current
}

// AwaitListed returns the ids of all groups, including those that this node has not opened yet.
// Unlike Listed, it waits for a system group that is stuck.
func (s *Set) AwaitListed() []uint64 { return s.upTo(s.Count()) }

func (s *Set) upTo(count int) []uint64 {
	ids := s.All()
	for id := len(ids); id <= count; id++ {
		ids = append(ids[:id:id], uint64(id))
	}
	return ids
}

// WasAdded reports whether a group was added to the running cluster.
func (s *Set) WasAdded(id uint64) (added bool) {
	s.View(System, func(m *core.View) { added = m.Parameter("", RuleParameter(id)) != "" })
	return added
}
