package standby

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/internal/task"
)

// backlogInterval is the shortest time between two reports of the standbys that are catching up.
const backlogInterval = 200 * time.Millisecond

// catchingUpMethod names the standbys that are catching up. The node that sends a backlog is often not the leader that
// decides whether confirms keep waiting. Its timeout is short, so that a dead node does not delay the next report.
var catchingUpMethod = peer.Method[catchingUp, peer.None]{Name: "catching_up", Timeout: backlogInterval}

type catchingUp struct {
	Readers []string `json:"readers"`
}

// backlogs has the standbys that have made progress with a backlog since the last report.
type backlogs struct {
	changes task.Changes
	mu      sync.Mutex
	readers map[string]bool
}

// CatchingUp records that a standby has received or stored more of a backlog.
func (x linkNotes) CatchingUp(reader string) {
	b := &x.s.backlogs
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.readers == nil {
		b.readers = map[string]bool{}
	}
	b.readers[reader] = true
	b.changes.Notify()
}

func (b *backlogs) take() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer clear(b.readers)
	return slices.Sorted(maps.Keys(b.readers))
}

// backlogTask returns the task that reports to all nodes, including this one.
func (s *Site) backlogTask() task.Task {
	step := func(ctx context.Context) error {
		if readers := s.backlogs.take(); len(readers) > 0 {
			catchingUpMethod.CallAll(ctx, s.groups.Peers(), s.groups.Members(), catchingUp{readers}) // the next report replaces a lost one
		}
		return nil
	}
	return task.Task{Name: "standbys' backlogs", Interval: backlogInterval, On: &s.backlogs.changes, Step: step}
}

func (s *Site) noteCatchingUp(q catchingUp) peer.None {
	for _, reader := range q.Readers {
		s.gate.CatchingUp(reader)
	}
	return peer.None{}
}
