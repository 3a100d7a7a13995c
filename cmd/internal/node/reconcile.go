package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/groups"
	"github.com/understudy-mq/understudy/cmd/internal/vhosts"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// reconcileInterval is between looks whether the groups agree on which vhosts there are. Whoever makes or deletes a vhost
// sees to both groups itself; this is for what was left half done.
const reconcileInterval = time.Second

// stepsLimit bounds what one look proposes.
const stepsLimit = 1000

// reconciler finishes the creation and deletion of vhosts that was interrupted.
type reconciler struct {
	groups *groups.Set
	log    *slog.Logger
	formed func() bool
}

// Run finishes, where this node leads the system group, what was begun with vhosts and not finished.
func (r *reconciler) Run(ctx context.Context) {
	tick := time.NewTicker(reconcileInterval)
	defer tick.Stop()
	var seen map[string]bool
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if r.formed() && !r.groups.IsStandby() && !r.groups.Fenced() && r.groups.Leads(groups.System) {
			seen = r.reconcileOnce(seen)
		}
	}
}

// reconcileOnce proposes what is left to do and was so at the last look too: somebody may be about it just now. It answers
// what this look has seen. The data groups are read first: what the system group knows is then no older.
func (r *reconciler) reconcileOnce(before map[string]bool) (seen map[string]bool) {
	if !r.groups.Registered(groups.System) {
		return nil
	}
	held := heldVhosts(r.groups)
	var known []core.RegisteredVhost
	r.groups.View(groups.System, func(m *core.Machine) { known = m.RegisteredVhosts() })
	plan := vhosts.Plan(groups.System, known, held)
	commands := map[uint64][]byte{}
	seen = make(map[string]bool, len(plan))
	for _, step := range plan[:min(len(plan), stepsLimit)] {
		b := entry.Append(nil, step.Command)
		if seen[string(b)] = true; before[string(b)] {
			commands[step.Group] = append(commands[step.Group], b...)
		}
	}
	for group, b := range commands {
		r.log.Info("vhosts are made or deleted where that was begun and not finished", "group", group)
		if err := r.groups.Propose(group, b); err != nil {
			r.log.Debug("proposal refused", "group", group, "error", err)
		}
	}
	return seen
}

// held is what those data groups hold whose state this node knows.
func heldVhosts(set *groups.Set) map[uint64][]core.HeldVhost {
	all := map[uint64][]core.HeldVhost{}
	for _, id := range set.Data() {
		if set.Registered(id) {
			set.View(id, func(m *core.Machine) { all[id] = m.HeldVhosts() })
		}
	}
	return all
}

// holds says whether a registered vhost's group has it, on this node.
func holdsVhost(set *groups.Set, v core.RegisteredVhost) (has bool) {
	set.View(v.Group, func(m *core.Machine) { has = vhosts.Holds(m, v) })
	return has
}
