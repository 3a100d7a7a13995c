package gate

import (
	"maps"

	"github.com/understudy-mq/understudy/core"
)

// While the failover guard holds (entry.Guard.Holds), the standby may be promoted at any time, and
// reports the loss that its own copy of the policies allows. So a policy that allows loss counts
// only once the standby has it. Until then the vhost is in group.relaxed, with the position that
// the standby must reach, and waits as in mode sync. A node that has just started cannot know how
// old a policy is, and treats all as new.

// noteRelaxed records the vhosts whose policy allows loss and differs from before. g.mu is held.
func (g *group) noteRelaxed(before []core.Confirm) {
	if !g.link.Guard.Holds() { // the standby may not take over before it has the next guard
		g.relaxed = nil
		return
	}
	known := make(map[core.Confirm]bool, len(before))
	for _, c := range before {
		known[c] = true
	}
	at := g.visible()
	for _, c := range g.confirms {
		if c.Mode == core.ConfirmSync || known[c] {
			continue
		}
		if g.relaxed == nil {
			g.relaxed = map[string]position{}
		}
		g.relaxed[c.Vhost] = at
	}
}

// dropRelaxed forgets the policies that the standby has, and reports whether there were any. g.mu
// is held.
func (g *group) dropRelaxed(covered position) bool {
	before := len(g.relaxed)
	maps.DeleteFunc(g.relaxed, func(_ string, at position) bool { return at.within(covered) })
	return len(g.relaxed) < before
}
