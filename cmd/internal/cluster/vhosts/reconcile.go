package vhosts

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// reconcileInterval is the interval between checks that the groups agree on the vhosts. A request
// that creates or deletes a vhost updates both groups itself; this repairs interrupted ones.
const reconcileInterval = time.Second

// stepsLimit limits the commands that one check of the vhosts proposes to finish interrupted
// creations and deletions.
const stepsLimit = 1000

// reconciler finishes the creation and deletion of vhosts that was interrupted.
type reconciler struct {
	groups *groups.Set
	log    *slog.Logger
	formed func() bool
	seen   map[string]bool // the commands that were missing at the previous check
	seenAt time.Time
	agreed inputs // of the last plan that was empty
}

// inputs identifies all that a plan depends on.
type inputs struct {
	system uint64 // the fingerprint of the system group
	held   map[uint64][]core.HeldVhost
}

func (a inputs) equal(b inputs) bool {
	return a.system == b.system && maps.EqualFunc(a.held, b.held, slices.Equal)
}

// Task returns the task that finishes interrupted creations and deletions of vhosts. formed reports
// whether the cluster has its id, its first vhost and its first user.
func Task(set *groups.Set, log *slog.Logger, formed func() bool) task.Task {
	r := &reconciler{groups: set, log: log, formed: formed}
	return task.Task{Name: "interrupted changes of vhosts", Interval: reconcileInterval, On: set.Changes(), Step: r.step}
}

// step proposes the commands that finish creating or deleting vhosts, if they were also missing at
// the previous check, since a request may be working on newer ones. Only the system group's leader
// does so. The data groups are read first, so that the system group's state is not older.
func (r *reconciler) step(ctx context.Context) error {
	if len(r.seen) > 0 { // the previous check may have been a moment ago
		task.Sleep(ctx, time.Until(r.seenAt.Add(reconcileInterval)))
	}
	r.seenAt = time.Now()
	before := r.seen
	r.seen = nil
	if !r.formed() || r.groups.IsStandby() || r.groups.Fenced() || !r.groups.Leads(groups.System) || !r.groups.Registered(groups.System) {
		return nil
	}
	held := HeldByGroup(r.groups)
	plan := r.plan(held)
	commands := map[uint64][]byte{}
	r.seen = make(map[string]bool, len(plan))
	for _, step := range plan[:min(len(plan), stepsLimit)] {
		b := entry.Append(nil, step.Command)
		r.seen[string(b)] = true
		if before[string(b)] {
			commands[step.Group] = append(commands[step.Group], b...)
		}
	}
	for group, b := range commands {
		r.log.Info("finishing an interrupted creation or deletion of vhosts", "group", group)
		if err := r.groups.Propose(group, b); err != nil {
			r.log.Debug("proposal refused", "group", group, "error", err)
		}
	}
	return task.AgainIf(len(plan) > 0 || len(held) < len(r.groups.Data()))
}

// plan returns the missing commands. Any message causes a check, so it plans again only if the inputs have changed.
func (r *reconciler) plan(held map[uint64][]core.HeldVhost) []Step {
	now := inputs{held: held}
	var known []core.RegisteredVhost
	r.groups.View(groups.System, func(m *core.View) {
		if now.system = m.Fingerprint(); !now.equal(r.agreed) {
			known = m.RegisteredVhosts()
		}
	})
	if now.equal(r.agreed) {
		return nil
	}
	plan := Plan(groups.System, known, held)
	if len(plan) == 0 {
		r.agreed = now
	}
	return plan
}

// HeldByGroup returns the vhosts of the data groups that are up to date: this node is registered in
// them, or they have a leader elsewhere.
func HeldByGroup(set *groups.Set) map[uint64][]core.HeldVhost {
	ids := slices.DeleteFunc(slices.Clone(set.Data()), func(id uint64) bool {
		_, local := set.Local(id)
		return (local && !set.Registered(id)) || set.LeaderlessElsewhere(id)
	})
	ctx, cancel := context.WithTimeout(context.Background(), reconcileInterval)
	defer cancel()
	held, _ := groups.HeldVhosts.AskEach(ctx, set, ids, struct{}{})
	return held
}

// IsHeld reports whether a registered vhost exists in its group.
func IsHeld(set *groups.Set, v core.RegisteredVhost) bool {
	ctx, cancel := context.WithTimeout(context.Background(), reconcileInterval)
	defer cancel()
	held, _ := groups.HeldVhosts.Ask(ctx, set, v.Group, struct{}{})
	return slices.Contains(held, Held(v))
}
