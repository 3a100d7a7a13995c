package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/complete"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/transport"
)

const (
	settleInterval = 250 * time.Millisecond
	// predecessorWait is how long a node that has joined stays unready while its predecessor cannot be
	// removed.
	predecessorWait = 30 * time.Second
	// peersWait is the time within which a restarted node reaches the peers that are running.
	peersWait = 10 * time.Second
)

var errSettling = errors.New("the node has joined the cluster, and is taking up its vote")

// forming is the state of a node whose cluster comes from RabbitMQ's configuration.
type forming struct {
	discovery *discovery.Service // nil if the node takes no part in discovery
	joinAt    string             // the peer address of the cluster that an empty node must join, or ""
	settling  atomic.Bool        // the node has joined, and does not have its vote yet
	hadPeer   atomic.Bool
	attached  atomic.Pointer[time.Time] // when the groups of a node with discovery began to run
	seededNow bool                      // this process has loaded the initial snapshot
	filling   complete.Filling
	leaving
}

// openDiscovery returns nil if the node takes no part in discovery.
func (n *Node) openDiscovery() (*discovery.Service, error) {
	if n.plan.Discovery == nil {
		return nil, nil
	}
	port, err := peerPort(n)
	if err != nil {
		return nil, err
	}
	exposed := n.peerGuard != nil && !n.requiresPeerSecret()
	return discovery.Open(discovery.Options{
		Plan: *n.plan.Discovery, Transport: port, Exposed: exposed, Probed: admin.Probes(&n.adminHandler), Files: n.dir, Logger: n.log,
	})
}

// peerPort returns the options with which a node without a cluster opens its peer port.
func peerPort(n *Node) (transport.Options, error) {
	peerTLS, err := n.peerTLS()
	return transport.Options{
		Listen: n.plan.Peer, TLS: peerTLS, Guard: n.peerGuard, Network: n.o.Network, ConnectionsMax: n.shares.Peers, Logger: n.log,
	}, err
}

// showWaiting makes the admin port report why the node has no cluster yet.
func (n *Node) showWaiting(reason string) { n.serveStarting(isWaiting+"for its cluster: "+reason, nil) }

// prepareDiscovery opens the node's part in discovery, if it has one.
func (n *Node) prepareDiscovery() (err error) {
	if n.discovery, err = n.openDiscovery(); n.discovery != nil && err == nil {
		n.onClose(n.discovery.Close)
	}
	return err
}

// discover finds the cluster of an empty node.
func (n *Node) discover(ctx context.Context) (discovery.Place, error) {
	if n.plan.Discovery.Size != 1 || n.joinAt != "" {
		n.showWaiting(api.ErrFilling.Error() + ", and is asking the other nodes")
	}
	found, err := n.discovery.Find(ctx, n.joinAt, n.showWaiting)
	if found.ID != 0 {
		n.settling.Store(true)
		n.showWaiting(api.ErrFilling.Error())
	}
	return found, err
}

// inquired returns the function that answers other nodes' discovery.
func (n *Node) inquired() func(context.Context, []byte) []byte {
	return func(ctx context.Context, question []byte) []byte {
		if answer := n.rejoin.Answer(question); answer != nil {
			return answer
		}
		if answer := n.scrub.Answer(question); answer != nil {
			return answer
		}
		if answer := discovery.AnswerJoiner(ctx, question, n.declared, n.protectsPeerPort()); answer != nil {
			return answer
		}
		if n.discovery == nil {
			return discovery.AnswerLookout(question, n.ClusterID(), n.dir.Identity().Groups)
		}
		return n.discovery.Answer(ctx, question)
	}
}

// attachDiscovery lets other nodes join, once the groups run.
func (n *Node) attachDiscovery() error {
	if n.discovery != nil {
		n.attached.Store(new(time.Now()))
		n.discovery.Attach(member{n})
	}
	return nil
}

// settle makes a node that has joined a voter, and removes the stopped members that had its address.
func (n *Node) settle(ctx context.Context) {
	defer n.settling.Store(false)
	if !n.dir.Identity().Joined {
		return
	}
	for began := time.Now(); n.takeVote(ctx) != nil; {
		if !task.Sleep(ctx, min(formInterval+time.Since(began)/4, joinPause)) {
			return
		}
	}
	for began := time.Now(); ; {
		err := n.removePredecessors(ctx)
		if err == nil {
			return
		}
		pause := joinPause
		if time.Since(began) > predecessorWait {
			n.settling.Store(false)
			n.log.Warn("cannot remove the member that had this node's address", "error", err)
			pause = predecessorWait
		}
		if !task.Sleep(ctx, pause) {
			return
		}
	}
}

// takeVote promotes this node, unless the planner chooses the voters and the node replaces none.
func (n *Node) takeVote(ctx context.Context) error {
	if err := n.Ready(); err != nil && !errors.Is(err, errSettling) {
		return err
	}
	voters := n.groups.Status(groups.System).Voters
	replaces := slices.ContainsFunc(n.predecessors(), func(m api.Member) bool { return slices.Contains(voters, m.ID) })
	if n.mover.Planned() && !replaces && !n.isLearnerOfSmallGroup() {
		return nil
	}
	return n.management.Placement.PromoteMember(ctx, n.Name(), n.plan.Node)
}

// isLearnerOfSmallGroup reports whether this node is a learner of a group that cannot lose a voter.
func (n *Node) isLearnerOfSmallGroup() bool {
	return slices.ContainsFunc(n.groups.Statuses(), func(s replication.Status) bool {
		return len(s.Voters) < placement.TolerantVoters && slices.Contains(s.Learners, n.plan.Node)
	})
}

// predecessors returns the members that have this node's address, and do not run.
func (n *Node) predecessors() []api.Member {
	return slices.DeleteFunc(n.management.Cluster().Members, func(m api.Member) bool {
		return m.ID == n.plan.Node || m.Address != n.plan.Address() || m.Running
	})
}

func (n *Node) removePredecessors(ctx context.Context) (err error) {
	for _, m := range n.predecessors() {
		if failure := n.management.Placement.RemoveMember(ctx, n.Name(), m.ID, false); failure != nil {
			err = errors.Join(err, failure)
		} else {
			n.log.Info("this node has replaced the member that had its address", "removed", m.ID)
		}
	}
	return err
}

// hasPeer reports whether a second node votes, or a member was removed. It stays true for the process.
func (n *Node) hasPeer() bool {
	if n.hadPeer.Load() {
		return true
	}
	all := n.groups.Statuses()
	growing := func(s replication.Status) bool { return len(s.Voters) == 1 && len(s.Learners) > 0 }
	has := (len(all[groups.System].Voters) > 1 && !slices.ContainsFunc(all, growing)) || len(all[groups.System].Removed) > 0
	if has {
		n.hadPeer.Store(true)
	}
	return has
}

// missesPeers reports whether the node should have peers, and has never had one.
func (n *Node) missesPeers() bool {
	d := n.plan.Discovery
	return d != nil && (d.Size > 1 || (d.Size == 0 && n.dir.Identity().Provisional)) && !n.hasPeer()
}

// holdsClients reports whether clients must wait, because a confirmed message would have one copy
// where several are expected. A node that has served alone before continues to do so.
func (n *Node) holdsClients() bool {
	known := n.dir.Identity()
	return n.settling.Load() || (n.missesPeers() && (known.Provisional || known.Joined))
}

// Incomplete returns the reason why the node should not get clients although it works, or "": it
// should have peers, and has none.
func (n *Node) Incomplete() string {
	switch claimant := n.Claimant(); {
	case n.discovery == nil && claimant != "" && len(n.groups.Members()) == 1: // clients would be divided between two clusters
		return fmt.Sprintf("the node at %s belongs to another cluster, which has a member at this node's address", claimant)
	case n.discovery == nil || !n.groups.Registered(groups.System):
	case n.discovery.Rival() != "":
		return fmt.Sprintf("%s belongs to another cluster, which this node cannot join because it has data of its own", n.discovery.Rival())
	case n.missesPeers():
		return fmt.Sprintf("the node should have peers, but has none (%s)", n.discovery.Progress())
	}
	return ""
}

// Filling returns the reason why a node that began without data does not have it all yet, or "".
func (n *Node) Filling() string { return n.filling.Reason(n.groups, n.Ready) }

// AwaitsPeers reports whether a node that has restarted with its data has found no quorum since. It then
// passes RabbitMQ's basic checks, because its deployment may start the next node only after that.
func (n *Node) AwaitsPeers() bool {
	select {
	case <-n.ready:
		return false
	default:
	}
	since := n.attached.Load()
	if since == nil || time.Since(*since) < peersWait || n.draining.Load() || n.excluded() != nil || n.Filling() != "" {
		return false
	}
	absent := func(id uint64) bool { return id != n.plan.Node && !n.groups.Node().Reachable(id) }
	return slices.ContainsFunc(n.groups.Statuses(), func(s replication.Status) bool {
		present := slices.DeleteFunc(slices.Clone(s.Voters), absent)
		return s.Leader == 0 && len(s.Voters) > 0 && len(present) <= len(s.Voters)/2
	})
}

// member implements discovery.Member.
type member struct{ n *Node }

func (m member) Membership() discovery.Membership {
	n := m.n
	s := n.groups.Status(groups.System)
	x := discovery.Membership{
		Self: n.plan.Node, Groups: len(n.groups.Data()), Members: s.Addresses, Removed: s.Removed, Voters: len(s.Voters),
	}
	if x.Voters > 1 || (n.formed.Load() && n.isCaughtUp()) { // otherwise the claim is not known yet
		x.Cluster = n.ClusterID()
	}
	return x
}

func (m member) Claim() discovery.Claim {
	if !m.n.isCaughtUp() {
		return discovery.Firm
	}
	return m.n.claimOnCluster()
}

func (m member) Missing() (addresses []string) {
	for _, x := range m.n.management.Cluster().Members {
		if !x.Running && x.Address != m.n.plan.Address() {
			addresses = append(addresses, x.Address)
		}
	}
	return addresses
}

func (m member) CatchUp(ctx context.Context) error {
	n := m.n
	switch {
	case n.draining.Load() || n.givingWayTo.Load() != nil:
		return errors.New("it is stopping")
	case !n.formed.Load() || n.loader.pending.Load() != nil:
		return errForming
	}
	_, err := n.groups.CatchUp(ctx, groups.System)
	return err
}

func (m member) Add(ctx context.Context, id uint64, address string) error {
	return m.n.management.Placement.AddMember(ctx, m.n.Name(), api.NewMember{ID: id, Address: address})
}

func (m member) Serves() bool {
	s := m.n.management.Health.Service()
	return s.Active && s.Incomplete == "" && s.Avoid == ""
}

func (m member) ServeAlone() {
	if !m.n.dir.Identity().Provisional {
		return
	}
	if err := m.n.dir.EndProvisional(); err != nil {
		m.n.log.Warn("cannot record that this node serves alone", "error", err)
	}
}

func (m member) GiveWay(address string) {
	if m.n.givingWayTo.CompareAndSwap(nil, &address) {
		m.n.log.Warn("this new node has found its cluster, and restarts to join it", "at", address)
		m.n.restart()
	}
}
