package node

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/replication"
)

// loneNode returns the parts of a stopping node that decide whether it may leave its cluster.
func loneNode(t *testing.T, set *groups.Set, id datadir.Identity) *Node {
	dir, err := datadir.Open(vfs.NewMem(), t.TempDir(), datadir.Program{Version: "test", Level: entry.Level})
	groupstest.Must(t, err)
	t.Cleanup(func() { _ = dir.Close() })
	id.NodeID, id.Groups = 1, 1
	groupstest.Must(t, errors.Join(dir.Claim(id), dir.SetClusterID("ours")))
	n := &Node{groups: set, dir: dir, log: slog.New(slog.DiscardHandler)}
	n.plan = startup.Plan{State: startup.Found, Node: 1}
	n.draining.Store(true)
	n.givingWayTo.Store(new("rival"))
	return n
}

// hasLeft takes the first step of the node's next start, and reports whether that moves its data aside.
func hasLeft(t *testing.T, n *Node) bool {
	groupstest.Must(t, n.depart())
	return n.dir.Fresh()
}

func TestANodeWithAnyKindOfMessageDoesNotLeave(t *testing.T) {
	ref, table := entry.Ref{Session: 1, Epoch: 1, Channel: 1}, groupstest.Table
	declare := func(arguments ...[]byte) entry.Command {
		return &entry.QueueDeclare{Ref: ref, Name: "q", Durable: true, Arguments: slices.Concat(arguments...)}
	}
	publish, get := &entry.Publish{Ref: ref, Record: coretest.Record("", "q", nil, "x")}, &entry.Get{Ref: ref, Queue: "q"}
	stream := declare(table("x-queue-type", "stream"))
	retrying := declare(table("x-queue-type", "quorum"), table("x-delayed-retry-type", "all"), table("x-delayed-retry-min", int32(60_000)))
	device := entry.Ref{Session: 2, Epoch: 1, Channel: entry.ChannelReliable}
	for kind, commands := range map[string][]entry.Command{
		"no":             {stream, &entry.QueueDeclare{Ref: ref, Name: "empty"}},
		"ready":          {declare(), publish},
		"unacknowledged": {declare(), publish, get},
		"stream":         {stream, publish},
		"retried":        {retrying, publish, get, &entry.Settle{Ref: ref, Outcome: entry.Modified, First: 1, Last: 1}},
		"delayed": {
			&entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message", Arguments: table("x-delayed-type", "fanout")},
			&entry.Publish{Ref: ref, Record: coretest.Record("later", "", table("x-delay", int32(60_000)), "x")},
		},
		"retained": {
			&entry.Attach{Vhost: "/", Key: entry.SubscriberPrefix + "a", Expiry: 60}, &entry.SubscriberOpen{Ref: device},
			&entry.Publish{Ref: device, Retain: true, Record: coretest.Record("amq.topic", "t", nil, "x")},
		},
	} {
		groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
			c.Start()
			c.Nodes[0].Client("user")
			var encoded []byte
			for _, cmd := range commands {
				encoded = entry.Append(encoded, cmd)
			}
			groupstest.Must(t, c.Nodes[0].Replica(groupstest.Data).Submit(encoded, len(commands)))
			groupstest.Settle()
			n := loneNode(t, c.Nodes[0].Set, datadir.Identity{})
			groupstest.Must(t, n.takeStock())
			if empty := kind == "no"; hasLeft(t, n) != empty || (n.left.obstacle() == nil) != empty {
				t.Errorf("with %s messages the node has %+v, and has left: %v", kind, n.left, n.dir.Fresh())
			}
		})
	}
}

func TestOnlyANewOrProvisionalLoneNodeGivesWay(t *testing.T) {
	type facts struct{ failed, noRival, restarted, behind, provisional, expectsPeers, hadPeer, joined, linked, standby, peer bool }
	for x, want := range map[facts]struct {
		claim         discovery.Claim
		leaves, alone bool
	}{
		{}:                                    {discovery.New, true, true},
		{behind: true, joined: true}:          {discovery.New, true, true},
		{failed: true}:                        {discovery.New, false, false},
		{noRival: true}:                       {discovery.New, false, true},
		{hadPeer: true}:                       {discovery.Firm, false, true},
		{linked: true}:                        {discovery.Firm, false, true},
		{standby: true}:                       {discovery.Firm, false, true},
		{peer: true}:                          {discovery.Firm, false, false},
		{restarted: true, provisional: true}:  {discovery.Firm, false, true},
		{restarted: true, expectsPeers: true}: {discovery.Firm, false, true},

		{restarted: true, behind: true, joined: true}:                          {discovery.Firm, false, false},
		{restarted: true, provisional: true, expectsPeers: true}:               {discovery.Provisional, true, true},
		{restarted: true, provisional: true, expectsPeers: true, behind: true}: {discovery.Provisional, false, true},
	} {
		groupstest.Run(t, map[bool]int{false: 1, true: 2}[x.peer], func(t *testing.T, c *groupstest.Cluster) {
			c.Start()
			n := loneNode(t, c.Nodes[0].Set, datadir.Identity{Provisional: x.provisional, Joined: x.joined})
			n.draining.Store(!x.failed)
			n.hadPeer.Store(x.hadPeer)
			if x.restarted {
				n.plan.State = startup.Resume
			}
			n.groups.SetRegistered(groupstest.Data, !x.behind)
			n.caughtUp = n.isCaughtUp()
			switch {
			case x.noRival:
				n.givingWayTo.Store(nil)
			case x.expectsPeers:
				n.plan.Discovery = &discovery.Plan{Size: 3}
			case x.linked:
				n.cfg.LinkServeTokenFile = "token"
			case x.standby:
				c.MakeStandby(groups.System)
			case x.peer: // as while the peer is still joining the data groups
				groupstest.Must(t, n.groups.Node().TransferLeader(t.Context(), groupstest.Data, 1))
				groupstest.Must(t, n.groups.Node().Change(t.Context(), groupstest.Data, replication.Demote, 2, ""))
				groupstest.Settle()
			}
			groupstest.Must(t, n.takeStock())
			if claim := n.claimOnCluster(); claim != want.claim || hasLeft(t, n) != want.leaves || n.left.alone != want.alone {
				t.Errorf("%+v: the claim is %v, the node has %+v, and has left: %v", x, claim, n.left, n.dir.Fresh())
			}
		})
	}
}

// namedClusters is a locator for which a node's name says what it answers.
type namedClusters struct{ io.Closer }

func (namedClusters) Locate(_ context.Context, name string) (discovery.Located, error) {
	cluster, removed := strings.CutSuffix(name, " without us")
	at := discovery.Located{Address: name}
	if name == "down" {
		return at, errors.New("no answer")
	}
	at.Cluster = cluster
	if removed {
		at.Removed = []uint64{1}
	}
	return at, nil
}

func TestAStoppedNodeLeavesOnlyIfItIsEmptyOrWasRemoved(t *testing.T) {
	empty := holdings{alone: true, known: true}
	memberWith := func(peer string) holdings { return holdings{members: map[uint64]string{2: peer}} }
	for _, c := range []struct {
		has             holdings
		to, reset, join string
	}{
		{empty, "other", "leaves", "leaves"},
		{empty, "down", "leaves", "unavailable"},
		{empty, "", "leaves", "refused"}, // the node itself
		{holdings{alone: true}, "other", "refused", "refused"},
		{holdings{alone: true, known: true, messages: true}, "other", "refused", "refused"},
		{holdings{alone: true, known: true, paired: true}, "other", "refused", "refused"},
		{memberWith("ours"), "other", "stays", "refused"},
		{memberWith("down"), "down", "stays", "stays"},
		{memberWith("down"), "ours", "stays", "stays"},
		{memberWith("down"), "ours without us", "stays", "leaves"},
		{memberWith("other without us"), "other", "stays", "refused"},
		{memberWith("ours without us"), "other", "leaves", "leaves"},
		{memberWith("ours without us"), "down", "leaves", "unavailable"},
	} {
		outcome := func(decide func(resting, context.Context, api.Joining) (api.Departure, error)) string {
			n := loneNode(t, nil, datadir.Identity{})
			n.left = c.has
			switch d, err := decide(resting{n, n.dir, namedClusters{}}, t.Context(), api.Joining{Node: c.to}); {
			case hasLeft(t, n):
				return "leaves"
			case errors.As(err, new(api.Unavailable)):
				return "unavailable"
			case err != nil:
				return "refused"
			case d.Stays:
				return "stays"
			}
			return "nothing"
		}
		if reset, join := outcome(resting.reset), outcome(resting.join); reset != c.reset || join != c.join {
			t.Errorf("%+v: the reset gives %q, and the join %q", c, reset, join)
		}
	}
	if _, err := (resting{n: &Node{}}).join(t.Context(), api.Joining{}); err == nil {
		t.Error("a node joins without discovery")
	}
}

func TestADepartureMovesDataAsideOnlyOnce(t *testing.T) {
	n := loneNode(t, nil, datadir.Identity{})
	groupstest.Must(t, errors.Join(departure{Leave: true}.write(n.dir), n.depart()))
	if text, _ := n.dir.ReadFile(departureFile); string(text) != "{}" {
		t.Errorf("the record is still %s", text)
	}
	groupstest.Must(t, errors.Join(departure{Leave: true}.write(n.dir), n.depart())) // as after a crash before that update
	if aside, _ := n.dir.FS().List(n.dir.Path(datadir.LeftDir)); !slices.Equal(aside, []string{"ours"}) {
		t.Errorf("the node has set aside %v", aside)
	}
	groupstest.Must(t, n.dir.Claim(datadir.Identity{NodeID: 2, Groups: 1}))
	if hasLeft(t, n) {
		t.Error("the node has also left its next cluster")
	}
	groupstest.Must(t, n.dir.Replace(departureFile, []byte("{")))
	if n.depart() == nil {
		t.Error("a damaged record is ignored")
	}
}

func TestAGroupThatCannotBeReadCountsAsHoldingMessages(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		raft, n := c.Nodes[0].Node(), &Node{groups: c.Nodes[1].Set}
		groupstest.Must(t, raft.TransferLeader(t.Context(), groupstest.Data, 1))
		groupstest.Must(t, raft.Change(t.Context(), groupstest.Data, replication.Demote, 2, ""))
		groupstest.Must(t, raft.RetireReplica(t.Context(), groupstest.Data, 2))
		c.Await("node 2 has no replica", func(*groupstest.Node) bool { return !n.groups.Replica(groupstest.Data).Local() })
		if !n.mayHoldMessages() || !n.queuesMayHoldMessages(groupstest.Data, groupstest.Vhost) {
			t.Error("the group counts as empty")
		}
	})
}

// The record would give the new cluster the former one's id, and the node would refuse to start without that cluster's log.
func TestARestoredNodeLeavesTheRecordOfItsSnapshotBehind(t *testing.T) {
	n := loneNode(t, nil, datadir.Identity{})
	groupstest.Must(t, errors.Join(n.dir.Replace(standby.SeedFile, []byte(`{"whole": true}`)), departure{Leave: true}.write(n.dir)))
	groupstest.Must(t, n.depart())
	if seed, err := standby.WholeSeed(n.dir); seed != nil || err != nil {
		t.Errorf("the directory has %+v (error: %v)", seed, err)
	}
}
