package management

import (
	"sync"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core"
)

// tally adds up what the machines count, so that no total falls while this process lives: whoever
// reads a total takes a fall for a restart, and all that is left for new. The machines' own counts
// go with a deleted vhost, begin anew with a state that was installed, and are this node's to tell
// only while it leads. What a vhost has counted since the last look when it is deleted is not told.
type tally struct {
	sync.Mutex
	seen     map[source]counted // at the last look
	sum      telemetry.Messages
	groups   map[uint64]core.SessionCounts // at the last look
	sessions telemetry.Sessions
}

// source is who counts: a vhost, by group and id, for a node's clients.
type source struct {
	group uint64
	vhost string
	node  uint64
}

type counted struct {
	counters     core.Counters
	deadLettered core.Buried
}

// vhost takes the increases of a vhost's counters since the last look. This node reports those of
// the nodes that reports accepts, and as the leader the dead letters.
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

// group takes what a group has counted of sessions since the last look.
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
