package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
)

// replicaHolders returns the nodes of a site that are no proxies.
func replicaHolders(s *Site) []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return n.Config.Role == config.RoleProxy })
}

// awaitGroup returns a group as the first node reports it, once it has a leader and no move.
func awaitGroup(w *World, id uint64) (g api.Group) {
	w.Await(fmt.Sprintf("group %d has a leader and no move", id), func() error {
		var groups []api.Group
		if err := w.Operator.Get(w.Nodes()[0], "/api/groups", &groups); err != nil {
			return err
		}
		if id >= uint64(len(groups)) {
			return errors.New("the group is unknown")
		}
		if g = groups[id]; g.Leader == 0 || g.Move != nil {
			return fmt.Errorf("its leader is %d, and its move %+v", g.Leader, g.Move)
		}
		return nil
	})
	return g
}

// reshuffleGroup gives a group another leader, and moves a replica if some node has none.
func reshuffleGroup(w *World, random *rand.Rand, id uint64) {
	g := awaitGroup(w, id)
	commands := []command{
		once(request(http.MethodPost, "/api/cluster/transfer-leader", api.Transfer{Group: id, ID: Pick(random, g.Voters)})),
	}
	if move, possible := anyMove(w, random, g); possible {
		commands = append(commands, once(request(http.MethodPost, "/api/cluster/moves", move)))
	}
	operate(w, random, fmt.Sprint("reshuffle group ", id), w.Nodes()[:1], commands...)()
	awaitGroup(w, id)
}

// anyMove returns a move of one of the group's replicas, if some node has none.
func anyMove(w *World, random *rand.Rand, g api.Group) (move api.NewMove, possible bool) {
	votes := func(n *Node) bool { return slices.Contains(g.Voters, n.Config.NodeID) }
	targets := slices.DeleteFunc(replicaHolders(w.Sites[0]), votes)
	if len(targets) == 0 || len(g.Voters) == 0 {
		return move, false
	}
	return api.NewMove{Group: g.Group, From: Pick(random, g.Voters), To: Pick(random, targets).Config.NodeID}, true
}

// InterruptMove is the fault in which a node of a busy group fails, if possible during a move. The
// site's network is slow until then: otherwise the steps of moves, pulls and feeds are so short
// that a failure seldom falls between two of them.
func InterruptMove(w *World, random *rand.Rand) (end func()) {
	views := w.Sites[0].views()
	if len(views) == 0 {
		return nothing
	}
	v, clients := Pick(random, views), Pick(random, w.workloads)
	g := Pick(random, slices.DeleteFunc(v.groups, func(g api.Group) bool { return !needs(clients, g.Group) }))
	delay := Between(random, 10*time.Millisecond, 50*time.Millisecond)
	setDelayWithin(w.Sites[0], delay)
	defer setDelayWithin(w.Sites[0], localDelay)
	move, possible := anyMove(w, random, g)
	if possible {
		err := request(http.MethodPost, "/api/cluster/moves", move)(v.node)
		w.Eventf("the operator has asked for the move %+v (error: %v)", move, err)
	}
	time.Sleep(Between(random, 0, 40*delay))
	uninvolved := func(n *Node) bool { return !slices.Contains([]uint64{g.Leader, move.From, move.To}, n.Config.NodeID) }
	victims := slices.DeleteFunc(soundNodes(w), uninvolved)
	if len(victims) == 0 {
		return nothing
	}
	n := Pick(random, victims)
	Pick(random, []func(){n.Kill, n.PowerOff})()
	if possible && n.Config.NodeID == move.To {
		err := request(http.MethodDelete, fmt.Sprint("/api/cluster/moves/", g.Group), nil)(Pick(random, views).node)
		w.Eventf("the operator has cancelled the move (error: %v)", err)
	}
	return n.Start
}

// awaitEndOfCancelledMoves waits until a site has no cancelled move, which needs no particular
// node. It returns as soon as the sound nodes are not one connected quorum of every group.
func awaitEndOfCancelledMoves(s *Site) {
	w := s.world
	w.Await("no cancelled move is left", func() error {
		views := slices.DeleteFunc(s.views(), func(v view) bool { return v.node.leaving.Load() })
		if !w.connected(views) || !majorityFor(nil, views) {
			return nil
		}
		for _, v := range views {
			for _, g := range v.groups {
				if g.Move != nil && g.Move.Step == "cancelling" {
					return fmt.Errorf("%s reports the move %+v", v.node.Name, g.Move)
				}
			}
		}
		return nil
	})
}

func setDelayWithin(s *Site, delay time.Duration) {
	s.world.Eventf("data within site %s takes %v", s.Name, delay)
	for _, n := range s.Nodes {
		for _, peer := range peersOf(n) {
			s.world.Network.SetDelay(n.Name, peer, delay)
		}
	}
}

// LoseNodeForGood is the operation that removes a node which has lost its power and never returns.
// Half of the time it is drained first. The planner must restore its replicas.
func LoseNodeForGood(w *World, random *rand.Rand) (end func()) {
	return alone(w, "placement", func(s *Site) func() {
		return harmNode(w, random, func(lost *Node) func() {
			if !survivesLossOfANode(s) {
				return nothing
			}
			lost.PowerOff()
			s.Nodes = slices.DeleteFunc(s.Nodes, func(n *Node) bool { return n == lost })
			var commands []command
			if random.IntN(2) == 0 {
				commands = append(commands, once(request(http.MethodPost, memberPath(lost)+"/drain", nil)), drained(lost))
			}
			commands = append(commands, request(http.MethodDelete, memberPath(lost), nil))
			return operate(w, random, "remove "+lost.Name+", which is lost", anyNode(w), commands...)
		})
	})
}

// survivesLossOfANode reports whether three nodes would remain, and no group may need all of its
// replicas, as those of the single and the memory class do.
func survivesLossOfANode(s *Site) bool {
	fragile := func(g api.Group) bool { return len(g.Voters) < 3 || defersSyncs(g.Class) }
	views := s.views()
	return len(replicaHolders(s)) > 3 && len(views) > 0 &&
		!slices.ContainsFunc(views, func(v view) bool { return slices.ContainsFunc(v.groups, fragile) })
}
