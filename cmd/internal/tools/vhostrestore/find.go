package vhostrestore

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/budget"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// found is a vhost in a replayed backup.
type found struct {
	set        *groups.Set
	registered core.RegisteredVhost
	salvage    *core.Salvage
	chosen     vhostCopy
	bridges    []bridge.Bridge
	budget     budget.Limits
	grants     []api.VhostGrant
}

// find reads a vhost out of the groups of a replayed backup.
func find(set *groups.Set, o Options) (*found, error) {
	f := &found{set: set, salvage: &core.Salvage{Expire: o.Expire, Now: time.Now().UnixMilli()}}
	if o.As != "" { // or the vhost would lose its replication mode with its name
		f.salvage.OwnPattern = "^" + regexp.QuoteMeta(o.As) + "$"
	}
	exists := false
	set.View(groups.System, func(m *core.View) {
		f.registered, exists = m.RegisteredVhost(o.Vhost)
		f.grants = grantsOf(m, o.Vhost)
	})
	if !exists {
		return nil, fmt.Errorf("the backup has no vhost '%s' at that time: check the name, or choose a time before its deletion with --at", o.Vhost)
	}
	chosen, ok := choose(f.copies())
	if !ok {
		return nil, fmt.Errorf("the backup has no complete copy of vhost '%s' at that time, "+
			"because it was being created, moved or restored: choose another time with --at", o.Vhost)
	}
	f.chosen = chosen
	for i, group := range chosen.groups {
		set.View(group, func(m *core.View) {
			m.Salvage(entry.CopyKey{ID: f.registered.ID, Copy: chosen.number}, f.salvage)
			if i == 0 {
				f.bridges = bridgesOf(m, o.Vhost)
				f.budget = budget.LimitsOf(m, o.Vhost)
			}
		})
	}
	return f, nil
}

func bridgesOf(m *core.View, vhost string) (list []bridge.Bridge) {
	for _, p := range m.VhostParameters(vhost) {
		switch p.Component {
		case bridge.ComponentShovel, bridge.ComponentUpstream, bridge.ComponentUpstreamSet:
			list = append(list, bridge.Stored(m, p))
		}
	}
	return list
}

// vhostCopy is one copy of a vhost. A vhost has several while it moves.
type vhostCopy struct {
	number uint64
	groups []uint64 // the groups that must have a part of the copy, in the order of the fragments
	held   int      // the groups that have their complete part
	active bool     // a part has served clients, and is not retired
}

// copies returns the copies of the vhost in all groups, by number.
func (f *found) copies() (list []vhostCopy) {
	byNumber := map[uint64]vhostCopy{}
	for _, group := range f.set.Data() {
		var parts []core.CopyInfo
		f.set.View(group, func(m *core.View) { parts = m.Copies(f.registered.ID) })
		for _, part := range parts {
			if part.Phase == entry.CopyArriving || part.Phase == entry.CopyDiscarded {
				continue
			}
			x := byNumber[part.Copy]
			x.number = part.Copy
			whole := entry.FragmentsIn(group)
			x.groups = cmp.Or(part.Fragments, whole).Groups()
			x.held++
			x.active = x.active || part.Phase < entry.CopyRetired
			byNumber[part.Copy] = x
		}
	}
	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		list = append(list, byNumber[number])
	}
	return list
}

// choose returns the complete copy with the latest state. That is the newest copy that has served. If
// all are hidden, a move is switching between two equal ones.
func choose(copies []vhostCopy) (chosen vhostCopy, ok bool) {
	for _, x := range copies {
		if x.held == len(x.groups) && (x.active || !chosen.active) {
			chosen, ok = x, true
		}
	}
	newerServes := func(x vhostCopy) bool { return x.active && x.number > chosen.number }
	return chosen, ok && !slices.ContainsFunc(copies, newerServes)
}
