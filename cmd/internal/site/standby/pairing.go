package standby

import (
	"github.com/understudy-mq/understudy/internal/task"
)

// startPairing keeps the pinned keys up to date, and with them the addresses of a paired primary.
func (s *Site) startPairing(tasks *task.Runner) {
	warned := false
	sources := func(list []string) {
		if s.follow == nil && len(list) > 0 && s.groups.IsStandby() && !warned {
			warned = true
			s.log.Warn("this node has learned the primary's addresses only after its start, and does not replicate: restart it")
		}
	}
	if s.follow != nil && s.o.Pairing.Keyring().Applies(s.o.Primary) {
		sources = s.follow.SetAddresses
	}
	tasks.Start(s.o.Pairing.Tasks(sources)...)
}
