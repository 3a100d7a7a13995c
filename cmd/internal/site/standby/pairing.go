package standby

import (
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/internal/task"
)

// startPairing keeps the pinned keys up to date, and with them the addresses of the primary.
func (s *Site) startPairing(tasks *task.Runner) {
	warned, keys := false, s.o.Pairing.Keyring()
	updated := func() {
		if s.follow == nil && len(keys.Sources()) > 0 && s.groups.IsStandby() && !warned {
			warned = true
			s.log.Warn("this node has learned the primary's addresses only after its start, and does not replicate: restart it")
		}
	}
	if s.follow != nil && keys.Applies(s.o.Primary) {
		updated = func() {
			s.follow.SetAddresses(keys.AddressesOf(s.o.Primary, s.roster.Read().LinksOf(s.groups.Link(groups.System).Source)))
		}
	}
	tasks.Start(s.o.Pairing.Tasks(updated)...)
}
