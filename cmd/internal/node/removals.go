package node

import (
	"context"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// removed records a client's deletion or purge of a queue in the audit log, without waiting for the disk.
func (n *Node) removed(x session.Removal) {
	if api.IsAdminSession(x.Connection) { // its request is recorded
		return
	}
	peer, _, _ := strings.Cut(x.Connection, " -> ")
	e := audit.Event{
		Event: "queue_deleted", By: x.User, Principal: x.Principal, Peer: peer, Vhost: x.Vhost, Text: x.Queue, Count: x.Messages,
	}
	if x.Command == entry.KindQueuePurge {
		e.Event = "queue_purged"
	}
	if x.Unconfirmed {
		e.Outcome = audit.Started
	}
	n.audit.Note(e)
}

// awaitRecords returns once the cluster, and a vhost's synchronous standby, have this node's audit records.
func (n *Node) awaitRecords(ctx context.Context, group uint64, vhost string) error {
	if err := n.trail.Await(ctx); err != nil {
		return err
	}
	if err := n.groups.ReadOnly(); err != nil { // a switchover has overtaken the records
		return err
	}
	return n.gate.Await(ctx, group, vhost)
}

// countReady returns the number of a queue's ready messages.
func (n *Node) countReady(ctx context.Context, group uint64, vhost, queue string) (int, error) {
	q, err := groups.Queue.Ask(ctx, n.groups, group, groups.Object{Vhost: vhost, Name: queue})
	return q.Value.Ready, err
}
