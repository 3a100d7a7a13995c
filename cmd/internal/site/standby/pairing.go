package standby

import (
	"context"

	"github.com/understudy-mq/understudy/internal/panics"
)

// startPairing keeps the pinned keys up to date, and with them the addresses of a paired primary.
func (s *Site) startPairing(work context.Context) {
	warned := false
	sources := func(list []string) {
		if s.follow == nil && len(list) > 0 && s.groups.IsStandby() && !warned {
			warned = true
			s.log.Warn("this node has learned the primary's addresses only after its start, and does not replicate: restart it")
		}
	}
	if s.follow != nil && s.o.Pairing.Keyring().Applies(&s.cfg) {
		sources = s.follow.SetAddresses
	}
	s.o.Spawn(work, panics.Link, func(ctx context.Context) { s.o.Pairing.Run(ctx, sources) })
	s.o.Spawn(work, panics.Link, s.o.Pairing.Exchange)
}
