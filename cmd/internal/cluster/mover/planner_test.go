package mover

import (
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/limits"
)

func TestAMoveThatCannotEndIsCancelledOrDropped(t *testing.T) {
	const kept, cancelled, dropped = "kept", "cancelled", "dropped"
	swap := intent{Kind: placement.Swap, From: 1, To: 4}
	leader := intent{Kind: placement.Leader, From: 1, To: 2}
	before, after := []uint64{1, 2, 3}, []uint64{2, 3, 4}
	for _, x := range []struct {
		name   string
		move   intent
		voters []uint64
		node   placement.Node // replaces the healthy one
		age    time.Duration
		want   string
	}{
		{"a long copy", swap, before, placement.Node{ID: 4}, time.Hour, kept},
		{"the target restarts", swap, before, placement.Node{ID: 4, Down: 10 * time.Second}, time.Hour, kept},
		{"the target stays down", swap, before, placement.Node{ID: 4, Down: time.Minute}, time.Hour, cancelled},
		{"the target is drained", swap, before, placement.Node{ID: 4, Draining: true}, 0, cancelled},
		{"the target is removed", intent{Kind: placement.Swap, From: 1, To: 9}, before, placement.Node{ID: 4}, 0, cancelled},
		{"the origin is lost", swap, before, placement.Node{ID: 1, Down: time.Hour}, time.Hour, kept},
		{"the new voter is down", swap, after, placement.Node{ID: 4, Down: time.Minute}, time.Hour, kept},
		{"the new voter is drained", swap, after, placement.Node{ID: 4, Draining: true}, time.Hour, kept},
		{"the new voter is down and drained", swap, after, placement.Node{ID: 4, Down: time.Minute, Draining: true}, time.Hour, cancelled},
		{"the new voter is lost", swap, after, placement.Node{ID: 4, Down: time.Hour}, time.Hour, cancelled},
		{"the retirement waits", swap, after, placement.Node{ID: 4}, time.Hour, kept},
		{"it keeps a repair waiting", swap, after, placement.Node{ID: 2, Down: time.Hour}, time.Minute, dropped},
		{"the next leader catches up", leader, before, placement.Node{ID: 2}, time.Second, kept},
		{"it takes too long", leader, before, placement.Node{ID: 2}, time.Minute, dropped},
		{"the next leader is down", leader, before, placement.Node{ID: 2, Down: 1}, 0, dropped},
	} {
		c := placement.Cluster{
			Nodes:  []placement.Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}},
			Groups: []placement.Group{{Voters: x.voters}}, ReplaceAfter: placement.ReplaceAfter,
		}
		c.Nodes[x.node.ID-1] = x.node
		got := kept
		if next, keep := review(c, x.move, x.age); !keep {
			got = dropped
		} else if next.Cancelled {
			got = cancelled
		}
		if got != x.want {
			t.Errorf("%s: the move is %s, want %s", x.name, got, x.want)
		}
	}
}

func TestAPlannedMoveNamesTheLimitThatItWaitsFor(t *testing.T) {
	running := func(n int, from, to uint64) []placement.Move {
		return slices.Repeat([]placement.Move{{From: from, To: to}}, n)
	}
	busy := api.NodeName(1) + ": " + limits.NodeMoves.Reason()
	for name, x := range map[string]struct {
		moves   []placement.Move
		planned placement.Move
		want    string
	}{
		"below the limit":          {running(placement.NodeMovesMax-1, 1, 2), placement.Move{From: 1, To: 2}, ""},
		"from a busy node":         {running(placement.NodeMovesMax, 0, 1), placement.Move{From: 1, To: 2}, busy},
		"to a busy node":           {running(placement.NodeMovesMax, 1, 0), placement.Move{From: 2, To: 1}, busy},
		"to another node":          {running(placement.NodeMovesMax, 0, 1), placement.Move{To: 2}, ""},
		"from a node that is down": {running(placement.NodeMovesMax, 3, 1), placement.Move{From: 3, To: 2}, ""},
		"in a busy cluster":        {running(movesMax, 4, 5), placement.Move{From: 1, To: 2}, limits.ClusterMoves.Reason()},
	} {
		c := placement.Cluster{Nodes: []placement.Node{{ID: 1}, {ID: 2}, {ID: 3, Down: time.Minute}}, Moves: x.moves}
		if got := limitOf(c, x.planned); got != x.want {
			t.Errorf("%s: the reason is %q, want %q", name, got, x.want)
		}
	}
}
