package standby

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// PromotionFile holds the report of the cluster's promotion, as this node saw it.
const PromotionFile = "promotion.json"

// sessionsInterval is the maximum age of the session count in the promotion report. The count is
// cached because counting visits each session.
const sessionsInterval = 2 * time.Second

// lastGroupTimeout is how long the promotion report waits for the last group to be promoted. Clients are
// served only after that report.
const lastGroupTimeout = 5 * time.Second

// reports holds what the node knew about the primary at the promotion.
type reports struct {
	keeping sync.Mutex // held while the file is written
	mu      sync.Mutex
	last    api.Promotion
}

func (r *reports) get() api.Promotion {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

func (r *reports) set(p api.Promotion) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last = p
}

// fenced records that a node of the former primary has confirmed the fence.
func (r *reports) fenced(address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := maps.Clone(r.last.FencesDelivered)
	if m == nil {
		m = map[string]bool{}
	}
	m[address] = true
	r.last.FencesDelivered = m
}

// FenceTaken implements link.Cluster. The confirmation is saved, so that a restart does not bring
// back the suspicion of a split brain.
func (c standbyCluster) FenceTaken(address string) {
	c.s.reports.fenced(address)
	c.s.keepReport()
}

// watchReplayedPromotion makes a node serve that has no primary to replicate from any more, and whose
// last checkpoint is from before its promotion. Such a node starts as a standby.
func (s *Site) watchReplayedPromotion(ctx context.Context) {
	role := func() core.Role { return s.groups.Link(groups.System).Role }
	for s.groups.IsStandby() || role() == core.RoleStandby {
		if !task.Sleep(ctx, parkInterval) {
			return
		}
	}
	if role() == core.RolePromoted {
		s.o.Node.ServeAsPromoted(ctx)
	}
}

// watchPromotion waits for the promotion, writes the report, and makes the node serve.
func (s *Site) watchPromotion(ctx context.Context) {
	g := s.groups.System().Raft()
	live := map[uint64]int{}
	var counted time.Time
	for s.groups.Link(groups.System).Role != core.RolePromoted {
		if s.groups.IsStandby() && time.Since(counted) > sessionsInterval {
			maps.Copy(live, s.LiveSessions())
			counted = time.Now()
		}
		select {
		case <-g.Changed():
		case <-time.After(time.Second):
		case <-ctx.Done():
			return
		}
	}
	fresh := s.reports.get().At == 0 && !s.groups.Link(groups.System).Revived()
	whole := s.promotedWhole(ctx, lastGroupTimeout)
	if fresh {
		s.keepForFormer()
		s.report(live)
	}
	s.o.Node.ServeAsPromoted(ctx)
	if !whole && fresh && s.promotedWhole(ctx, 0) {
		s.keepForFormer()
		s.report(live)
	}
}

// promotedWhole waits until every group is promoted on this node, and reports whether that happened
// within timeout (0: no limit). Until then a group may still replay entries.
func (s *Site) promotedWhole(ctx context.Context, timeout time.Duration) bool {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	for _, g := range s.groups.AwaitListed() {
		// Await also fails for a group that is not open yet
		for s.groups.Await(ctx, g, func() bool { return Serving(s.groups, g) }) != nil {
			if !task.Sleep(ctx, parkInterval) {
				return false
			}
		}
	}
	return true
}

// LiveSessions counts, by data group, the sessions that are attached to a node of the primary.
// A group that does not answer is left out.
func (s *Site) LiveSessions() map[uint64]int {
	ctx, cancel := context.WithTimeout(context.Background(), queryTimeout)
	defer cancel()
	live, _ := attachedSessions.AskEach(ctx, s.groups, s.groups.Data(), struct{}{})
	return live
}

// report builds and saves the promotion report.
func (s *Site) report(live map[uint64]int) {
	first := s.groups.Link(groups.System)
	now := time.Now()
	p := api.Promotion{
		Kind: "forced", Cluster: s.o.Node.ClusterID(), Source: first.Source, Generation: first.Generation.Number, At: now.UnixMilli(),
		FencesDelivered: s.reports.get().FencesDelivered,
	}
	if first.SwitchState == core.SwitchAccepted {
		p.Kind = "planned"
		p.NothingCanMissing = true
	} else if s.failover.Automatic() {
		p.Kind, p.NothingCanMissing = "automatic", s.failover.Lossless()
	}
	s.groups.View(groups.System, func(m *core.View) {
		for _, v := range m.RegisteredVhosts() {
			if v.Fragments != "" && !v.Deleted && !p.NothingCanMissing {
				p.FragmentedVhosts = append(p.FragmentedVhosts, v.Name)
			}
		}
	})
	followers := s.follow.Followers()
	p.CompleteUntil = known(standbyPoint(followers, now))
	if p.NothingCanMissing {
		p.CompleteUntil = known(p.At)
	}
	for _, f := range followers {
		row := api.PromotionGroup{
			Group: f.Group, Position: linkPosition(f), Fingerprint: fmt.Sprintf("%016x", s.groups.Link(f.Group).Print),
			LagEntries: f.Lag.Entries, ContactAge: age(f.Lag.ContactAge), Sessions: live[f.Group],
		}
		p.SessionsLive += row.Sessions
		if f.Lag.ContactAge >= 0 {
			row.LastContact = new(p.At - int64(f.Lag.ContactAge*1000))
		}
		if !f.Lag.CaughtUp.IsZero() && !p.NothingCanMissing {
			row.MissingSince = new(moment(f.Lag.CaughtUp, now.Sub(f.Lag.CaughtUp), now))
		}
		p.Groups = append(p.Groups, row)
	}
	if p.Incomplete = s.health.Fitness().Incomplete; p.Incomplete != "" {
		p.NothingCanMissing = false
		p.CompleteUntil = nil
		for i := range p.Groups {
			p.Groups[i].MissingSince = nil
		}
	}
	s.reports.set(p)
	s.keepReport()
}

// moment converts a past time to Unix ms. It returns the earlier of the wall clock's reading then,
// and its reading now minus the monotonic time passed: the wall clock may have been set back, and
// the monotonic clock stops while the host is suspended.
func moment(read time.Time, passed time.Duration, now time.Time) int64 {
	return min(read.UnixMilli(), now.Add(-passed).UnixMilli())
}

// recallReport loads the saved promotion report.
func (s *Site) recallReport() {
	if b, err := s.dir.ReadFile(PromotionFile); err == nil {
		var p api.Promotion
		if json.Unmarshal(b, &p) == nil {
			s.reports.set(p)
		}
	}
}

// keepReport saves the promotion report in the data directory.
func (s *Site) keepReport() {
	s.reports.keeping.Lock()
	defer s.reports.keeping.Unlock()
	b, err := json.MarshalIndent(s.reports.get(), "", "  ")
	if err == nil {
		err = s.dir.Replace(PromotionFile, b)
	}
	if err != nil {
		s.log.Error("cannot save the promotion report", "error", err)
	}
}

// Promotion returns the promotion report, and false if the cluster was never promoted.
func (s *Site) Promotion() (api.Promotion, bool) {
	switch l := s.groups.Link(groups.System); {
	case l.Role != core.RolePromoted:
		return api.Promotion{}, false
	case l.Revived():
		return s.revivalReport(), true
	}
	p := s.reports.get()
	if s.conductor != nil {
		delivered := map[string]bool{}
		for a, d := range s.conductor.Fences() {
			delivered[a] = d.Fenced
		}
		maps.Copy(delivered, p.FencesDelivered)
		p.FencesDelivered = delivered
	}
	return p, true
}
