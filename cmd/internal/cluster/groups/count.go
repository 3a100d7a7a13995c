package groups

import (
	"strconv"

	"github.com/understudy-mq/understudy/core"
)

// RuleParameter returns the name of the global parameter that records a group that was added to a
// running cluster. Its value is the name of the group's placement rule, and never changes. Users
// can neither see nor set it.
func RuleParameter(id uint64) string { return "\x00group/" + strconv.FormatUint(id, 10) }

// Recorded returns the number of data groups according to the system group's state m, for a cluster
// that is known to have at least the given number.
func Recorded(m *core.View, known int) int {
	for m.Parameter("", RuleParameter(uint64(known+1))) != "" {
		known++
	}
	return known
}

// Count returns the number of data groups, including those that the system group has recorded and
// this node has yet to open.
func (s *Set) Count() int {
	n := len(s.Data())
	s.View(System, func(m *core.View) { n = Recorded(m, n) })
	return n
}

// TryCount is Count for monitoring. It returns only the open groups while the system group is stuck.
func (s *Set) TryCount() int {
	n := len(s.Data())
	s.TryView(System, func(m *core.View) { n = Recorded(m, n) })
	return n
}
