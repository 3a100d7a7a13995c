package standby

import (
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
	"github.com/understudy-mq/understudy/core/entry"
)

// degradation measures, by data group, for how long confirms have not waited for a standby that
// they should wait for.
type degradation struct {
	mu    sync.Mutex
	since map[uint64]time.Time // groups that are degraded now
	total map[uint64]time.Duration
}

func (d *degradation) changed(group uint64, degraded bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since == nil {
		d.since = map[uint64]time.Time{}
		d.total = map[uint64]time.Duration{}
	}
	at, was := d.since[group]
	switch {
	case degraded && !was:
		d.since[group] = time.Now()
	case !degraded && was:
		d.total[group] += time.Since(at)
		delete(d.since, group)
	}
}

func (d *degradation) seconds(group uint64) float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	sum := d.total[group]
	if at, now := d.since[group]; now {
		sum += time.Since(at)
	}
	return sum.Seconds()
}

var gateWords = map[entry.GateState]string{entry.GateOff: "off", entry.GateUp: "up", entry.GateDegraded: "degraded"}

// Metrics returns the replication metrics of this node.
func (s *Site) Metrics() telemetry.Link {
	l := s.Link()
	out := telemetry.Link{
		Role: l.Role, Generation: l.Generation, Fenced: l.Fenced, SplitBrain: l.SplitBrain,
		Waiting: s.o.Broker.Flow().Vhosts(),
	}
	if s.o.Downloaded {
		out.Seed = 1
	}
	for _, g := range l.Groups {
		row := telemetry.LinkGroup{
			Group: g.Group, State: g.State, Position: g.Position.Index, LagEntries: g.LagEntries, LagSeconds: g.LagSeconds,
			ContactAge: -1, CompleteAge: -1, Mismatches: g.Mismatches,
		}
		if g.ContactAge != nil {
			row.ContactAge = *g.ContactAge
		}
		if g.CompleteAge != nil {
			row.CompleteAge = *g.CompleteAge
		}
		out.Groups = append(out.Groups, row)
	}
	for _, r := range l.Readers {
		for _, p := range r.Positions {
			out.Readers = append(out.Readers, telemetry.LinkReader{Name: r.Name, Group: p.Group, Behind: p.Behind})
		}
	}
	for _, h := range l.Holds {
		out.Holds = append(out.Holds, telemetry.LinkHold{Name: h.Name, State: h.State, Bytes: h.Held, Left: h.Left})
	}
	for _, g := range s.groups.Data() {
		out.Confirms = append(out.Confirms, telemetry.LinkConfirms{
			Group: g, Mode: gateWords[s.groups.Link(g).Confirms], DegradedSeconds: s.degraded.seconds(g),
		})
	}
	return out
}
