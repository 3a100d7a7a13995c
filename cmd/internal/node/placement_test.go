package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/replication"
)

// three starts a cluster of three nodes.
func three(t *testing.T) (nodes []*Node) {
	t.Helper()
	for _, c := range nodetest.Together(t, 3) {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	return nodes
}

// joined starts a node that joins the cluster of member.
func joined(t *testing.T, member *Node, id uint64, role string) *Node {
	t.Helper()
	c := settings(t, id)
	c.Join, c.Role = "http://"+address(member, protocolHTTP), role
	n := start(t, c)
	ready(t, n)
	return n
}

func isRefused(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || errors.As(err, new(api.Unavailable)) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want a refusal with %q", err, text)
	}
}

func memberRow(n *Node, id uint64) api.Member {
	members := n.management.Cluster().Members
	return members[slices.IndexFunc(members, func(m api.Member) bool { return m.ID == id })]
}

func TestAProxyServesClientsAndNeverGetsAReplicaOrAVote(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		proxy := joined(t, first, 2, config.RoleProxy)
		m := first.management
		ctx := t.Context()
		numbering(t, proxy)()
		isRefused(t, m.Placement.PromoteMember(ctx, "", 2), "is a proxy")
		isRefused(t, m.Placement.StartMove(ctx, "", api.NewMove{Group: 1, From: 1, To: 2}), "is a proxy")
		isRefused(t, m.Placement.SetDraining(ctx, "", 1, true), "add a node")
		isRefused(t, m.Placement.RemoveMember(ctx, "", 1, true), "last voter")
		succeeds(t, proxy.management.Placement.AddGroups(ctx, "", api.NewGroups{Total: 3}))
		if row := memberRow(first, 2); row.Role != api.RoleProxy || row.Weight != 0 ||
			len(row.Replicas) > 0 || len(proxy.groups.Locals()) != 1 {
			t.Errorf("the proxy is %+v, and has %d replicas", row, len(proxy.groups.Locals()))
		}
		if p := m.Placement.Placement(ctx); len(p.Moves)+len(p.Plan) > 0 {
			t.Errorf("the placement is %+v", p)
		}
	})
}

func TestRulesPlaceNewVhostsAndAddedGroupsSurviveARestart(t *testing.T) {
	t.Parallel()
	c, ctx := settings(t, 1), t.Context()
	n := start(t, c)
	ready(t, n)
	set := func(rules string) error {
		return n.management.SetGlobalParameter(ctx, "", "placement", json.RawMessage(rules))
	}
	isRefused(t, set(`{"eu":{"vhosts":"^eu-","replicas":2}}`), "placement.eu.replicas")
	succeeds(t, set(`{"eu":{"vhosts":"^eu-","groups":2,"replicas":1}}`))
	for _, name := range []string{"eu-a", "eu-b", "other", "eu-c"} {
		_, err := n.management.PutVhost(ctx, "", name, api.NewVhost{})
		succeeds(t, err)
		succeeds(t, n.management.Placement.AddGroups(ctx, "", api.NewGroups{Rule: "eu", Total: 2}))
	}
	isRefused(t, set(`{}`), "placement.eu: the rule cannot be removed")
	isRefused(t, n.management.Placement.AddGroups(ctx, "", api.NewGroups{Rule: "us", Total: 1}), "no rule")
	isRefused(t, n.management.Placement.AddGroups(ctx, "", api.NewGroups{Total: 300}), "at most 256 replicas")
	isRefused(t, n.management.Placement.AddGroups(ctx, "", api.NewGroups{Total: 5000}), "limit of 4096")
	if list := n.management.GlobalParameters(); len(list) != 1 {
		t.Errorf("the parameters are %s", list)
	}
	nodetest.Stop(t, n)
	n = start(t, c)
	ready(t, n)
	held := map[uint64]int{}
	for _, v := range n.management.Vhosts() {
		held[v.Group]++
		if strings.HasPrefix(v.Name, "eu-") != (v.Group > 2) || (v.Class == "single") != (v.Group > 2) {
			t.Errorf("vhost %s is in group %d, of class %s", v.Name, v.Group, v.Class)
		}
	}
	if len(held) != 4 || len(n.groups.Data()) != 4 || n.groups.Level(4) != n.groups.Level(0) {
		t.Errorf("the vhosts by group are %v; group 4 has level %d", held, n.groups.Level(4))
	}
}

func TestAMoveByHandEndsAfterItsTargetRestartsAndADrainEmptiesANode(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, ctx := three(t), t.Context()
		m := nodes[0].management
		isRefused(t, m.Placement.SetDraining(ctx, "", 2, true), "add a node")
		fourth := joinWithoutReplicas(t, nodes[0], 4)
		advances := numbering(t, nodes[0])
		group := nodetest.VhostOf(t, nodes[0], "/").Group
		move := api.NewMove{Group: group, From: 1, To: 4}
		eventually(t, "the move begins", func() bool { return m.Placement.StartMove(ctx, "", move) == nil })
		nodetest.Stop(t, fourth)
		fourth = start(t, fourth.cfg)
		eventually(t, "the move ends", func() bool { return len(nodes[0].mover.Moves()) == 0 && nodes[0].groups.Status(group).Remote })
		succeeds(t, m.Placement.StartMove(ctx, "", move))
		if s := fourth.groups.Status(group); !slices.Equal(s.Voters, []uint64{2, 3, 4}) || len(nodes[0].mover.Moves()) > 0 {
			t.Errorf("the voters are %v, and the moves %v", s.Voters, nodes[0].mover.Moves())
		}
		advances()

		closed := dial(t, nodes[1]).NotifyClose(make(chan *amqp.Error, 1))
		eventually(t, "the drain begins", func() bool { return m.Placement.SetDraining(ctx, "", 2, true) == nil })
		eventually(t, "node 2 is empty", func() bool {
			d, _ := m.Placement.Drain(ctx, 2)
			return d.Done
		})
		if reason := <-closed; reason == nil || !strings.Contains(reason.Reason, "node is drained") {
			t.Errorf("the client was closed with %v", reason)
		}
		eventually(t, "node 2 discards its replicas", func() bool { return len(nodes[1].groups.Locals()) == 1 })
		if nodes[1].Ready() == nil {
			t.Error("the drained node is ready")
		}
		advances()
		succeeds(t, m.Placement.SetDraining(ctx, "", 2, false))
		eventually(t, "node 2 is ready again", func() bool { return nodes[1].Ready() == nil })
		numbering(t, nodes[1])()
	})
}

func TestRecoverTakesOneGroupOrDiscardsThoseWithoutAReplica(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first, ctx := start(t, settings(t, 1)), t.Context()
		ready(t, first)
		second := joinWithoutReplicas(t, first, 2)
		kept := nodetest.VhostOf(t, first, "/").Group
		send(t, dial(t, first), "q", "kept")
		moves := func(m api.NewMove) {
			eventually(t, "the move begins", func() bool { return first.management.Placement.StartMove(ctx, "", m) == nil })
			eventually(t, "the move ends", func() bool { return len(first.mover.Moves()) == 0 })
		}
		moves(api.NewMove{Group: kept, To: 2})
		stop(t, second)
		eventually(t, "node 2 is down", func() bool { return first.management.Contacts.Down(2) > 0 })
		isRefused(t, first.management.Placement.RemoveMember(ctx, "", 2, false), "no quorum")
		stop(t, first)

		_, err := RecoverGroup(ctx, options(t, second.cfg), 3-kept, false)
		isRefused(t, err, "no replica")
		others, err := RecoverGroup(ctx, options(t, first.cfg), kept, false)
		if err != nil || !slices.Equal(others, []uint64{2}) {
			t.Fatalf("the other members are %v: %v", others, err)
		}
		again := start(t, first.cfg)
		ready(t, again)
		send(t, dial(t, again), "q", "later")
		succeeds(t, again.management.Placement.RemoveMember(ctx, "", 2, false))
		if again.ClusterID() != first.ClusterID() {
			t.Error("the cluster has another id")
		}

		_, err = ForceNewCluster(ctx, options(t, second.cfg), false)
		isRefused(t, err, "--discard-missing")
		r, err := ForceNewCluster(ctx, options(t, second.cfg), true)
		if err != nil || !slices.Equal(r.Discarded, []uint64{3 - kept}) {
			t.Fatalf("the groups %v were discarded: %v", r.Discarded, err)
		}
		c := second.cfg // with the settings of an orchestrator's node, whose id and groups came from the cluster
		c.NodeID = startup.Successor(c.NodeID, []uint64{c.NodeID})
		c.Cluster = fmt.Sprint(c.NodeID, "=", c.Peer)
		c.Groups++
		alone := start(t, c)
		ready(t, alone)
		_, err = alone.management.PutVhost(ctx, "", "new", api.NewVhost{})
		succeeds(t, err)
		if q, _ := alone.management.Queue("/", "q", api.Ranges{}); q.Messages != 1 || nodetest.VhostOf(t, alone, "new").Group == kept {
			t.Errorf("the queue has %d messages, or the new vhost is not in the empty group", q.Messages)
		}
	})
}

func TestChangesOfMembersAreAudited(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		joined(t, first, 2, config.RoleReplica)
		eventually(t, "node 2 is promoted", func() bool { return first.management.Placement.PromoteMember(t.Context(), "guest", 2) == nil })
		nodetest.Call(t, first, "POST", "/api/cluster/transfer-leader", `{"group":1,"id":1}`, 204)
		nodetest.Call(t, first, "DELETE", "/api/cluster/members/2", "", 204)
		lines := first.management.Audit(t.Context(), api.AuditAsk{Count: 100, Changes: true})
		for _, event := range []string{"member_added", "member_promoted", "leader_transferred", "member_removed"} {
			if !slices.ContainsFunc(lines, func(l api.AuditLine) bool { return l.Event == event && l.By == "guest" }) {
				t.Errorf("%s is missing from %+v", event, lines)
			}
		}
	})
}

func TestThePlannerKnowsTheSizeOfARemoteGroup(t *testing.T) {
	simulate(t, func(t *testing.T) {
		replica, other := withProxy(t, settings(t, 1))
		send(t, dial(t, replica), "work", strings.Repeat("x", 100_000))
		eventually(t, "the size is known", func() bool {
			other.management.Placement.Placement(t.Context())
			return other.mover.Cluster().Groups[home(other)].Bytes >= 100_000
		})
	})
}

// A paired standby adds all its nodes at once, while its first node is the only voter.
func TestOnlyTheFirstThreeNodesOfABalancedClusterGetEveryGroup(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		eventually(t, "balancing is on", first.mover.Balancing)
		for id := uint64(2); id <= 5; id++ {
			succeeds(t, first.mover.AddMember(t.Context(), id, settings(t, id).Peer, false))
		}
		eventually(t, "nodes 2 and 3 are the learners", func() bool {
			return slices.Equal(first.groups.Status(1).Learners, []uint64{2, 3})
		})
	})
}

// The planner promotes a node group by group. It must not become idle after the system group.
func TestThePlannerGivesEachOfThreeVotersItsVoteInEveryGroup(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := three(t)[0]
		eventually(t, "balancing is on", n.mover.Planned)
		ctx, raft := t.Context(), n.groups.Node()
		for _, group := range []uint64{1, groups.System} {
			eventually(t, "node 3 has lost its vote", func() bool {
				return errors.Join(raft.TransferLeader(ctx, group, 1), raft.Change(ctx, group, replication.Demote, 3, "")) == nil
			})
			eventually(t, "node 3 votes again", func() bool { return len(n.groups.Status(group).Voters) == 3 })
		}
		eventually(t, "the planner is idle again", func() bool { return n.mover.Cluster().Manual })
	})
}
