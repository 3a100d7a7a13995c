package management

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/internal/panics"
)

// reports holds the last answer of each other member.
type reports struct {
	mu sync.Mutex
	of map[uint64]*contact
}

type contact struct {
	report *health.Report
	at     time.Time // of the report, or else of the first question
	failed bool
	asking chan struct{} // closed when the open question ends; nil if there is none
}

// fill adds the contact with a member to its facts.
func (r *reports) fill(m *health.Member) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x := r.of[m.ID]; x != nil {
		m.Report = x.report
		m.Failed = x.failed
		m.Silence = time.Since(x.at)
	}
}

// askMembers asks each member that has no open question, and waits briefly for the answers.
func (c *Cluster) askMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	for _, answered := range c.openQuestions() {
		select {
		case <-answered:
		case <-ctx.Done():
		}
	}
}

func (c *Cluster) openQuestions() (open []chan struct{}) {
	members, r := c.groups.Members(), &c.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.of, func(id uint64, _ *contact) bool { return !slices.Contains(members, id) })
	for _, id := range members {
		if id == c.cfg.NodeID {
			continue
		}
		if r.of[id] == nil {
			r.of[id] = &contact{at: time.Now()}
		}
		x := r.of[id]
		if x.asking == nil {
			x.asking = make(chan struct{})
			go c.updateContact(id, x)
		}
		open = append(open, x.asking)
	}
	return open
}

func (c *Cluster) updateContact(id uint64, x *contact) {
	var report *health.Report
	err := panics.Try(c.log, panics.Task, func() (err error) {
		if report, err = c.askReport(id); err == nil {
			c.o.Link.AdoptFences(report.Fenced)
		}
		return err
	})
	c.reports.mu.Lock()
	defer c.reports.mu.Unlock()
	if x.failed = err != nil; err == nil {
		x.at = time.Now()
		x.report = report.OnClock(x.at)
	}
	close(x.asking)
	x.asking = nil
}

// askReport returns a member's report. For an older release it makes one from two other answers.
func (c *Cluster) askReport(id uint64) (*health.Report, error) {
	ctx := context.Background() // a call also ends when the node stops
	report, err := healthMethod.Call(ctx, c.groups.Peers(), id, peer.None{})
	if !errors.Is(err, peer.ErrUnknownMethod) {
		return report, err
	}
	row, err := nodeMethod.Call(ctx, c.groups.Peers(), id, peer.None{})
	if err != nil {
		return nil, err
	}
	findings, err := problemsMethod.Call(ctx, c.groups.Peers(), id, peer.None{})
	if err != nil && !errors.Is(err, peer.ErrUnknownMethod) {
		return nil, err
	}
	return &health.Report{
		At:       time.Now().Add(c.groups.Node().Clocks()[id].Ahead).UnixMilli(),
		Version:  row.Version(),
		NotReady: row.NotReady,
		Findings: findings,
	}, nil
}
