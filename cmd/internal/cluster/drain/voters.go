package drain

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/complete"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/peer"
)

// voterState is a node's report of what it can contribute to the quorums of its Raft groups.
type voterState struct {
	Stopping bool `json:"stopping"`
	// CaughtUp lists the groups in which the node can acknowledge a new entry at once. A voter that has lost its state
	// cannot regain its vote without the stopping node, and one that lags or is full would leave the publishes waiting in memory.
	CaughtUp []uint64 `json:"caught_up"`
	// Relays has, by peer, the node that forwards the connection to that peer.
	Relays map[uint64]uint64 `json:"relays"`
}

var voterMethod = peer.Method[peer.None, voterState]{Name: "voter-state"}

func (s *Service) voterState(peer.None) voterState {
	set := s.o.Groups
	state := voterState{Stopping: s.exiting.Load(), Relays: map[uint64]uint64{}}
	readOnly, _ := set.Node().ReadOnly()
	for _, id := range set.All() {
		if !readOnly && set.Registered(id) && complete.HasState(set, id) {
			state.CaughtUp = append(state.CaughtUp, id)
		}
	}
	for _, node := range set.Members() {
		if via := set.Node().Detour(node); via != 0 {
			state.Relays[node] = via
		}
	}
	return state
}

// voters describes the voters of a Raft group during a stop.
type voters struct {
	all        int
	responding int
	staying    int  // the most voters that can serve this node together, once the stopping nodes are gone
	affected   bool // a stopping node is a voter, or forwards a voter's connection
}

func (v voters) keepQuorum() bool { return v.staying > v.all/2 }

// loseQuorum reports whether the group has a quorum only until the stopping nodes are gone. A group that
// has none already cannot be drained, and the attempt would only delay the stop.
func (v voters) loseQuorum() bool { return v.affected && !v.keepQuorum() && v.responding > v.all/2 }

// survey has the responses of this node and the voters.
type survey struct {
	self      uint64
	responses map[uint64]voterState
	cut       map[[2]uint64]bool // the pairs of nodes, in both orders, whose connection a stopping node forwards
}

// groupsAtRisk returns those of the given groups whose staying voters do not promptly show that they are a quorum.
func (s *Service) groupsAtRisk(ctx context.Context, ids []uint64) []uint64 {
	counts := s.countVoters(ctx, ids, promptTime)
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return counts[id].keepQuorum() })
}

// countVoters asks the voters of the given groups for their state, and waits for at most timeout.
func (s *Service) countVoters(ctx context.Context, ids []uint64, timeout time.Duration) map[uint64]voters {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	v := survey{self: s.o.Groups.Self(), cut: map[[2]uint64]bool{}}
	members := map[uint64][]uint64{}
	nodes := []uint64{v.self}
	for _, id := range ids {
		members[id] = s.o.Groups.Status(id).Voters
		nodes = append(nodes, members[id]...)
	}
	slices.Sort(nodes)
	v.responses, _ = voterMethod.CallAll(ctx, s.o.Groups.Peers(), slices.Compact(nodes), peer.None{})
	for node, state := range v.responses {
		for other, via := range state.Relays {
			if v.responses[via].Stopping || s.hasAnnouncedStop(via) {
				v.cut[[2]uint64{node, other}] = true
				v.cut[[2]uint64{other, node}] = true
			}
		}
	}
	counts := map[uint64]voters{}
	for _, id := range ids {
		counts[id] = v.count(id, members[id])
	}
	return counts
}

func (v survey) count(group uint64, members []uint64) voters {
	count := voters{all: len(members)}
	var able []uint64
	for _, node := range members {
		state, responded := v.responses[node]
		if !responded {
			continue
		}
		count.responding++
		if state.Stopping {
			count.affected = true
		} else if slices.Contains(state.CaughtUp, group) {
			able = append(able, node)
		}
	}
	for _, leader := range able {
		reached := slices.DeleteFunc(slices.Clone(able), func(node uint64) bool { return v.cut[[2]uint64{leader, node}] })
		usable := !v.cut[[2]uint64{leader, v.self}]
		if usable {
			count.staying = max(count.staying, len(reached))
		}
		count.affected = count.affected || !usable || len(reached) < len(able)
	}
	return count
}
