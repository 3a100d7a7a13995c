package gate

import (
	"maps"

	"github.com/understudy-mq/understudy/core"
)

// While automatic failover makes confirms wait (entry.Guard.Holds), the standby may be promoted at
// any time, and then reports the possible message loss according to its own copy of the policies.
// So a policy that allows loss takes effect only once the standby has it. Until then the vhost
// replicates synchronously, and is listed in group.relaxed with the position that the standby must
// reach. A node that has just started cannot know how old a policy is, and treats all as new.

// noteRelaxed records the vhosts with a changed policy that allows message loss at a failover. They
// stay synchronous until the standby has that policy. g.mu is held.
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

// dropRelaxed lets policies that allow message loss take effect once the standby has them, and
// reports whether there were any. g.mu is held.
func (g *group) dropRelaxed(covered position) bool {
	before := len(g.relaxed)
	maps.DeleteFunc(g.relaxed, func(_ string, at position) bool { return at.within(covered) })
	return len(g.relaxed) < before
}
