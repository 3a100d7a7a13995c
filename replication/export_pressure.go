package replication

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// pressureInterval is how often an open export checks the disk.
const pressureInterval = 500 * time.Millisecond

var errRevoked = errors.New("the node's disk is almost full, and needs the space of messages that only this snapshot has kept: " +
	"enlarge the disk, use a faster link, or reduce the traffic")

// contentBytes returns the approximate size of the message bodies that a state refers to.
func contentBytes(m Machine) int64 {
	_, bytes := m.Live(0, math.MaxUint64)
	return bytes + m.MovedBytes()
}

// revokeUnderPressure ends an export when the disk is low, and the export may keep a log file's
// worth of space from being freed. An export of a full disk on which nothing changes is left to
// finish. written and content are the log's and the state's sizes when s was taken.
func (g *Group) revokeUnderPressure(s *openSnapshot, written, content int64) {
	defer panics.Recover(g.logger, panics.Link, nil)
	for task.Sleep(s.ctx, pressureInterval) {
		disk := g.env.opts.Disk.Read()
		if !disk.Low() {
			continue
		}
		pinned := g.env.written() - written + g.shrunkFrom(s.ctx, content) + s.Retained()
		if pinned >= disk.Unit() {
			g.logger.Warn("a snapshot for a standby or backup is given up", "reason", errRevoked)
			s.cancel(errRevoked)
		}
	}
}

// shrunkFrom returns by how much contentBytes has fallen below an earlier value. It returns 0 if
// the apply goroutine does not answer, because that may be waiting for the disk.
func (g *Group) shrunkFrom(ctx context.Context, earlier int64) int64 {
	now := make(chan int64, 1)
	g.apply.put(work{task: func(m Machine) {
		if m != nil {
			now <- contentBytes(m)
		}
	}})
	select {
	case bytes := <-now:
		return max(earlier-bytes, 0)
	case <-time.After(pressureInterval):
	case <-ctx.Done():
	}
	return 0
}
