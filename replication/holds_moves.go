package replication

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
)

// Every node knows the positions of all standbys and backups in every group, so a node that gains a
// replica retains its log from the start. That log begins at a snapshot. A standby or backup that
// is behind that snapshot still depends on the older replicas: see MayRetire.

const (
	// gainedLasts is how long after gaining a replica a node may still learn of a log retention that
	// began before the replica arrived.
	gainedLasts = 5 * holdsTellEvery
	// endedLasts is how long other nodes' reports of a log retention are ignored after it has ended.
	endedLasts = time.Minute
)

// added retains a new group's log from its start for every standby and backup.
func (h *holds) added(group uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		if _, known := x.After[group]; !known {
			x.After[group] = firstIndex
			h.dirty = true
		}
	}
}

// observe marks the groups whose replica arrived here too late to have a standby's next entry
// (hold.Earlier). firsts has the first entry of each group with a replica here.
func (h *holds) observe(groups []uint64, firsts map[uint64]uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := h.now()
	for _, g := range groups {
		if _, here := firsts[g]; !here {
			h.absent[g] = now
		}
	}
	for _, x := range h.list {
		lasts := h.lasts(x)
		for g, after := range x.After {
			switch isMissing := lasts && after+1 < firsts[g]; {
			case isMissing && !x.Earlier[g] && now.Sub(h.absent[g]) < gainedLasts:
				if x.Earlier == nil {
					x.Earlier = map[uint64]bool{}
				}
				x.Earlier[g] = true
				h.dirty = true
			case !isMissing && x.Earlier[g]:
				delete(x.Earlier, g)
				h.dirty = true
			}
		}
	}
}

// observeHolds updates the log retentions for the replicas that this node has now, and returns the
// first log index of each.
func (n *Node) observeHolds() (firsts map[uint64]uint64) {
	firsts = map[uint64]uint64{}
	for _, g := range n.replicas() {
		if first, err := g.log.FirstIndex(); err == nil {
			firsts[g.id] = first
		}
	}
	n.holds.observe(idsOf(n.all()), firsts)
	return firsts
}

// reservation is the log retention for a standby or backup, as one node reports it to the others.
type reservation struct {
	Name  string            `json:"name"`
	Level uint64            `json:"level"`
	After map[uint64]uint64 `json:"after"`
}

// ReserveEverywhere retains log, as Reserve does, for a standby or backup that might not contact
// every node. If some node is not a voter of every group, the positions are also sent to the other
// nodes, at most every two seconds. Safe from any goroutine.
func (n *Node) ReserveEverywhere(name string, level uint64, after map[uint64]uint64) {
	if n.holds.reserve(name, level, after) {
		n.tellHold(relayReserve, reservation{name, level, after})
	}
}

// UnholdEverywhere ends a log retention on this node, and on the others that ReserveEverywhere has
// told of it.
func (n *Node) UnholdEverywhere(name string) {
	n.holds.end(name)
	n.tellHold(relayUnhold, reservation{Name: name})
}

func (n *Node) tellHold(verb uint64, r reservation) {
	members := len(n.cluster.Load().ids)
	if !slices.ContainsFunc(n.all(), func(g *Group) bool { return len(g.Status().Voters) < members }) {
		return
	}
	data, _ := json.Marshal(r) // cannot fail: r has only strings and numbers
	for _, id := range n.peers() {
		n.tellPeer(id, relayed{verb: verb, data: data}.encode())
	}
}

// adopt applies a change of log retention that another node has reported.
func (h *holds) adopt(q relayed) error {
	var r reservation
	if json.Unmarshal(q.data, &r) != nil || len(r.Name) > standbyNameMax {
		return errFrame
	}
	if q.verb == relayUnhold {
		h.end(r.Name)
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.now().Sub(h.ended[r.Name]) >= endedLasts {
		h.reserveLocked(r.Name, r.Level, r.After)
	}
	return nil
}

// end deletes a reader's log retention, and makes adopt ignore late reports of it from other nodes.
func (h *holds) end(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.ended, func(_ string, at time.Time) bool { return h.now().Sub(at) >= endedLasts })
	if len(h.ended) < 4*holdsMax {
		h.ended[name] = h.now()
	}
	delete(h.list, name)
	h.dirty = true
}

// retained describes one replica's log, and the positions of the standbys and backups for which it
// is retained.
type retained struct {
	First uint64            `json:"first"`
	After map[string]uint64 `json:"after"` // the last entry that each reader has, by name
}

// has reports whether the log has the entry after a position.
func (r retained) has(after uint64) bool { return r.First <= after+1 }

func (n *Node) retentionOf(g *Group, out []byte) ([]byte, error) {
	first, err := g.log.FirstIndex()
	r := retained{first, map[string]uint64{}}
	n.holds.mu.Lock()
	for name, x := range n.holds.list {
		if after, known := x.After[g.id]; known && n.holds.lasts(x) {
			r.After[name] = after
		}
	}
	n.holds.mu.Unlock()
	b, _ := json.Marshal(r)
	return append(out, b...), err
}

// MayRetire returns nil if node's replica of a group may be discarded. It may not while a standby
// or backup needs entries that this replica has and some others lack. It asks the replicas, and can
// be called on any node. Standbys and backups for which counts returns false are ignored, and so
// are those whose retention has ended.
func (n *Node) MayRetire(ctx context.Context, group, node uint64, counts func(reader string) bool) error {
	g := n.Group(group)
	if g == nil {
		return fmt.Errorf("there is no group %d", group)
	}
	s := g.Status()
	return mayRetire(n.retainedBy(ctx, s), s.Voters, node, counts)
}

// Readers returns the position in a group of each standby or backup whose log retention is in
// effect. It asks the replicas, and can be called on any node.
func (n *Node) Readers(ctx context.Context, group uint64) (map[string]uint64, error) {
	g := n.Group(group)
	if g == nil {
		return nil, fmt.Errorf("there is no group %d", group)
	}
	s := g.Status()
	logs := n.retainedBy(ctx, s)
	if len(logs) <= len(s.Voters)/2 {
		return nil, fmt.Errorf("too few replicas of group %d respond", group)
	}
	return positionsIn(logs), nil
}

// retainedBy asks a group's replicas which log they retain and for whom, and returns the responses
// that arrive.
func (n *Node) retainedBy(ctx context.Context, s Status) map[uint64]retained {
	group, logs := s.Group, map[uint64]retained{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, id := range slices.Concat(s.Voters, s.Learners) {
		asking.Go(func() {
			defer panics.Recover(n.logger, panics.Link, nil)
			var r retained
			if answer, err := n.relay(ctx, id, relayed{verb: relayRetention, group: group}, relayTimeout); err == nil &&
				json.Unmarshal(answer.b, &r) == nil {
				mu.Lock()
				defer mu.Unlock()
				logs[id] = r
			}
		})
	}
	asking.Wait()
	return logs
}

func positionsIn(logs map[uint64]retained) map[string]uint64 {
	positions := map[string]uint64{}
	for _, log := range logs {
		for name, after := range log.After {
			positions[name] = max(positions[name], after)
		}
	}
	return positions
}

// mayRetire returns an error if a standby or backup still needs a replica's log, judging by the
// replicas that have responded.
func mayRetire(logs map[uint64]retained, voters []uint64, node uint64, counts func(reader string) bool) error {
	staying := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool {
		_, answered := logs[id]
		return id == node || !answered
	})
	if len(staying) == 0 {
		return fmt.Errorf("none of the replicas that remain without node %d is reachable", node)
	}
	positions := positionsIn(logs)
	leaving, reachable := logs[node]
	for _, name := range slices.Sorted(maps.Keys(positions)) {
		after := positions[name]
		missing := slices.DeleteFunc(slices.Clone(staying), func(id uint64) bool { return logs[id].has(after) })
		// The removal of an unreachable replica is delayed only if it may have the last copy of entries
		// that a standby or backup needs.
		needed := len(missing) == len(staying)
		if reachable {
			needed = leaving.has(after) && len(missing) > 0
		}
		if needed && counts(name) {
			return fmt.Errorf("waiting for %s, which is at entry %d, to reach entry %d, where the log of node %d starts",
				name, after, logs[missing[0]].First-1, missing[0])
		}
	}
	return nil
}
