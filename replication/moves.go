package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// A replica moves in three steps, each of which can be repeated under any leader: AddReplica on the
// new node, SwapVoters, and RetireReplica.

// retired is the Context of a Raft configuration change that removes a node from one group, but not
// from the cluster.
const retired = "retired"

// notYet wraps a temporary refusal, after which the request is retried.
type notYet struct{ error }

var (
	errChanging = notYet{errors.New("another membership change is under way")}
	errOutdated = notYet{errors.New("the node has not yet heard of the last membership change")}
	errLeaving  = notYet{errors.New("the node is handing over the leadership")}
)

// Change makes one membership change in one group, and returns when the leader has applied it.
// address is needed by Add only. It can be called on any node, and repeated.
func (n *Node) Change(ctx context.Context, group uint64, verb Verb, node uint64, address string) error {
	if verb == Transfer {
		return n.TransferLeader(ctx, group, node)
	}
	return n.changeOne(ctx, group, request{verb: uint64(verb), node: node, address: address})
}

func (n *Node) changeOne(ctx context.Context, group uint64, q request) error {
	g := n.Group(group)
	if g == nil {
		return fmt.Errorf("there is no group %d", group)
	}
	return n.ask(ctx, g, q)
}

// AddReplica makes this node a learner of a data group, unless it has a replica. It returns when
// the replica has installed its snapshot, and this node's clients get their effects from it.
func (n *Node) AddReplica(ctx context.Context, group uint64) error {
	g := n.Group(group)
	if g == nil {
		return fmt.Errorf("there is no group %d", group)
	}
	self := n.opts.NodeID
	last := error(errCatchingUp)
	for {
		s := g.Status()
		member := slices.Contains(s.Voters, self) || slices.Contains(s.Learners, self)
		switch {
		case s.Error != "":
			return errors.New(s.Error)
		case !s.Remote && member && !g.apply.feed.active.Load():
			return nil
		case s.Remote && !member:
			q := request{verb: verbHost, node: self, address: n.cluster.Load().members.addresses[self], other: s.Applied}
			if err, retry := n.askOnce(ctx, g, q); err != nil && !retry {
				return err
			} else if last = err; err == nil {
				last = errCatchingUp
			}
		}
		select {
		case <-time.After(askAgain):
		case <-ctx.Done():
			return errors.Join(last, ctx.Err())
		case <-n.ctx.Done():
			return errStopped
		}
	}
}

// SwapVoters promotes the learner "in" and demotes the voter "out", in one joint change. It waits
// until the learner has caught up, and until a majority of the new voters is reachable.
func (n *Node) SwapVoters(ctx context.Context, group, in, out uint64) error {
	if g := n.Group(group); g != nil && slices.Equal(g.Status().Voters, []uint64{out}) {
		// A sole voter can hand the leadership over only after the promotion.
		if err := n.Change(ctx, group, Promote, in, ""); err != nil {
			return err
		}
	}
	return n.changeOne(ctx, group, request{verb: verbSwap, node: in, other: out})
}

// RetireReplica removes a learner from a data group. The node stays in the cluster, discards its
// replica, and keeps its clients.
func (n *Node) RetireReplica(ctx context.Context, group, node uint64) error {
	return n.changeOne(ctx, group, request{verb: verbRetire, node: node})
}

// admissibleMove returns an error if a step of moving a replica is not allowed now.
func (g *Group) admissibleMove(q request) error {
	m := g.members
	switch {
	case m.joint():
		return errChanging
	case q.verb != verbDemote && q.verb != verbSwap && g.system():
		return errors.New("every node needs a replica of the system group")
	case q.verb == verbHost && !slices.Contains(g.env.cluster.Load().ids, q.node):
		return notYet{fmt.Errorf("node %d is not a member of the cluster", q.node)}
	case q.verb == verbHost && q.other < g.changedAt:
		return errOutdated // the node might still have an earlier replica, and discard it after being added
	case q.verb == verbRetire && m.voter(q.node):
		return fmt.Errorf("node %d is a voter: it must become a learner first", q.node)
	case q.verb == verbRetire && g.matchOf(q.node) < g.changedAt && g.following(q.node):
		return errCatchingUp // the leader has the node's effects only since its demotion, so the replica must apply up to there
	case q.verb == verbDemote:
		return g.mayDemote(q.node, m.raft.GetVoters())
	case q.verb == verbSwap && !m.member(q.node):
		return fmt.Errorf("node %d has no replica of the group: add one first", q.node)
	case q.verb == verbSwap && m.voter(q.node):
		return g.mayDemote(q.other, m.raft.GetVoters())
	case q.verb == verbSwap && !m.voter(q.other):
		return fmt.Errorf("node %d is not a voter of the group", q.other)
	case q.verb == verbSwap:
		if !g.following(q.node) || g.matchOf(q.node)+catchUpEntries < g.commit {
			return errCatchingUp
		}
		return g.mayDemote(q.other, append(slices.Clone(m.raft.GetVoters()), q.node))
	}
	return nil
}

// mayDemote checks that the other voters keep a quorum without node. If node is the leader, it
// transfers the leadership first.
func (g *Group) mayDemote(node uint64, voters []uint64) error {
	rest, reachable := 0, 0
	for _, id := range voters {
		if id == node {
			continue
		}
		rest++
		if id == g.env.self || (g.answersHeartbeats(id) && g.following(id)) {
			reachable++
		}
	}
	switch {
	case rest == 0:
		return fmt.Errorf("node %d is the group's last voter", node)
	case reachable <= rest/2:
		return notYet{
			fmt.Errorf("without node %d, only %d of %d voters would be reachable: start the other nodes first", node, reachable, rest),
		}
	case node == g.env.self: // if the leader demoted itself, the others might never learn that the change is committed
		g.giveWay()
		return errLeaving
	}
	return nil
}

// following reports whether a member is reachable and receives this leader's log.
func (g *Group) following(node uint64) bool {
	return g.env.silence(node) <= g.env.electionTime() && g.caughtUp(node) == nil && !g.reportsDoubt(node)
}

func (g *Group) matchOf(node uint64) (match uint64) {
	g.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == node {
			match = p.Match
		}
	})
	return match
}

// confChange returns the Raft configuration change for a membership request.
func (g *Group) confChange(q request) *pb.ConfChangeV2 {
	kind := map[uint64]pb.ConfChangeType{
		verbAdd: pb.ConfChangeAddLearnerNode, verbHost: pb.ConfChangeAddLearnerNode, verbDemote: pb.ConfChangeAddLearnerNode,
		verbPromote: pb.ConfChangeAddNode, verbSwap: pb.ConfChangeAddNode,
		verbReaddress: pb.ConfChangeAddNode, // adding an existing voter changes only its address
		verbRemove:    pb.ConfChangeRemoveNode, verbRetire: pb.ConfChangeRemoveNode,
	}[q.verb]
	c := &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{{Type: kind.Enum(), NodeId: new(q.node)}}, Context: []byte(q.address)}
	switch q.verb {
	case verbRetire:
		c.Context = []byte(retired)
	case verbSwap:
		c.Changes = append(c.Changes, &pb.ConfChangeSingle{Type: pb.ConfChangeAddLearnerNode.Enum(), NodeId: new(q.other)})
	}
	return c
}
