package gate

import (
	"maps"
	"time"

	"github.com/understudy-mq/understudy/core"
)

// synchronous records since when the vhosts of a group have waited for a standby without a break.
type synchronous struct {
	standby string
	since   map[string]time.Time
}

// noteSynchronous follows g.modes. g.mu is held.
func (g *group) noteSynchronous(now time.Time) {
	s := &g.synchronous
	if s.since == nil || s.standby != g.link.ConfirmsFor {
		*s = synchronous{g.link.ConfirmsFor, map[string]time.Time{}}
	}
	maps.DeleteFunc(s.since, func(vhost string, _ time.Time) bool { return g.modes[vhost] != core.ConfirmSync })
	for vhost, mode := range g.modes {
		if _, known := s.since[vhost]; !known && mode == core.ConfirmSync {
			s.since[vhost] = now
		}
	}
}

// SynchronousSince returns, by vhost, the time from which all confirms have waited for a standby. The standby may
// still be missing messages that were confirmed earlier.
func (x *Gate) SynchronousSince(standby string) map[string]time.Time {
	all := map[string]time.Time{}
	for _, g := range *x.groups.Load() {
		g.mu.Lock()
		for vhost, since := range g.synchronous.since {
			if g.synchronous.standby != standby { // a fragment that waits for another standby
				since = x.o.Now()
			}
			if since.After(all[vhost]) {
				all[vhost] = since
			}
		}
		g.mu.Unlock()
	}
	return all
}
