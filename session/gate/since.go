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

// SynchronousFor returns, by vhost, for how long all confirms of a group have waited for a standby. The standby may
// still be missing messages that were confirmed earlier.
func (x *Gate) SynchronousFor(group uint64, standby string) map[string]time.Duration {
	g := x.group(group)
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	ages := map[string]time.Duration{}
	for vhost, since := range g.synchronous.since {
		ages[vhost] = 0
		if g.synchronous.standby == standby {
			ages[vhost] = x.o.Now().Sub(since)
		}
	}
	return ages
}
