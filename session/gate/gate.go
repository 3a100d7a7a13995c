package gate

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// Group is the gate's view of a group on this node. *store.Group implements it.
type Group interface {
	Applied() (index, term uint64)
	View(f func(*core.View))
	// Feed reports whether the group's effects currently come from another node's replica. If so, it
	// returns the last entry whose effects have arrived, and a summary of the policies and replication
	// state at that entry, or nil. It may be called within View. When anything but the index changes,
	// the gate must be notified, by Effects.Linked or Refresh.
	Feed() (fed bool, index uint64, summary *core.Summary)
}

// Options configure a Gate.
type Options struct {
	Groups   map[uint64]Group // data groups
	System   Group
	Dispatch func(group uint64, fx *core.Effects) // receives the effects: Broker.Dispatch
	// Leads reports whether this node leads a group. Propose proposes a local command in it.
	Leads   func(group uint64) bool
	Propose func(group uint64, cmd entry.Command) error
	Cluster func() string // this cluster's UUID
	Now     func() time.Time
	// Changed is called for each change of a group's gate that this node applies; may be nil.
	Changed func(group uint64, state entry.GateState, standby, why string)
	// Connected reports whether a session still has its client on this node; nil means always.
	Connected func(group, session uint64) bool
	// Disconnect closes the connection of a session with too many held effects; may be nil.
	Disconnect func(group, session uint64, reason string)
	// VhostOf returns the vhost of an effect's session, on a node without a replica of the group. If
	// it is nil, the group's strictest replication policy applies to all vhosts there.
	VhostOf func(group uint64, e *core.Effect) string
	// Eligible reports whether a standby may become the synchronous one. It must not block. Nil allows any.
	Eligible func(standby string) bool
	// Promotable returns the standby that could be promoted without force, or "". It must not block, and may be nil.
	Promotable func() string
	// Automatic reports whether automatic failover is enabled. It may be nil.
	Automatic func() bool
}

// Gate holds a node's effects until a standby has their entries. See the package documentation.
type Gate struct {
	o      Options
	groups atomic.Pointer[map[uint64]*group] // AddGroup replaces the map

	mu       sync.Mutex // guards standbys; taken after a group's mu
	standbys map[string]*standby
}

// standby is the replication progress of one standby.
type standby struct {
	covered map[uint64]uint64 // by group, the system group included
	heard   time.Time
	// catchingUp is when the standby last received or stored a part of a backlog, in any group.
	catchingUp time.Time
}

// group is a data group's gate.
type group struct {
	gate *Gate
	id   uint64
	g    Group
	on   atomic.Bool // a vhost has a policy, so effects may have to wait

	// strict is set while any vhost of the group replicates synchronously. The gate then tracks which
	// stream messages the standby has.
	strict  atomic.Bool
	streams horizons

	mu       sync.Mutex
	fed      bool     // link and confirms are from a summary
	unknown  bool     // there is no summary, so everything waits
	unmarked position // messages of streams up to here may lack their marks
	link     core.Link
	confirms []core.Confirm
	relaxed  map[string]position         // vhosts with a policy that allows loss and is not yet replicated; see consent.go
	behind   map[string]bool             // vhosts whose replication lag is over their limit
	modes    map[string]core.ConfirmMode // vhosts that wait at present
	vhosts   map[uint64]string           // cache of the sessions' vhosts
	owners   map[uint64]string           // cache of the streams' vhosts
	held     map[uint64]*heldEffects     // by session
	released chan struct{}               // closed by the next release; nil while Await has no caller
	samples  []sample                    // when each entry that the standby lacks was applied
	stored   sample                      // the standby's position, and when it last advanced
	fx       core.Effects                // scratch
	decided  decision
	goal     position // what a standby must reach to replace the synchronous one
	goalAt   time.Time
	rival    string // a standby besides the synchronous one that could be promoted

	synchronous synchronous
	stopwatch   stopwatch
}

// unknownVhost stands for the vhost of a session or stream that the state machine has already
// removed. The group's strictest replication policy applies to it.
const unknownVhost = ""

// position is a point in the log of a data group and in the log of the system group.
type position struct{ index, system uint64 }

// within reports whether p is at or before limit, both in the data group's log and in that of group
// 0.
func (p position) within(limit position) bool {
	return p.index <= limit.index && p.system <= limit.system
}

type sample struct {
	index uint64
	at    time.Time
}

// New returns a node's gate, with the policies and gate states that the groups already have.
func New(o Options) *Gate {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Changed == nil {
		o.Changed = func(uint64, entry.GateState, string, string) {}
	}
	if o.Connected == nil {
		o.Connected = func(uint64, uint64) bool { return true }
	}
	if o.Disconnect == nil {
		o.Disconnect = func(uint64, uint64, string) {}
	}
	if o.Eligible == nil {
		o.Eligible = func(string) bool { return true }
	}
	if o.Promotable == nil {
		o.Promotable = func() string { return "" }
	}
	if o.VhostOf == nil {
		o.VhostOf = func(uint64, *core.Effect) string { return unknownVhost }
	}
	x := &Gate{o: o, standbys: map[string]*standby{}}
	groups := map[uint64]*group{}
	for id, g := range o.Groups {
		groups[id] = x.newGroup(id, g)
	}
	x.groups.Store(&groups)
	return x
}

func (x *Gate) newGroup(id uint64, state Group) *group {
	g := &group{
		gate: x, id: id, g: state,
		vhosts: map[uint64]string{}, owners: map[uint64]string{}, held: map[uint64]*heldEffects{},
	}
	g.refresh()
	return g
}

// AddGroup adds a data group that the cluster has gained. Calls must not overlap.
func (x *Gate) AddGroup(id uint64, g Group) {
	groups := maps.Clone(*x.groups.Load())
	groups[id] = x.newGroup(id, g)
	x.groups.Store(&groups)
}

// group returns a data group, or nil.
func (x *Gate) group(id uint64) *group { return (*x.groups.Load())[id] }

// Dispatch passes a group's effects on, and holds those that must wait. It is called from the apply
// goroutine.
func (x *Gate) Dispatch(id uint64, fx *core.Effects) {
	g := x.group(id)
	if g == nil {
		x.o.Dispatch(id, fx)
		return
	}
	if fx.Linked {
		g.refresh() // before the other effects: at worst one waits needlessly
	}
	if !g.on.Load() {
		x.o.Dispatch(id, fx)
		return
	}
	g.dispatch(fx)
}

// Covered records that a standby has a group's entries up to index durably. It reports whether that
// is more than was known.
func (x *Gate) Covered(name string, id, index uint64) (more bool) {
	x.mu.Lock()
	s := x.standbys[name]
	if s == nil {
		x.forgetSilent()
		s = &standby{covered: map[uint64]uint64{}}
		x.standbys[name] = s
	}
	s.heard = x.o.Now()
	more = index > s.covered[id]
	s.covered[id] = max(s.covered[id], index)
	x.mu.Unlock()
	if !more {
		return false
	}
	for group, g := range *x.groups.Load() {
		if g.on.Load() && (group == id || id == systemGroup) {
			g.mu.Lock()
			g.release()
			g.mu.Unlock()
		}
	}
	return true
}

// Uncover forgets the standbys' positions in a group, whose log may have lost the entries that they
// refer to. Effects wait until the standby reports a position again.
func (x *Gate) Uncover(id uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range x.standbys {
		delete(s.covered, id)
	}
}

// Once the gate tracks standbysMax standbys, it forgets those that have been unreachable for
// silentAfter.
const (
	standbysMax = 64
	silentAfter = 2 * time.Second
)

// forgetSilent forgets standbys that have long been unreachable, to make room for a new one. x.mu
// is held.
func (x *Gate) forgetSilent() {
	if len(x.standbys) < standbysMax {
		return
	}
	for name, s := range x.standbys {
		if x.o.Now().Sub(s.heard) > silentAfter {
			delete(x.standbys, name)
		}
	}
}

// Position returns the last entry of a group that a standby is known to have, or 0.
func (x *Gate) Position(name string, id uint64) uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s := x.standbys[name]; s != nil {
		return s.covered[id]
	}
	return 0
}

// Wants reports whether anything in a group waits for standbys, which should then report their
// positions without delay. For the system group that is so if it is for any data group.
func (x *Gate) Wants(id uint64) bool {
	if g := x.group(id); g != nil {
		return g.on.Load()
	}
	for _, g := range *x.groups.Load() {
		if g.on.Load() {
			return true
		}
	}
	return false
}

// applied returns how far this node has applied the group and the system group.
func (g *group) applied() (p position) {
	p.index = g.index()
	p.system, _ = g.gate.o.System.Applied()
	return p
}

// visible returns how far this node has applied the group and group 0. It includes an entry that is
// still being applied, because queries can already see its changes.
func (g *group) visible() position {
	at := g.applied()
	g.g.View(func(m *core.View) { at.index = max(at.index, m.Applying()) })
	return at
}

// covered returns the synchronous standby's position, or its rival's if that is behind. g.mu is held.
func (g *group) covered() position {
	x := g.gate
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.standbys[g.link.ConfirmsFor]
	if s == nil || g.unknown {
		return position{}
	}
	rival := s
	if g.rival != "" {
		rival = x.standbys[g.rival]
	}
	if rival == nil {
		return position{}
	}
	return position{min(s.covered[g.id], rival.covered[g.id]), min(s.covered[systemGroup], rival.covered[systemGroup])}
}

// findRival returns a standby that could be promoted although the group waits for another, or "". The group may have
// chosen before this node knew of it. Unless confirms wait for both, two sites confirm after its promotion. g.mu is held.
func (g *group) findRival() string {
	if name := g.gate.o.Promotable(); name != g.link.ConfirmsFor && !g.link.Guard.On() {
		return name
	}
	return ""
}

const systemGroup = 0

// Refresh rereads a group that has changed without effects, by the installation of a snapshot.
func (x *Gate) Refresh(id uint64) {
	if g := x.group(id); g != nil {
		g.refresh()
	}
}

// refresh rereads the group's policies and gate state.
func (g *group) refresh() {
	g.mu.Lock()
	was, policies := g.link, g.confirms
	g.read()
	g.noteRelaxed(policies)
	g.set(g.gate.o.Now())
	g.release()
	leftOver := g.link.Guard.Off && g.link.Confirms != entry.GateOff // automatic failover left the gate on; Decide turns it off
	g.on.Store(len(g.confirms) > 0 || g.link.Guard.Holds() || leftOver || g.unknown)
	now := g.link
	changed := now.Confirms != was.Confirms || now.ConfirmsFor != was.ConfirmsFor
	if changed {
		g.decided = decision{} // the decision was applied or superseded
	}
	g.mu.Unlock()
	if changed {
		g.gate.o.Changed(g.id, now.Confirms, now.ConfirmsFor, now.ConfirmsWhy)
	}
}

// set determines which vhosts wait for the standby: those in confirm mode "sync", and those in mode
// "bounded" while the replication lag is over their limit. It reports whether that has changed.
// g.mu is held.
func (g *group) set(now time.Time) (changed bool) {
	modes := map[string]core.ConfirmMode{}
	behind := map[string]bool{}
	for _, c := range g.confirms {
		if !g.holds(&c) {
			continue
		}
		if _, unreplicated := g.relaxed[c.Vhost]; unreplicated {
			c.Mode = core.ConfirmSync
		}
		if g.late(&c, now) {
			behind[c.Vhost] = true
		}
		if c.Mode == core.ConfirmSync || behind[c.Vhost] {
			modes[c.Vhost] = c.Mode
			modes[unknownVhost] = max(modes[unknownVhost], c.Mode)
		} else if g.link.Guard.Holds() {
			modes[c.Vhost] = core.ConfirmAsync
		}
	}
	if g.link.Guard.Holds() || g.unknown {
		modes[unknownVhost] = core.ConfirmSync
	}
	rival := g.findRival()
	changed = !maps.Equal(modes, g.modes) || rival != g.rival
	g.rival = rival
	g.modes = modes
	g.noteSynchronous(now)
	g.behind = behind
	g.strict.Store(modes[unknownVhost] == core.ConfirmSync)
	return changed
}

// mode returns a vhost's current confirm mode. While automatic failover makes confirms wait, an
// unknown vhost is in mode "sync": it may have been deleted by an entry that the standby lacks.
// g.mu is held.
func (g *group) mode(vhost string) core.ConfirmMode {
	if mode, listed := g.modes[vhost]; listed || (!g.link.Guard.Holds() && !g.unknown) {
		return mode
	}
	return core.ConfirmSync
}

// holds reports whether a vhost's policy of waiting for the standby is in force. That requires a
// synchronous standby.
func (g *group) holds(c *core.Confirm) bool {
	return g.link.Role != core.RoleStandby &&
		(g.link.Confirms == entry.GateUp || (g.link.Confirms == entry.GateDegraded && c.Degrade < 0))
}

// lagSlack is how much the real replication lag can exceed the measured one, which is only sampled
// periodically. While automatic failover makes confirms wait, the lag limit bounds a loss of data,
// so it is lowered by this much.
const lagSlack = 200 * time.Millisecond

// late reports whether the replication lag exceeds a vhost's limit. Once it has, it must fall to
// half the limit, so that publishers are not blocked and unblocked at every check.
func (g *group) late(c *core.Confirm, now time.Time) bool {
	bound := time.Duration(c.MaxLag) * time.Millisecond
	if g.behind[c.Vhost] {
		bound /= 2
	} else if g.link.Guard.Holds() {
		bound -= min(lagSlack, bound/2)
	}
	return g.lag(now) > bound
}

// cachedMax bounds each cache of vhost names.
const cachedMax = 1 << 16

// vhostOf returns the vhost of a session or a stream from a cache, or else by find. g.mu is held.
func (g *group) vhostOf(id uint64, cache map[uint64]string, find func() string) string {
	if name, known := cache[id]; known {
		return name
	}
	name := find()
	if name == unknownVhost && g.fed { // a named session may attach to this node again
		return name
	}
	if len(cache) >= cachedMax {
		clear(cache)
	}
	cache[id] = name
	return name
}

// release dispatches the waiting effects whose entries the standby now has, and those of vhosts
// that no longer wait for it. g.mu is held.
func (g *group) release() {
	covered := g.covered()
	if n := slices.IndexFunc(g.samples, func(s sample) bool { return s.index > covered.index }); n < 0 {
		g.samples = g.samples[:0]
	} else {
		g.samples = slices.Delete(g.samples, 0, n)
	}
	if g.dropRelaxed(covered) {
		g.set(g.gate.o.Now())
	}
	g.streams.release(covered, g.mode) // before the confirms, so that a client can read a confirmed message
	g.releaseEffects(covered)
	g.endTiming(covered)
	if g.released != nil {
		close(g.released)
		g.released = nil
	}
}

// Await blocks, for a vhost in mode sync, until the standby has everything that this node has
// applied of the group so far. Code that reads messages from the state machine without an effect
// calls it between reading and replying. The error is that of ctx.
func (x *Gate) Await(ctx context.Context, id uint64, vhost string) error {
	g := x.group(id)
	if g == nil || !g.strict.Load() {
		return nil
	}
	at := g.visible()
	for {
		released := g.nextRelease(vhost, at)
		if released == nil {
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// nextRelease returns nil if data of the vhost that was read at that log position need not wait for
// the standby. Otherwise it returns a channel that is closed when the caller should check again.
func (g *group) nextRelease(vhost string, at position) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mode(vhost) != core.ConfirmSync || at.within(g.covered()) {
		return nil
	}
	if g.released == nil {
		g.released = make(chan struct{})
	}
	return g.released
}
