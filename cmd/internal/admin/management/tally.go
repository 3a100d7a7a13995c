package management

import (
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
)

// tally accumulates the increases of the state machines' counters, so that no metric decreases
// while the process runs; Prometheus would treat a decrease as a restart. The machines' own
// counters vanish with a deleted vhost and restart after a snapshot, and this node reports some
// only while it leads. Increases between the last reading and a vhost's deletion are lost.
type tally struct {
	sync.Mutex
	seen     map[source]counted // the message counters at the last reading
	sum      telemetry.Messages
	groups   map[uint64]core.SessionCounts // each group's session counters at the last reading
	sessions telemetry.Sessions
}

// source identifies the counters of one node's clients in one vhost of one group.
type source struct {
	group uint64
	vhost string
	node  uint64
}

type counted struct {
	counters     core.Counters
	deadLettered core.Buried
}

// vhost adds the increases of a vhost's counters since the last reading, for the nodes that the
// predicate reports selects. It adds dead letters only if this node leads the group.
func (t *tally) vhost(
	seen map[source]counted, at source, leads bool, reports func(node uint64) bool, counters []core.Counters, deadLettered core.Buried,
) {
	if leads {
		t.sum.Buried.Add(deadLettered.Since(t.seen[at].deadLettered))
	}
	seen[at] = counted{deadLettered: deadLettered}
	for _, x := range counters {
		key := source{at.group, at.vhost, x.Node}
		if reports(x.Node) {
			risen := x.Since(t.seen[key].counters)
			t.sum.Counters.Add(&risen)
		}
		seen[key] = counted{x, seen[key].deadLettered}
	}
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
