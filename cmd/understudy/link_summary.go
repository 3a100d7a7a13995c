package main

import (
	"cmp"
	"errors"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// replicationSummary prints the short tables of standby status, with units and the manual's terms.
func replicationSummary(c *client, l *api.Link) error {
	var groups [][]any
	if l.Role == api.RoleStandby {
		groups = rowsOf(l.Groups, func(g api.LinkGroup) []any {
			reason := cmp.Or(g.Error, new(""))
			return []any{g.Group, replicationState(g.State), secondsCell(&g.LagSeconds), secondsCell(g.CompleteAge), *reason}
		})
	}
	primaries := rowsOf(l.Sources, func(s api.LinkSource) []any { return []any{s.Address, agoCell(s.ContactAge), s.Fenced, s.Error} })
	readers := rowsOf(l.Readers, func(r api.LinkReader) []any {
		behind := 0
		for _, p := range r.Positions {
			behind += int(p.Behind)
		}
		return []any{r.Name, agoCell(&r.Idle), console.Counted(behind, "log entry")}
	})
	retained := rowsOf(l.Holds, func(h api.LinkHold) []any {
		left := "unknown"
		if h.Left >= 0 {
			left = console.Bytes(h.Left)
		}
		return []any{h.Name, h.State, console.Bytes(h.Held), left, h.Reason}
	})
	return errors.Join(
		section(c, []string{"GROUP", "STATE", "LAG", "RECOVERY POINT AGE", "REASON"}, groups),
		section(c, []string{"PRIMARY NODE", "LAST CONTACT", "FENCED", "ERROR"}, primaries),
		section(c, []string{"STANDBY OR BACKUP", "LAST CONTACT", "BEHIND"}, readers),
		section(c, []string{"LOG RETAINED FOR", "STATE", "SIZE", "SPACE LEFT", "REASON"}, retained))
}

// lossSummary prints the short table of standby plan.
func lossSummary(c *client, p *api.LinkPlan) error {
	return section(c, []string{"GROUP", "STATE", "KNOWN MISSING", "POSSIBLE LOSS"}, rowsOf(p.Groups, func(g api.LinkLoss) []any {
		return []any{g.Group, replicationState(g.State), console.Counted(int(g.LagEntries), "log entry"), secondsCell(g.Seconds)}
	}))
}

// replicationState returns the manual's term for the state of a Raft group's replication.
func replicationState(state string) string {
	return cmp.Or(map[string]string{"following": api.ReplicationOK, "seeding": "copying a snapshot"}[state], state)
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
