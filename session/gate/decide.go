package gate

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	// caughtUp is the replication lag below which a standby may become the synchronous one.
	caughtUp = time.Second
	// proposalPause is the delay before a change that was not applied is proposed again.
	proposalPause = 2 * time.Second
	samplesMax    = 1024
)

// decision is the last change of the gate's state that this node proposed.
type decision struct {
	state   entry.GateState
	standby string
	at      time.Time
}

// Decide measures the standby's lag in every group, and proposes changes of the gate's state in the
// groups that this node leads. Call it a few times a second.
func (x *Gate) Decide() {
	for _, g := range *x.groups.Load() {
		if g.on.Load() {
			g.decide(x.o.Now())
		}
	}
}

func (g *group) decide(now time.Time) {
	automatic := g.gate.o.Automatic != nil && g.gate.o.Automatic()
	g.mu.Lock()
	g.sample(now)
	g.prune()
	if g.set(now) {
		g.release()
	}
	state, standby, why := g.evaluate(now, automatic)
	changes := (state != g.link.Confirms || standby != g.link.ConfirmsFor) && g.link.Role != core.RoleStandby && !g.unknown
	d := decision{state, standby, now}
	again := d.state == g.decided.state && d.standby == g.decided.standby && now.Sub(g.decided.at) < proposalPause
	changes = changes && !again && g.gate.o.Leads(g.id)
	if changes {
		g.decided = d
	}
	g.mu.Unlock()
	if changes {
		_ = g.gate.o.Propose(g.id, &entry.LinkGate{Cluster: g.gate.o.Cluster(), Standby: standby, State: state, Text: why})
	}
}

// sample records the applied index and the time, from which the lag is computed.
func (g *group) sample(now time.Time) {
	index, covered := g.index(), g.covered().index
	if covered > g.stored.index {
		g.stored.at = now
	}
	g.stored.index = covered
	if n := len(g.samples); n > 0 && g.samples[n-1].index == index {
		return
	}
	if covered >= index {
		return
	}
	if len(g.samples) >= samplesMax { // keeps the oldest sample, which determines the lag, and the newer half
		g.samples = append(g.samples[:1], g.samples[samplesMax/2:]...)
	}
	g.samples = append(g.samples, sample{index, now})
}

// lag returns the age of the oldest entry that the standby does not have.
func (g *group) lag(now time.Time) time.Duration {
	if len(g.samples) == 0 {
		return 0
	}
	return now.Sub(g.samples[0].at)
}

// stuck returns for how long the standby has lacked an entry, stored none, and not been catching up. The lag alone must
// not degrade the gate: any client could then end the synchronous mode with a burst, and a promotion would lose
// confirmed messages.
func (g *group) stuck(now time.Time) time.Duration {
	x := g.gate
	return min(g.lag(now), now.Sub(g.stored.at), x.SinceCatchingUp(g.link.ConfirmsFor), x.SinceCatchingUp(g.rival))
}

// CatchingUp records that a standby has received or stored a part of a backlog. That is progress for every group, because
// the groups share the link: one group's burst can keep another group's entries from arriving.
func (x *Gate) CatchingUp(name string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s := x.standbys[name]; s != nil {
		s.catchingUp = x.o.Now()
	}
}

// SinceCatchingUp returns the time since the last call of CatchingUp for a standby, or the longest duration.
func (x *Gate) SinceCatchingUp(name string) time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s := x.standbys[name]; s != nil && !s.catchingUp.IsZero() {
		return x.o.Now().Sub(s.catchingUp)
	}
	return math.MaxInt64
}

// evaluate returns the state that the gate should have, its synchronous standby, and the reason for
// a change.
func (g *group) evaluate(now time.Time, automatic bool) (state entry.GateState, standby, why string) {
	l := &g.link
	switch next := g.replacement(now); {
	case l.Guard.On(): // with automatic failover, only the failover guard changes the gate
	case len(g.confirms) == 0:
		return entry.GateOff, "", "no policy asks for it"
	case l.Confirms == entry.GateOff:
		if name, ok := g.candidate(now); ok && !(automatic && g.waitsOnlyByDefault()) {
			return entry.GateUp, name, "the standby has caught up"
		}
	case next != "":
		return entry.GateUp, next, "this standby replaces the previous one"
	case l.Confirms == entry.GateUp:
		if after, ok := g.shortestTimeout(); ok && g.stuck(now) > after {
			return entry.GateDegraded, l.ConfirmsFor, fmt.Sprintf("the standby has stored nothing for %v", after)
		}
	case l.Confirms == entry.GateDegraded:
		if g.gate.present(l.ConfirmsFor, now) && g.lag(now) < caughtUp {
			return entry.GateUp, l.ConfirmsFor, "the standby has caught up again"
		}
	}
	return l.Confirms, l.ConfirmsFor, ""
}

// waitsOnlyByDefault reports whether nobody has chosen to block for a lost standby. Under automatic failover such a group
// waits for its first guard. Otherwise the loss of the standby before that guard would stop the primary for good. g.mu is held.
func (g *group) waitsOnlyByDefault() (only bool) {
	g.g.View(func(m *core.View) {
		only = m.ReplicationMode() == core.DefaultMode && !slices.ContainsFunc(m.GuardedConfirms(), core.Confirm.Blocks)
	})
	return only
}

// shortestTimeout returns the shortest time without progress after which some vhost's policy gives up
// waiting for the standby. ok is false if no policy ever gives up.
func (g *group) shortestTimeout() (shortest time.Duration, ok bool) {
	for _, c := range g.confirms {
		if d := time.Duration(c.Degrade) * time.Millisecond; c.Degrade >= 0 && (!ok || d < shortest) {
			shortest, ok = d, true
		}
	}
	return shortest, ok
}

// candidate returns a standby that can become the synchronous one, because it is reachable and has
// caught up. Of several it returns the first by name.
func (g *group) candidate(now time.Time) (string, bool) {
	applied := g.index()
	x := g.gate
	x.mu.Lock()
	defer x.mu.Unlock()
	best := ""
	for name, s := range x.standbys {
		at := s.covered[g.id]
		near := at >= applied
		for i := 0; !near && i < len(g.samples); i++ {
			near = g.samples[i].index > at && now.Sub(g.samples[i].at) < caughtUp
			if g.samples[i].index > at {
				break
			}
		}
		if near && x.o.Eligible(name) && now.Sub(s.heard) < silentAfter && (best == "" || name < best) {
			best = name
		}
	}
	return best, best != ""
}

// replacement returns an eligible standby that has caught up, if the synchronous one is not eligible, and otherwise "".
// The samples cannot show that, because they end where the synchronous standby is.
func (g *group) replacement(now time.Time) string {
	x := g.gate
	if g.link.Confirms == entry.GateOff || x.o.Eligible(g.link.ConfirmsFor) {
		return ""
	}
	if now.Sub(g.goalAt) >= caughtUp {
		g.goal = g.applied()
		g.goalAt = now
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(x.standbys)) {
		s := x.standbys[name]
		reached := g.goal.within(position{s.covered[g.id], s.covered[systemGroup]})
		if reached && x.o.Eligible(name) && now.Sub(s.heard) < silentAfter {
			return name
		}
	}
	return ""
}

// present reports whether a standby has reported its position recently.
func (x *Gate) present(name string, now time.Time) bool {
	return x.heardAfter(name, now.Add(-silentAfter))
}

// StandbyReports reports whether a synchronous standby has reported its position recently.
func (x *Gate) StandbyReports() bool {
	for _, g := range *x.groups.Load() {
		g.mu.Lock()
		name := g.link.ConfirmsFor
		g.mu.Unlock()
		if x.present(name, x.o.Now()) {
			return true
		}
	}
	return false
}

func (x *Gate) heardAfter(name string, since time.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.standbys[name]
	return s != nil && s.heard.After(since)
}

// Slow returns a new map of the vhosts whose publishers must be blocked, with the reasons. These
// are the vhosts whose standby lagged by more than their policy's limit at the last check.
func (x *Gate) Slow() map[string]string {
	slow := map[string]string{}
	for _, g := range *x.groups.Load() {
		if g.on.Load() {
			g.slow(slow)
		}
	}
	return slow
}

func (g *group) slow(slow map[string]string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range g.confirms {
		if g.behind[c.Vhost] && c.Vhost != unknownVhost {
			slow[c.Vhost] = fmt.Sprintf("%s is more than %v behind (link-max-lag)",
				g.link.ConfirmsFor, time.Duration(c.MaxLag)*time.Millisecond)
		}
	}
}

// noticeableLag is the lag from which clients count as waiting. Each of them reports that with a command,
// so the ordinary round trip must stay below it.
const noticeableLag = 2 * time.Second

// Delayed returns a new set of the vhosts whose replies have been waiting for the standby for long.
func (x *Gate) Delayed(now time.Time) map[string]bool {
	delayed := map[string]bool{}
	for _, g := range *x.groups.Load() {
		if g.on.Load() {
			g.delayed(now, delayed)
		}
	}
	return delayed
}

func (g *group) delayed(now time.Time, delayed map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.lag(now) < noticeableLag {
		return
	}
	for _, b := range g.held {
		delayed[b.vhost] = true
	}
}
