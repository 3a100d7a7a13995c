package main

import (
	"cmp"
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// following is the state of a group that replicates. The short tables list such a group only if something is wrong with it.
const following = "following"

// replicationSummary prints the short tables of standby status, with units and the manual's terms.
func replicationSummary(c *client, l *api.Link) error {
	var groups [][]any
	if l.Role == api.RoleStandby {
		well := func(g api.LinkGroup) bool { return g.State == following && g.Error == nil && g.CompleteAge != nil }
		groups = rowsOf(slices.DeleteFunc(l.Groups, well), func(g api.LinkGroup) []any {
			reason := cmp.Or(g.Error, new(""))
			return []any{g.Group, plain(g.State), secondsCell(&g.LagSeconds), secondsCell(g.CompleteAge), *reason}
		})
	}
	primaries := rowsOf(l.Sources, func(s api.LinkSource) []any { return []any{s.Address, agoCell(s.ContactAge), s.Fenced, s.Error} })
	readers := rowsOf(l.Readers, func(r api.LinkReader) []any {
		behind := 0
		for _, p := range r.Positions {
			behind += int(p.Behind)
		}
		return []any{c.site(r.Name), agoCell(&r.Idle), console.Counted(behind, "log entry")}
	})
	retained := rowsOf(l.Holds, func(h api.LinkHold) []any {
		left := "unknown"
		if h.Left >= 0 {
			left = console.Bytes(h.Left)
		}
		return []any{c.site(h.Name), h.State, console.Bytes(h.Held), left, h.Reason}
	})
	return errors.Join(
		section(c, []string{"GROUP", "STATE", "LAG", "RECOVERY POINT AGE", "REASON"}, groups),
		section(c, []string{"PRIMARY NODE", "LAST CONTACT", "REFUSES CLIENTS", "ERROR"}, primaries),
		section(c, []string{"STANDBY OR BACKUP", "LAST CONTACT", "BEHIND"}, readers),
		section(c, []string{"LOG RETAINED FOR", "STATE", "SIZE", "SPACE LEFT", "REASON"}, retained))
}

// lossSummary prints the short table of standby plan.
func lossSummary(c *client, p *api.LinkPlan) error {
	groups := slices.DeleteFunc(p.Groups, func(g api.LinkLoss) bool { return g.State == following && g.Seconds != nil })
	return section(c, []string{"GROUP", "STATE", "KNOWN MISSING", "POSSIBLE LOSS"}, rowsOf(groups, func(g api.LinkLoss) []any {
		return []any{g.Group, plain(g.State), console.Counted(int(g.LagEntries), "log entry"), secondsCell(g.Seconds)}
	}))
}

// plain returns the operator's words for a role or a state of replication.
func plain(state string) string {
	words := map[string]string{following: api.ReplicationOK, "seeding": "copying the data", api.RoleFenced: "former primary"}
	return cmp.Or(words[state], state)
}

func secondsCell(s *float64) string {
	if s == nil {
		return "unknown"
	}
	return seconds(s) + " s"
}

func agoCell(s *float64) string {
	if s == nil {
		return "never"
	}
	return secondsCell(s) + " ago"
}
