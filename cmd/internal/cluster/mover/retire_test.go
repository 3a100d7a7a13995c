package mover

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/replication"
)

// downtimes implements Contacts.
type downtimes map[uint64]time.Duration

func (d downtimes) Down(node uint64) time.Duration { return d[node] }

// retains is a Retainer that needs every replica, or none.
type retains bool

func (r retains) MayRetire(context.Context, uint64, uint64) error {
	if r {
		return errors.New("the replica is needed")
	}
	return nil
}

const learner = 3

// withLearner runs a test at node 1 of three. That node leads, and node 3 has no vote in the data group.
func withLearner(t *testing.T, test func(*testing.T, *Service)) {
	groupstest.Run(t, 3, func(t *testing.T, c *groupstest.Cluster) {
		n := c.Nodes[0]
		s := New(Options{Groups: n.Set, Logger: n.Log, ReplaceAfter: time.Hour, Slow: func(uint64) bool { return false }})
		s.Connect(nil, downtimes{}, retains(false), retains(false))
		c.Start()
		for _, group := range n.All() {
			groupstest.Must(t, n.Node().TransferLeader(t.Context(), group, 1))
		}
		groupstest.Must(t, n.Node().Change(t.Context(), groupstest.Data, replication.Demote, learner, ""))
		groupstest.Settle()
		test(t, s)
	})
}

func keepsReplica(s *Service, node uint64) bool {
	groupstest.Settle()
	return isMember(s.set.Status(groupstest.Data), node)
}

func TestAReplicaIsKeptForStreamsHoweverLongItsNodeIsDown(t *testing.T) {
	withLearner(t, func(t *testing.T, s *Service) {
		for _, c := range []struct {
			streams, standbys retains
			down              time.Duration
			kept              bool
		}{
			{streams: true, kept: true},
			{streams: true, down: 1000 * time.Hour, kept: true},
			{standbys: true, kept: true},
			{standbys: true, down: time.Hour - 1, kept: true},
			{standbys: true, down: time.Hour},
			{streams: true}, // the replica is gone already
		} {
			s.Connect(nil, downtimes{learner: c.down}, c.streams, c.standbys)
			err := s.retire(t.Context(), groupstest.Data, learner)
			if errors.As(err, new(stillNeeded)) != c.kept || keepsReplica(s, learner) != c.kept {
				t.Fatalf("%+v: retire returns %v", c, err)
			}
		}
		const unknownGroup, formerMember = 9, 9
		if s.mayRetire(t.Context(), unknownGroup, learner) == nil {
			t.Error("the streams are not asked about a group whose members are unknown")
		}
		groupstest.Must(t, s.mayRetire(t.Context(), unknownGroup, formerMember))
		if err := s.retire(t.Context(), unknownGroup, learner); err == nil || errors.As(err, new(stillNeeded)) {
			t.Errorf("without the group's current members, retire returns %v", err)
		}
	})
}

func TestACancelledMoveDiscardsOnlyItsOwnUnneededLearner(t *testing.T) {
	withLearner(t, func(t *testing.T, s *Service) {
		move := intent{Group: groupstest.Data, From: 2, To: learner, Cancelled: true}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		for _, addsNone := range []intent{{To: learner}, {Group: move.Group, Kind: placement.Leader, To: learner}, {Group: move.Group}} {
			groupstest.Must(t, s.undo(ended, addsNone))
		}
		groupstest.Must(t, s.undo(t.Context(), intent{Group: move.Group, To: 2}))
		if s.undo(ended, intent{Group: move.Group, To: 2}) == nil || !keepsReplica(s, 2) || !keepsReplica(s, learner) {
			t.Fatal("a replica is gone, or an interrupted cancellation counts as done")
		}
		for _, needed := range []retains{true, false} {
			s.streams = needed
			groupstest.Must(t, s.change(t.Context(), func(v *view) error {
				v.Moves = []intent{move}
				return nil
			}))
			groupstest.Must(t, errors.Join(s.undo(t.Context(), move), s.undo(t.Context(), move)))
			moves := s.read().Moves
			removesLater := len(moves) == 1 && moves[0].Kind == placement.Remove && moves[0].From == learner
			if keepsReplica(s, learner) != bool(needed) || removesLater != bool(needed) {
				t.Errorf("the streams need the learner: %v; the moves are %+v", needed, moves)
			}
		}
	})
}

func TestOnlyANodeThatIsDownIsRemovedByForceFromAGroupThatNeedsIt(t *testing.T) {
	for name, c := range map[string]struct {
		node, down              uint64
		force, removed, inGroup bool
	}{
		"a learner":                            {node: learner, removed: true},
		"a learner that is down, by force":     {node: learner, down: learner, force: true, removed: true},
		"a voter that the system group needs":  {node: 2, down: learner, inGroup: true},
		"the same, by force":                   {node: 2, down: learner, force: true, inGroup: true},
		"a voter of an unavailable data group": {node: 2, down: 2, inGroup: true},
		"that voter, by force":                 {node: 2, down: 2, force: true, removed: true, inGroup: true},
	} {
		withLearner(t, func(t *testing.T, s *Service) {
			s.contacts = downtimes{c.down: time.Minute}
			err := s.RemoveMember(t.Context(), c.node, c.force)
			if keepsReplica(s, c.node) != c.inGroup || (err == nil) != c.removed || slices.Contains(s.set.Members(), c.node) == c.removed {
				t.Errorf("%s: the removal returns %v, and leaves the members %v", name, err, s.set.Members())
			}
			if c.removed && c.inGroup {
				s.contacts = downtimes{}
				groupstest.Must(t, s.RemoveMember(t.Context(), c.node, true))
				if !keepsReplica(s, c.node) {
					t.Errorf("%s: a repeated removal has asked the unavailable group", name)
				}
				groupstest.Must(t, s.RemoveMember(t.Context(), c.node, false))
				if keepsReplica(s, c.node) {
					t.Errorf("%s: a removal without force has left out a group", name)
				}
			}
		})
	}
}

func TestAGroupIsUnavailableWithoutAMajorityOfReachableMembers(t *testing.T) {
	withLearner(t, func(t *testing.T, s *Service) {
		s.contacts = downtimes{2: time.Second}
		for _, c := range []struct {
			voters      []uint64
			leader      uint64
			unavailable bool
		}{{nil, 0, true}, {nil, 1, false}, {[]uint64{1, 2, 3}, 0, false}, {[]uint64{1, 2}, 1, true}, {[]uint64{1, 2, 9}, 1, true}} {
			if s.unavailable(replication.Status{Voters: c.voters, Leader: c.leader}) != c.unavailable {
				t.Errorf("%+v: the opposite holds", c)
			}
		}
	})
}
