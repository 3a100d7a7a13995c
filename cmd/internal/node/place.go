package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/rejoin"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/internal/founding"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file finds a node's place. Package startup decides; the node reads its directory, asks the questions, and
// carries out the plan.

// The files that mark a directory: see startup.Directory.
const (
	mustJoinFile = "must-join"
	aloneFile    = "began-alone"
)

// placeTimeout is how long a node with an empty data directory waits for an existing cluster to
// respond.
const placeTimeout = 3 * time.Second

// isWaiting begins the answers of a node that has no cluster yet. Released versions send it too, so it must
// not change.
const isWaiting = "the node is waiting "

// placing is the state with which a node finds its place. Only the start changes it.
type placing struct {
	plan     startup.Plan
	answers  startup.Answers
	rejoined startup.Rejoin
}

// founds reports whether this process began with an empty directory, to form a new primary.
func (n *Node) founds() bool { return n.plan.State == startup.Found }

// identityOf returns the part of a directory's facts that its identity has.
func identityOf(dir *datadir.Dir) startup.Directory {
	id := dir.Identity()
	if dir.Fresh() {
		return startup.Directory{}
	}
	return startup.Directory{
		Node: id.NodeID, Cluster: id.ClusterID, Groups: id.Groups, Joined: id.Joined, JoinedBefore: id.JoinedBefore,
		DefaultPort: !id.ReadsCookie,
	}
}

// decide makes the plan for the directory as it is, and the answers so far.
func (n *Node) decide() error {
	d := identityOf(n.dir)
	d.Rejoin = n.rejoined
	if d.Paired = n.keys.Paired(); n.keys.Pair().Follows {
		d.Follows = n.keys.Sources()
	}
	var errs [5]error
	d.MustJoin, errs[0] = n.dir.Has(mustJoinFile)
	d.BeganAlone, errs[1] = n.dir.Has(aloneFile)
	d.Departed, errs[2] = n.dir.Has(departureFile)
	d.AwaitsSnapshot, errs[3] = standby.IsExpected(n.dir)
	d.Seed, errs[4] = standby.UnfinishedSeed(n.dir)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if n.plan = startup.Decide(n.cfg.Start(), d, n.answers); n.plan.State == startup.Refuse {
		return n.plan.Reason
	}
	return nil
}

// findPlace asks and decides until the plan is final. Meanwhile the admin port reports why the node waits.
func (n *Node) findPlace(ctx context.Context) error {
	unasked := n.answers
	var logged time.Time
	for {
		switch p := n.plan; p.State {
		case startup.Ask:
			n.answers.Asked |= p.Question
			if err := n.ask(ctx, p.Question); err != nil {
				return errors.Join(explainPeerPort(err), p.Reason)
			}
		case startup.Wait:
			if time.Since(logged) > reasonLogged {
				logged = time.Now()
				n.log.Warn("the node is waiting for its cluster", "reason", p.Reason)
			}
			n.showWaiting(p.Reason.Error())
			if !task.Sleep(ctx, joinPause) {
				return fmt.Errorf("stopped before this node found its cluster: %w", p.Reason)
			}
			n.answers = unasked
		default:
			return n.takePlace()
		}
		if err := n.decide(); err != nil {
			return err
		}
	}
}

// ask adds the answer to a question to the node's answers.
func (n *Node) ask(ctx context.Context, q startup.Question) (err error) {
	switch a := &n.answers; q {
	case startup.AskJoinURLs:
		n.showWaiting(checksForCluster)
		a.Listed, _ = n.clusterAtJoin(ctx) // without an answer, a first member still asks the other members
	case startup.AskCallers:
		return n.askCallers(ctx, n.showWaiting)
	case startup.AskSeedCallers:
		a.SeedCalled, err = n.askSeedCallers(ctx)
	case startup.AskOtherSite:
		n.showWaiting("it checks whether the other site has data")
		a.Holder, err = rejoin.FindHolder(ctx, rejoin.Options{
			Config: n.cfg, Primary: n.plan.Primary, Host: n.linkHost, Dir: n.dir, Keys: n.keys, Logger: n.log,
		})
	case startup.AskDiscovery:
		a.Discovered, err = n.discover(ctx)
	case startup.AskInviter:
		return n.acceptInvitation(ctx)
	case startup.AskAdmission:
		a.Admitted, err = n.join(ctx)
	case startup.AskSites:
		return errRoleLost
	}
	return err
}

const checksForCluster = "it checks whether the cluster exists already"

// askCallers listens for the members of an existing cluster, and asks at the URLs that the plan watches.
func (n *Node) askCallers(ctx context.Context, show func(reason string)) error {
	port, err := peerPort(n)
	if err != nil {
		return err
	}
	waiting := show
	if reason := n.plan.Reason; reason != nil { // it has the remedy
		waiting = func(string) { show(reason.Error()) }
	}
	waiting(checksForCluster)
	ask := func(ctx context.Context) (bool, error) {
		listed, err := n.clusterAtJoin(ctx)
		if errors.Is(err, errLogin) { // a node that checks logins has a cluster
			return true, nil
		}
		return listed.Cluster != "", err
	}
	n.answers.Called, err = discovery.Lookout{Transport: port, Ask: ask, Waiting: waiting}.Search(ctx)
	if n.answers.Exists = errors.Is(err, founding.ErrExists); n.answers.Exists {
		return nil
	}
	return err
}

// askSeedCallers listens for the members of the standby whose initial snapshot the node has not finished.
func (n *Node) askSeedCallers(ctx context.Context) (discovery.Place, error) {
	port, err := peerPort(n)
	cluster, unreadable := standby.UnfinishedSeed(n.dir)
	if err = errors.Join(err, unreadable); err != nil {
		return discovery.Place{}, err
	}
	return discovery.Lookout{Transport: port, Waiting: func(string) {}, Cluster: cluster, Peers: n.rejoined.Peers}.Search(ctx)
}

// takePlace makes the directory fit a final plan.
func (n *Node) takePlace() error {
	p := &n.plan
	if p.Unattended && p.Discovery == nil && p.Node != n.cfg.NodeID {
		n.log.Info("this node replaces a removed node", "removed", n.cfg.NodeID, "node", p.Node)
	}
	if n.answers.Called.ID != 0 || n.answers.Exists {
		n.log.Warn("the data directory is empty, but the cluster exists: this node joins it")
	}
	if p.State == startup.Resume && n.cfg.PairFile != "" && n.rejoined.Sources == nil {
		n.linkPort.WarnOfUnusedInvitation(n.log)
	}
	if p.State == startup.Join || p.State == startup.Seed { // the cluster has had its first start, or its primary has
		if n.loader.pending.Swap(nil) != nil && p.Inherits {
			n.log.Info("--load-definitions is ignored at this start: a standby gets its definitions from the primary")
		}
	}
	if p.State == startup.Join {
		n.filling.Joined = n.dir.Fresh()
		if err := n.dir.Join(p.Node, p.Cluster, p.Groups); err != nil {
			return err
		}
	}
	if p.DiscardSeed {
		n.log.Warn("the data directory is a copy from before the standby cluster formed: this node joins that cluster")
		return standby.DiscardSeed(n.dir)
	}
	return nil
}

// claim gives the data directory this node's identity, or checks the one that it has.
func (n *Node) claim() error {
	want := datadir.Identity{NodeID: n.plan.Node, Groups: n.plan.Groups, Provisional: n.plan.Provisional, Balance: balanceNewClusters}
	if n.seed != nil && n.plan.State != startup.Join { // a standby has its primary's number of groups
		n.seeded = len(n.seed.Seed.Files)
		want.Groups = n.seeded - 1
		want.ClusterID = n.seed.Standby
		if !n.dir.Fresh() { // a rejoin claims the directory before the snapshot arrives
			if err := n.dir.SetGroups(want.Groups); err != nil {
				return err
			}
		}
	}
	return n.dir.Claim(want)
}

// forgetSearch removes the records that an empty node has needed. A node that has joined treats its
// definitions as at a later start, because the cluster has had its first.
func (n *Node) forgetSearch() error {
	if n.discovery != nil {
		if err := n.discovery.ForgetSeen(); err != nil {
			return err
		}
	}
	if err := n.forgetDeparture(); err != nil || n.plan.State != startup.Join || n.plan.Inherits {
		return err
	}
	return n.loader.takeDefinitions()
}

// awaitsCallers reports whether a single node listens for later members before it elects itself. With a witness,
// that wait would turn each restart into a failover, and the standby notices an older copy instead.
func (n *Node) awaitsCallers() bool {
	return !n.seededNow && n.plan.MayHaveGrown && (n.cfg.Witness == "" || len(n.rejoined.Peers) > 0)
}

// joinIfExcluded restarts a first member as a joining node if the cluster at --join exists without it, as after a restore
// into another node. The node could otherwise found a second cluster as soon as that one is away.
func (n *Node) joinIfExcluded(ctx context.Context) {
	for n.plan.Watch != nil && n.ClusterID() == "" && task.Sleep(ctx, joinPause) {
		listed, _ := n.clusterAtJoin(ctx)
		if listed.Cluster == "" || slices.Contains(listed.Members, n.plan.Node) || n.ClusterID() != "" {
			continue
		}
		if err := n.dir.Replace(mustJoinFile, nil); err != nil {
			n.log.Warn("cannot record that this node must join its cluster", "error", err)
			continue
		}
		n.log.Warn("the cluster exists without this node, which starts again to join it", "cluster", listed.Cluster)
		n.restart()
		return
	}
}

// leaveUnformed moves the files of a node's attempt to form a cluster aside, if it has seen that one exists without it.
func (n *Node) leaveUnformed() error {
	if n.dir.Fresh() || n.dir.Identity().ClusterID != "" || n.cfg.Join == "" {
		return nil
	}
	if mustJoin, err := n.dir.Has(mustJoinFile); !mustJoin {
		return err
	}
	return setAside(n.dir, n.log)
}

// becomeVoter makes this node a voter once it has caught up, if it has joined automatically, under
// an orchestrator or with --pair-file. It does nothing for a proxy, or if the placement planner
// chooses the voters.
func (n *Node) becomeVoter(ctx context.Context) {
	for n.plan.Unattended && !n.cfg.Proxy() {
		if n.Ready() == nil && (n.mover.Planned() || n.management.Placement.PromoteMember(ctx, n.Name(), n.plan.Node) == nil) {
			return
		}
		if !task.Sleep(ctx, joinPause) {
			return
		}
	}
}
