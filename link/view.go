package link

import (
	"slices"
	"sync"
	"time"
)

// sighting is an index of the primary's log and the local time at which it was observed.
type sighting struct {
	index uint64
	at    time.Time
}

const (
	// sightingsMax limits the samples of the primary's log index that are kept for one group. Beyond
	// it, every second one is dropped.
	sightingsMax = 256
	// proofPause is how long a group may go without a quorum-confirmed commit index before every node
	// of the primary is asked for one, instead of only the leader.
	proofPause = 500 * time.Millisecond
)

// view records the primary's progress in each group, from the answers to reads and heartbeats.
type view struct {
	mu      sync.Mutex
	groups  map[uint64]*groupView
	avoided map[int]bool // by address: the node's last answer said that it is slow
	paths   map[int]path // by address
	now     func() time.Time
	began   time.Time
}

// path is what a node knows about the queue on the way from a node of the primary.
type path struct {
	beat   time.Time // when the last answered heartbeat was sent
	flowed time.Time // when any stream last received entries
}

type groupView struct {
	cluster   string         // whose log the indexes refer to
	known     []sighting     // indexes beyond the position, and when each was first seen; ascending
	proofs    []sighting     // commit indexes beyond the position, and when each was current; ascending
	limit     uint64         // the highest index seen
	contact   time.Time      // when the newest answer was requested
	proven    time.Time      // when the newest proof was requested
	prover    int            // index of the address that is asked for proofs
	caughtUp  time.Time      // the recovery point; zero if none is known
	byAddress map[int]uint64 // the highest index that each node has applied
	// direct has, for each node of the primary, when it last reported having a replica of the group,
	// or the zero time if it has reported otherwise since.
	direct map[int]time.Time
}

func newView(now func() time.Time) *view {
	return &view{groups: map[uint64]*groupView{}, avoided: map[int]bool{}, paths: map[int]path{}, now: now, began: now()}
}

func (v *view) group(id uint64) *groupView {
	g := v.groups[id]
	if g == nil {
		g = &groupView{byAddress: map[int]uint64{}, direct: map[int]time.Time{}}
		v.groups[id] = g
	}
	return g
}

// groupAt is group for a cluster's log, and drops the indexes of any other. While a node replays its past, it does not know
// its present primary, and may hear from a node that has missed a rejoin.
func (v *view) groupAt(cluster string, id uint64) *groupView {
	if former := v.group(id).cluster; former != "" && former != cluster {
		delete(v.groups, id)
	}
	g := v.group(id)
	g.cluster = cluster
	return g
}

// follows records which cluster is a group's primary.
func (v *view) follows(cluster string, group uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.groupAt(cluster, group)
}

// contact records that the node at address i had applied index, in answer to a request sent at
// asked.
func (v *view) contact(cluster string, group uint64, i int, index uint64, asked time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	g, now := v.groupAt(cluster, group), v.now()
	g.contact = later(g.contact, asked)
	g.byAddress[i] = max(g.byAddress[i], index)
	if index > g.limit {
		g.limit = index
		g.known = thinned(append(g.known, sighting{index, now}))
	}
}

// proof records that the primary had committed nothing beyond index at the time asked, as its node
// i has confirmed with a quorum. The time of the response does not matter.
func (v *view) proof(cluster string, group uint64, i int, index uint64, asked time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.groupAt(cluster, group)
	if v.now().Sub(g.proven) >= proofPause {
		g.prover = i
	}
	g.proven = later(g.proven, asked)
	// An upper bound on the primary's commit index is redundant if another is both lower and more
	// recent.
	g.proofs = slices.DeleteFunc(g.proofs, func(p sighting) bool { return p.index >= index && !p.at.After(asked) })
	n := 0
	for n < len(g.proofs) && g.proofs[n].index <= index {
		n++
	}
	if n == 0 || g.proofs[n-1].at.Before(asked) {
		g.proofs = thinned(slices.Insert(g.proofs, n, sighting{index, asked}))
	}
}

// leads records that the node at address i claims to lead the group.
func (v *view) leads(group uint64, i int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.group(group).prover = i
}

// serves records whether the node at address i has a replica of the group.
func (v *view) serves(group uint64, i int, directly bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var at time.Time
	if directly {
		at = v.now()
	}
	v.group(group).direct[i] = at
}

// avoid records whether the node at address i is much slower than its peers.
func (v *view) avoid(i int, avoided bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.avoided[i] = avoided
}

// answered records that the node at address i has answered a heartbeat that was sent at asked.
func (v *view) answered(i int, asked time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.paths[i] = path{beat: asked, flowed: v.paths[i].flowed}
}

// congested records whether a stream from the node at address i receives entries, and reports whether a silent stream
// may only be waiting behind them. A new connection would wait in the same queue. The heartbeats must be late too, or a
// stream whose connection is broken would be kept for as long as another group has traffic.
func (v *view) congested(i int, flows bool) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	p, now := v.paths[i], v.now()
	if flows {
		p.flowed = now
		v.paths[i] = p
	}
	return now.Sub(p.flowed) < receivingInterval && now.Sub(p.beat) >= beatTimeout
}

// nearer returns the address of the most advanced node that answers and has a replica, if the node
// at address i has none.
func (v *view) nearer(group uint64, i int) (best int, found bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.group(group)
	if at, known := g.direct[i]; !known || !at.IsZero() {
		return 0, false
	}
	for address, at := range g.direct {
		if v.now().Sub(at) < silentBefore && (!found || g.byAddress[address] > g.byAddress[best]) {
			best, found = address, true
		}
	}
	return best, found
}

// toProve reports whether to ask the primary's node i for a quorum-confirmed commit index: it is
// the node that currently supplies them, or none has done so for proofPause.
func (v *view) toProve(group uint64, i int) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.group(group)
	return g.prover == i || v.now().Sub(g.proven) >= proofPause
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// thinned halves a list that exceeds sightingsMax. It keeps the last element.
func thinned(list []sighting) []sighting {
	if len(list) <= sightingsMax {
		return list
	}
	kept := list[:0]
	for i, s := range list {
		if i%2 == 1 || i == len(list)-1 {
			kept = append(kept, s)
		}
	}
	return kept
}

// settled records that the standby has reached a position.
func (v *view) settled(group, position uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.group(group).settle(position)
}

// settle drops the samples of the primary's log index that the standby has reached, and advances
// the recovery point.
func (g *groupView) settle(position uint64) {
	reached := func(s sighting) bool { return s.index <= position }
	for _, p := range g.proofs {
		if reached(p) {
			g.caughtUp = later(g.caughtUp, p.at)
		}
	}
	g.proofs = slices.DeleteFunc(g.proofs, reached)
	g.known = slices.DeleteFunc(g.known, reached)
}

// behindFor returns the age of the oldest known entry of the primary beyond the standby's position,
// or 0 if there is none.
func (v *view) behindFor(group, position uint64) time.Duration {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.group(group)
	g.settle(position)
	if len(g.known) == 0 {
		return 0
	}
	return max(v.now().Sub(g.known[0].at), 0)
}

// better returns the primary's most advanced node to read from instead of node i, if the standby
// has been behind for silentBefore and node i has no new entries for it, or if node i is avoided.
func (v *view) better(group uint64, i int, position uint64) (int, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.group(group)
	if v.avoided[i] {
		if best, found := v.faster(g, position); found {
			return best, true
		}
	}
	next := slices.IndexFunc(g.known, func(s sighting) bool { return s.index > position })
	if g.byAddress[i] > position || next < 0 || v.now().Sub(g.known[next].at) < silentBefore {
		return 0, false
	}
	best, found := 0, false
	for at, index := range g.byAddress {
		if index > position && (!found || index > g.byAddress[best]) {
			best, found = at, true
		}
	}
	return best, found
}

// faster returns the most advanced node that answers, has a replica, and is not avoided. It must have the next entry if
// any node has, or the standby would alternate between it and the avoided node. v.mu is held.
func (v *view) faster(g *groupView, position uint64) (best int, found bool) {
	for address, at := range g.direct {
		index := g.byAddress[address]
		usable := !v.avoided[address] && v.now().Sub(at) < silentBefore && index >= min(g.limit, position+1)
		if usable && (!found || index > g.byAddress[best]) {
			best, found = address, true
		}
	}
	return best, found
}

// Lag is a group's replication lag, as this node knows it.
type Lag struct {
	Entries uint64
	// Seconds is the age of the oldest known entry of the primary that is not applied here. If no
	// quorum of the primary has confirmed its commit index for a while, it is at least the time since
	// the last confirmation.
	Seconds float64
	// ContactAge is the seconds since the last request that the primary answered was sent, or negative
	// if it has answered none.
	ContactAge float64
	// CaughtUp is the recovery point by this node's clock: the latest time at which the primary had
	// committed nothing that is not applied here. It is zero if none is known.
	CaughtUp time.Time
}

// silence is how long the primary may fail to confirm a group's commit index before that time is
// reported as replication lag.
const silence = 2 * time.Second

// lag returns the replication lag at a position.
func (v *view) lag(group, position uint64) Lag {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.group(group)
	g.settle(position)
	l := Lag{ContactAge: -1, CaughtUp: g.caughtUp}
	if g.limit > position {
		l.Entries = g.limit - position
	}
	now := v.now()
	if len(g.known) > 0 {
		l.Seconds = now.Sub(g.known[0].at).Seconds()
	}
	if !g.contact.IsZero() {
		l.ContactAge = now.Sub(g.contact).Seconds()
	}
	if silent := now.Sub(later(v.began, g.proven)); silent > silence {
		l.Seconds = max(l.Seconds, silent.Seconds())
	}
	return l
}
