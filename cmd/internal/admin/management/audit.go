package management

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
)

// auditor writes the lines of one request under that request's principal, which Cluster.For sets.
// It offers no way to write a line without waiting for the disk.
type auditor struct {
	log    *audit.Log
	caller audit.Caller
}

// Keep passes an event to audit.Log.Keep under the request's principal.
func (a auditor) Keep(e audit.Event) { a.log.Keep(a.caller.Did(e)) }

// Record implements admin.Cluster.
func (c *Cluster) Record(ctx context.Context, e audit.Event) {
	c.scoped(ctx).audit.Keep(e)
}

// AwaitRecords implements admin.Cluster.
func (c *Cluster) AwaitRecords(ctx context.Context) error { return c.o.Trail.Await(ctx) }

// Audit returns the replicated changes, and the other lines of all nodes that respond, newest first.
func (c *Cluster) Audit(ctx context.Context, ask api.AuditAsk) []api.AuditLine {
	type key struct {
		at                       int64
		event, user, vhost, text string
	}
	keyOf := func(x *api.AuditLine) key { return key{x.Time.UnixNano(), x.Event, x.User, x.Vhost, x.Text} }
	rows, replicated := []api.AuditLine{}, map[key]bool{}
	for _, r := range c.o.Trail.Last(ask.Count, ask.Since, ask.Before) {
		row := auditLine(&r.Event)
		row.Node, row.Site = r.Node, r.Site
		rows = append(rows, row)
		replicated[keyOf(&row)] = true
	}
	for id, lines := range groups.CallRunning(ctx, c.groups, auditMethod, auditRequest{Audit: &ask}) {
		for _, row := range lines {
			row.Node, row.Site = api.NodeName(id), c.o.Settings.Now().SiteName
			if !replicated[keyOf(&row)] && !row.Time.Before(ask.Since) {
				rows = append(rows, row)
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b api.AuditLine) int { return b.Time.Compare(a.Time) })
	return rows[:min(len(rows), ask.Count)]
}

func (c *Cluster) ownAudit(ask *api.AuditAsk) []api.AuditLine {
	rows := []api.AuditLine{}
	if ask == nil {
		return rows
	}
	events, err := c.audit.log.Last(ask.Count, ask.Before, func(e *audit.Event) bool { return !ask.Changes || e.IsChange() })
	if err != nil {
		c.log.Error("read the audit log", "error", err)
	}
	for _, e := range events {
		rows = append(rows, auditLine(&e))
	}
	return rows
}

func auditLine(e *audit.Event) api.AuditLine {
	return api.AuditLine{
		Time: e.Time, Event: e.Event, User: e.User, By: e.By, Peer: e.Peer, Vhost: e.Vhost, Text: e.Text,
		Principal: e.Principal, UserPrincipal: e.UserPrincipal,
		Outcome: e.Outcome, Count: e.Count, To: e.To, Messages: e.Messages,
	}
}
