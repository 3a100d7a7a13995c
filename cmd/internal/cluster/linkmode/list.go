package linkmode

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/text/namefilter"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

const listTimeout = 2 * time.Second

// strength orders the values of api.VhostMode.InForce. A fragmented vhost has that of its weakest fragment.
var strength = []string{core.ConfirmAsync.String(), api.Unknown, core.ConfirmBounded.String(), core.ConfirmSync.String()}

var vhostModes = groups.NewQuery("link.vhost-modes", func(m *core.View, names []string) map[string]api.VhostMode {
	l := m.Link()
	guarded := l.Guard.On() || (l.Role == core.RoleStandby && l.SourceGuard.On())
	list := m.Confirms()
	if guarded {
		list = m.GuardedConfirms()
	}
	confirms := map[string]core.Confirm{}
	for _, c := range list {
		confirms[c.Vhost] = c
	}
	rows := map[string]api.VhostMode{}
	for _, name := range names {
		row := describe(confirms[name], &l)
		row.Policy, _ = m.ModePolicy(name)
		rows[name] = row
	}
	return rows
})

func describe(c core.Confirm, l *core.Link) api.VhostMode {
	row := api.VhostMode{Mode: c.Mode.String(), InForce: core.ConfirmAsync.String()}
	switch {
	case c.Blocks():
		row.OnLoss = api.OnLossBlock
	case c.Mode != core.ConfirmAsync && c.Degrade > 0:
		row.OnLoss = fmt.Sprintf("degrade(%v)", time.Duration(c.Degrade)*time.Millisecond)
	}
	switch {
	case c.Mode == core.ConfirmAsync:
	case l.Role == core.RoleStandby: // the primary can stop waiting without this standby's knowledge
		row.InForce = api.Unknown
	case l.Confirms == entry.GateUp, l.Confirms == entry.GateDegraded && c.Degrade < 0:
		row.InForce = row.Mode
		row.Standby = l.ConfirmsFor
	}
	return row
}

// List returns the replication mode of every vhost, in the order of their names.
func List(ctx context.Context, set *groups.Set) []api.VhostMode {
	var vhosts []core.RegisteredVhost
	set.View(groups.System, func(m *core.View) { vhosts = m.RegisteredVhosts() })
	vhosts = slices.DeleteFunc(vhosts, func(v core.RegisteredVhost) bool { return v.Deleted })
	names := make([]string, len(vhosts))
	for i, v := range vhosts {
		names[i] = v.Name
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answers, _ := vhostModes.AskEach(ctx, set, set.Data(), names) // the vhosts of the other groups stay unknown
	rows := make([]api.VhostMode, len(vhosts))
	for i, v := range vhosts {
		var fragments []api.VhostMode
		for _, id := range v.Groups() {
			fragments = append(fragments, cmp.Or(answers[id][v.Name], api.VhostMode{Mode: api.Unknown, InForce: api.Unknown}))
		}
		rows[i] = slices.MinFunc(fragments, func(a, b api.VhostMode) int {
			return slices.Index(strength, a.InForce) - slices.Index(strength, b.InForce)
		})
		rows[i].Vhost = v.Name
		rows[i].Fragmented = v.Fragments != ""
	}
	slices.SortFunc(rows, func(a, b api.VhostMode) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return rows
}

// Overlooked returns the asynchronous vhosts that the policy of the vhost "/" seems to cover, because its pattern matches
// their names. Only a node with a replica of "/" finds any. asked reports whether the result depends on other groups.
func Overlooked(ctx context.Context, set *groups.Set) (names []string, asked bool) {
	var filter *namefilter.Filter
	for _, id := range set.Data() {
		set.TryView(id, func(m *core.View) {
			policy, pattern := m.ModePolicy("/")
			if policy != "" && m.ReplicationMode() == "" && slices.ContainsFunc(m.Confirms(), isDefaultVhost) {
				filter, _ = namefilter.New(pattern) // the policy has compiled it too
			}
		})
	}
	if filter == nil {
		return nil, false
	}
	for _, row := range List(ctx, set) {
		if row.Mode == core.ConfirmAsync.String() && row.Policy == "" && filter.Matches(row.Vhost) {
			names = append(names, row.Vhost)
		}
	}
	return names, true
}

func isDefaultVhost(c core.Confirm) bool { return c.Vhost == "/" }

// Weak returns a vhost whose mode lets the primary confirm a message that the standby lacks, or "".
func Weak(modes []api.VhostMode) string {
	for _, m := range modes {
		if m.Mode != core.ConfirmSync.String() || m.OnLoss != api.OnLossBlock {
			return m.Vhost
		}
	}
	return ""
}
