package management

import (
	"cmp"
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// tally accumulates the increases of the state machines' counters, so that no metric decreases
// while the process runs; Prometheus would treat a decrease as a restart. The machines' own
// counters vanish with a deleted vhost and restart after a snapshot, and this node reports some
// only while it leads. Increases between the last reading and a vhost's deletion are lost.
type tally struct {
	sync.Mutex
	seen        map[source]counted // the message counters at the last reading
	sum         telemetry.Messages
	groups      map[uint64]core.SessionCounts // each group's session counters at the last reading
	sessions    telemetry.Sessions
	connections map[string]telemetry.Connection // the open connections at the last reading, by name
	bytes       telemetry.Connection            // the sum over all connections
	clusterName string                          // at the last reading; "" if it is not set
}

// source identifies the counters of one node's clients of one protocol in one vhost of one group.
type source struct {
	group    uint64
	vhost    string
	node     uint64
	protocol entry.Protocol
}

type counted struct {
	traffic *core.Traffic
	letters *core.DeadLetters // only for node 0
}

// vhost adds the increases of a vhost's counters since the last reading, for the nodes that the
// predicate reports selects. It adds dead letters only if this node leads the group.
func (t *tally) vhost(
	seen map[source]counted, at source, leads bool, reports func(node uint64) bool, traffic []core.Traffic, letters core.DeadLetters,
) {
	if letters != (core.DeadLetters{}) {
		if leads {
			t.sum.AddDeadLetters(&letters, cmp.Or(t.seen[at].letters, &core.DeadLetters{}))
		}
		seen[at] = counted{letters: new(letters)}
	}
	for i := range traffic {
		now := &traffic[i]
		key := source{at.group, at.vhost, now.Node, now.Protocol}
		if earlier := t.seen[key].traffic; reports(now.Node) && (earlier == nil || *earlier != *now) {
			t.sum.AddTraffic(now, cmp.Or(earlier, &core.Traffic{}))
		}
		seen[key] = counted{now, seen[key].letters}
	}
}

// addConnections adds the bytes that the open connections have carried since the last reading.
func (t *tally) addConnections(open []telemetry.Connection) {
	seen := make(map[string]telemetry.Connection, len(open))
	for _, now := range open {
		t.bytes.Received += core.Risen(now.Received, t.connections[now.Name].Received)
		t.bytes.Sent += core.Risen(now.Sent, t.connections[now.Name].Sent)
		seen[now.Name] = now
	}
	t.connections = seen
}

// group adds the increases of a group's session counters since the last reading.
func (t *tally) group(id uint64, now core.SessionCounts) {
	if t.groups == nil {
		t.groups = map[uint64]core.SessionCounts{}
	}
	before := t.groups[id]
	t.groups[id] = now
	t.sessions.Resumed += core.Risen(now.Resumed, before.Resumed)
	t.sessions.TakenOver += core.Risen(now.TakenOver, before.TakenOver)
	t.sessions.Expired += core.Risen(now.Expired, before.Expired)
	t.sessions.Redelivered += core.Risen(now.Redelivered, before.Redelivered)
	t.sessions.Duplicates += core.Risen(now.Duplicates, before.Duplicates)
}
