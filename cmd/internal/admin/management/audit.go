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
	log       *audit.Log
	principal string
}

// Keep passes an event to audit.Log.Keep under the request's principal.
func (a auditor) Keep(e audit.Event) {
	e.Principal = a.principal
	a.log.Keep(e)
}

// Record implements admin.Cluster.
func (c *Cluster) Record(ctx context.Context, e audit.Event) {
	c.scoped(ctx).audit.Keep(e)
}

// Audit returns lines from the audit logs of all nodes that respond, newest first.
func (c *Cluster) Audit(ctx context.Context, ask api.AuditAsk) []api.AuditLine {
	rows := []api.AuditLine{}
	for id, lines := range groups.CallRunning(ctx, c.groups, auditMethod, auditRequest{Audit: &ask}) {
		for i := range lines {
			lines[i].Node = api.NodeName(id)
		}
		rows = append(rows, lines...)
	}
	slices.SortStableFunc(rows, func(a, b api.AuditLine) int { return b.Time.Compare(a.Time) })
	return rows[:min(len(rows), ask.Count)]
}

func (c *Cluster) ownAudit(ask *api.AuditAsk) []api.AuditLine {
	rows := []api.AuditLine{}
	if ask == nil {
		return rows
	}
	events, err := c.audit.log.Last(ask.Count, func(e *audit.Event) bool {
		return (ask.Before.IsZero() || e.Time.Before(ask.Before)) && (!ask.Changes || e.IsChange())
	})
	if err != nil {
		c.log.Error("read the audit log", "error", err)
	}
	for _, e := range events {
		rows = append(rows, api.AuditLine{
			Time: e.Time, Event: e.Event, User: e.User, By: e.By, Peer: e.Peer, Vhost: e.Vhost, Text: e.Text,
			Principal: e.Principal, UserPrincipal: e.UserPrincipal,
			Outcome: e.Outcome, Count: e.Count, To: e.To, Messages: e.Messages,
		})
	}
	return rows
}
