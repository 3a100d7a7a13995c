package management

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Contacts tracks which members are reachable, and keeps the last health report of each.
type Contacts struct {
	groups *groups.Set
	link   Link
	log    *slog.Logger

	mu sync.Mutex
	of map[uint64]*contact
}

type contact struct {
	report *health.Report
	at     time.Time // when the report arrived, or else when it was first requested
	failed bool
	asking chan struct{} // closed when the pending request ends; nil if there is none
}

// fill sets a member's last report, the age of that report, and whether the last request failed.
func (c *Contacts) fill(m *health.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.of[m.ID]; x != nil {
		m.Report = x.report
		m.Failed = x.failed
		m.Silence = time.Since(x.at)
	}
}

// askMembers requests a health report from each member that has no request pending, and waits up to
// reportWait for the responses.
func (c *Contacts) askMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	for _, answered := range c.openQuestions() {
		select {
		case <-answered:
		case <-ctx.Done():
		}
	}
}

func (c *Contacts) openQuestions() (open []chan struct{}) {
	members := c.groups.Members()
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.of, func(id uint64, _ *contact) bool { return !slices.Contains(members, id) })
	for _, id := range members {
		if id == c.groups.Self() {
			continue
		}
		if c.of[id] == nil {
			c.of[id] = &contact{at: time.Now()}
		}
		x := c.of[id]
		if x.asking == nil {
			x.asking = make(chan struct{})
			go c.updateContact(id, x)
		}
		open = append(open, x.asking)
	}
	return open
}

func (c *Contacts) updateContact(id uint64, x *contact) {
	var report *health.Report
	err := panics.Try(c.log, panics.Task, func() (err error) {
		ctx := context.Background() // a call also ends when the node stops
		if report, err = healthMethod.Call(ctx, c.groups.Peers(), id, peer.None{}); err == nil {
			c.link.AdoptFences(report.Fenced)
		}
		return err
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.failed = err != nil; err == nil {
		x.at = time.Now()
		x.report = report.OnClock(x.at)
	}
	close(x.asking)
	x.asking = nil
}

// Down returns how long a member has not answered this node, or 0. A member that was excluded for a
// fault of its data answers, but never counts as reachable.
func (c *Contacts) Down(id uint64) time.Duration {
	c.mu.Lock()
	x, down := c.of[id], time.Duration(0)
	if x != nil && x.failed {
		down = max(time.Since(x.at), 1)
	}
	c.mu.Unlock()
	for _, f := range c.groups.Node().Faults() {
		if f.Node == id {
			down = max(down, 1)
		}
	}
	return down
}
