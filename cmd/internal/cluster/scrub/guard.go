package scrub

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/discard"
)

// condition says whether the other nodes can rely on a node's copies.
type condition struct {
	Incomplete bool `json:"incomplete,omitempty"` // a replica is catching up, has stopped, or lacks messages of a stream
	Damaged    bool `json:"damaged,omitempty"`
	Unusable   bool `json:"unusable,omitempty"`

	Groups map[uint64]groupCondition `json:"groups,omitempty"`
}

// groupCondition is a node's view of one group.
type groupCondition struct {
	Voters   []uint64 `json:"voters,omitempty"`
	Outgoing []uint64 `json:"outgoing,omitempty"` // the former voters, during a swap
	Learners []uint64 `json:"learners,omitempty"`
	HasLog   bool     `json:"has_log,omitempty"` // the replica runs, and has every entry that it has acknowledged
	Gaps     bool     `json:"gaps,omitempty"`    // it lacks messages of a stream
	Older    bool     `json:"older,omitempty"`   // it lacks a committed entry that the asking node knows of
	Commit   uint64   `json:"commit,omitempty"`
}

var conditionMethod = peer.Method[peer.None, condition]{Name: "damage"}

func (s *Service) condition() condition {
	found := s.o.Damage.Status()
	c := condition{
		Incomplete: s.incomplete(), Damaged: len(found.Files)+len(found.Unreadable) > 0, Unusable: s.unusable.Load(),
		Groups: map[uint64]groupCondition{},
	}
	for _, r := range s.o.Groups.Replicas() {
		status := s.o.Groups.Status(r.ID)
		c.Groups[r.ID] = groupCondition{
			Voters: status.Voters, Outgoing: status.OutgoingVoters, Learners: status.Learners, Commit: status.Commit,
			HasLog: r.Local() && status.Error == "" && !status.Durability.Amnesia,
			Gaps:   len(r.State.Files().Missing()) > 0,
		}
	}
	return c
}

// Loss is what a node is about to give up of a group.
type Loss int

// The losses.
const (
	LogEnd  Loss = iota // entries and votes that are missing from the log's end
	Replica             // the log, the state and the streams
)

// Evidence is what the other nodes have just said about their copies. The zero value allows nothing.
type Evidence struct {
	self    uint64
	asked   time.Time
	answers map[uint64]condition // by node; a running node includes its own
	foreign bool                 // a node of another cluster has called this one
}

// OnlyAnotherClusterCalls reports whether no member has answered, and another cluster counts this node as its
// member. That happens if the site has rejoined without this node.
func (e Evidence) OnlyAnotherClusterCalls() bool { return e.foreign && len(e.answers) == 0 }

// IntactNode returns a node that has reported complete, undamaged and current replicas, or 0.
func (e Evidence) IntactNode() uint64 {
	older := func(g groupCondition) bool { return g.Older }
	for _, id := range slices.Sorted(maps.Keys(e.answers)) {
		c := e.answers[id]
		groups := slices.Collect(maps.Values(c.Groups))
		hasLog := slices.ContainsFunc(groups, func(g groupCondition) bool { return g.HasLog && len(g.Voters) > 0 })
		if hasLog && !c.Incomplete && !c.Damaged && !slices.ContainsFunc(groups, older) {
			return id
		}
	}
	return 0
}

// Allows is the guard before a node gives up any of its data. It returns nil if the other nodes have that data of
// each group, and otherwise the reason to wait.
func (e Evidence) Allows(loss Loss, groups ...uint64) error {
	for _, group := range groups {
		if err := e.allowsIn(loss, group); err != nil {
			return fmt.Errorf("in group %d, %w", group, err)
		}
	}
	return nil
}

// replaces returns the evidence for removing data of all groups. It expires, because the others may lose their copies.
func (e Evidence) replaces(dir *datadir.Dir) discard.Evidence {
	return discard.Answered(0, discard.Answer{Complete: e.Allows(Replica, dir.Groups()...) == nil, Asked: e.asked})
}

// allowsIn checks every set of voters that a node has named, because any of them may be the current one.
func (e Evidence) allowsIn(loss Loss, group uint64) error {
	known := false
	for _, id := range slices.Sorted(maps.Keys(e.answers)) {
		view := e.answers[id].Groups[group]
		for _, voters := range [][]uint64{view.Voters, view.Outgoing} {
			known = known || len(voters) > 0
			// A group that lives elsewhere must not hold this node up. One that it is joining or leaving may need its streams.
			if len(voters) == 0 || !slices.Contains(slices.Concat(view.Voters, view.Outgoing, view.Learners), e.self) {
				continue
			}
			if err := e.coveredBy(loss, group, voters); err != nil {
				return err
			}
		}
	}
	if !known {
		return errors.New("no node that knows the voters has answered")
	}
	return nil
}

func (e Evidence) coveredBy(loss Loss, group uint64, voters []uint64) error {
	var holders []condition
	var obstacle error
	for _, id := range voters {
		if id == e.self {
			continue
		}
		if err := e.holds(loss, group, id); err != nil {
			obstacle = cmp.Or(obstacle, err)
		} else {
			holders = append(holders, e.answers[id])
		}
	}
	// If the rest were a majority, it could have confirmed messages that no holder has.
	if rest := len(voters) - len(holders); 2*rest <= len(voters) && (loss == LogEnd || hasCompleteCopy(holders, group)) {
		return nil
	}
	return cmp.Or(obstacle, errors.New("no other replica is complete and intact"))
}

// holds returns nil if a voter keeps the entries that it has acknowledged.
func (e Evidence) holds(loss Loss, group, id uint64) error {
	switch c, answered := e.answers[id]; {
	case !answered:
		return silentNode(id)
	// A damaged voter may be about to give up its replica too. Two that counted on each other would leave no majority.
	case !c.Groups[group].HasLog, loss == Replica && c.Damaged && !e.waitsForThisNode(id):
		return unsoundNode(id)
	}
	return nil
}

// isSettled returns nil if a node has answered, and is busy with no repair that precedes this node's.
func (e Evidence) isSettled(id uint64) error {
	switch c, answered := e.answers[id]; {
	case !answered:
		return silentNode(id)
	case c.Incomplete, c.Damaged && !e.waitsForThisNode(id):
		return unsoundNode(id)
	}
	return nil
}

// waitsForThisNode reports whether a node must start over too, but after this one. A node that cannot start goes first,
// and then the lowest id. Without an order, two nodes could each rely on the other.
func (e Evidence) waitsForThisNode(id uint64) bool {
	_, running := e.answers[e.self]
	return e.answers[id].Unusable && (id > e.self || !running)
}

func silentNode(id uint64) error {
	return fmt.Errorf("node %d does not respond", id)
}
func unsoundNode(id uint64) error {
	return fmt.Errorf("node %d must first repair or complete its own data", id)
}

// hasCompleteCopy reports whether one of the holders is intact, has all messages of streams, and needs no entry
// from a damaged holder, which may be unable to read it. Older volumes that form a majority look intact to each other.
func hasCompleteCopy(holders []condition, group uint64) bool {
	var needed uint64
	for _, c := range holders {
		if c.Damaged {
			needed = max(needed, c.Groups[group].Commit)
		}
	}
	return slices.ContainsFunc(holders, func(c condition) bool {
		g := c.Groups[group]
		return !c.Damaged && !g.Gaps && !g.Older && g.Commit >= needed
	})
}

// AllowsEmptying is Allows for a replica that is emptied, but keeps the position of its log's end.
// The group must have committed an entry beyond that end, or it could never replace the entries before it.
func (e Evidence) AllowsEmptying(group, end uint64) error {
	for _, c := range e.answers {
		if c.Groups[group].HasLog && c.Groups[group].Commit > end {
			return e.Allows(Replica, group)
		}
	}
	return fmt.Errorf("in group %d, the other voters have not continued without this node", group)
}
