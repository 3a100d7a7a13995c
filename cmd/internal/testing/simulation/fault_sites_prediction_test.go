package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

const (
	// statusDelay is the time within which the status of failover must reflect a fault.
	statusDelay = 10 * time.Second
	// takeoverTime is the time within which a protected pair's standby serves, with a fast witness.
	takeoverTime = 6 * time.Second
	// alarmedTakeoverDelay is the time for which a standby with an alarm first waits for its primary.
	alarmedTakeoverDelay = time.Minute
	// quorumTakeoverTime is the time within which the standby must serve if the primary still runs,
	// but has lost a quorum.
	quorumTakeoverTime = takeoverTime + 7*time.Second
)

// LosePrimaryThatIsProtected is the fault in which the primary is lost if any node says that the
// pair is protected. The standby must then take over in time.
func LosePrimaryThatIsProtected(w *World, random *rand.Rand) (end func()) {
	return ifProtected(w, random, takeoverTime, func(primary *Site) func() { return primary.lose(random) })
}

// FadePrimaryThatIsProtected is the fault in which the standby's nodes lose contact with a
// protected primary one by one, and the primary is then lost. The standby must take over in time.
func FadePrimaryThatIsProtected(w *World, random *rand.Rand) (end func()) {
	return ifProtected(w, random, takeoverTime, func(primary *Site) func() {
		if w.sitesConnected() && w.hasQuorum(nil, primary.Other().views()) {
			return inTurn(primary.fade(random), primary.lose(random))
		}
		return primary.lose(random)
	})
}

// IsolatePrimaryThatIsProtected is the fault in which a protected primary is cut off, but keeps its
// clients. The standby must take over in time.
func IsolatePrimaryThatIsProtected(w *World, random *rand.Rand) (end func()) {
	return ifProtected(w, random, takeoverTime, (*Site).isolate)
}

// LoseQuorumThatIsProtected is the fault in which a protected primary loses the quorum of one
// group. The standby must take over in time.
func LoseQuorumThatIsProtected(w *World, random *rand.Rand) (end func()) {
	return ifProtected(w, random, quorumTakeoverTime, func(primary *Site) func() {
		voters := Pick(random, Pick(random, primary.views()).groups).Voters
		random.Shuffle(len(voters), func(i, j int) { voters[i], voters[j] = voters[j], voters[i] })
		var ends []func()
		for _, n := range primary.Nodes {
			if slices.Contains(voters[len(voters)/2:], n.Config.NodeID) {
				ends = append(ends, partition(w, []string{n.Name}, peersOf(n)))
				if n.sound() {
					n.PowerOff()
					ends = append(ends, n.Start)
				}
			}
		}
		return inTurn(ends...)
	})
}

// LoseStandbyThatIsProtected is the fault in which the standby is lost if any node says that the
// pair is protected, and the primary is not lost itself. The primary must confirm again in time.
func LoseStandbyThatIsProtected(w *World, random *rand.Rand) (end func()) {
	primary := protectedPrimary(w, random)
	if primary == nil {
		return nothing
	}
	if !w.hasQuorum(nil, primary.Site.views()) && !slices.ContainsFunc(primary.Site.Nodes, (*Node).saysProtected) {
		w.Eventf("the primary counts as lost, and the standby is about to take over")
		return nothing
	}
	end = primary.Site.Other().lose(random)
	time.Sleep(takeoverTime + 4*w.Witness.roundTrip() - probeTime)
	if err := primary.Site.confirmsWithin(probeTime + probeTrips*primary.Site.longestRoundTrip()); err != nil {
		w.Errorf("the primary does not serve after the loss of its standby: %v", err)
	}
	views := primary.Site.views()
	for _, clients := range w.workloads {
		if w.hasQuorum(clients, views) { // a protected primary may have a full disk under a group's only replica
			clients.AwaitProgress()
		}
	}
	return end
}

const (
	// probeTime is the time for a new client's login and first confirm, on a fast network.
	probeTime = time.Second
	// probeTrips is the number of round trips between nodes that these steps may take.
	probeTrips = 8
)

// longestRoundTrip returns the longest round trip between two nodes of a site.
func (s *Site) longestRoundTrip() (longest time.Duration) {
	for i, from := range s.Nodes {
		for _, to := range s.Nodes[:i] {
			longest = max(longest, s.world.Network.Delay(from.Name, to.Name)+s.world.Network.Delay(to.Name, from.Name))
		}
	}
	return longest
}

// confirmsWithin returns nil if some node of a site confirms a message in the default vhost.
func (s *Site) confirmsWithin(limit time.Duration) (all error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	nodes := s.Running()
	results := make(chan error, len(nodes))
	for _, n := range nodes {
		s.world.running.Go(func() { results <- n.probe(ctx) })
	}
	for range nodes {
		err := <-results
		if err == nil {
			return nil
		}
		all = errors.Join(all, err)
	}
	return fmt.Errorf("no node confirms: %w", all)
}

func (n *Node) probe(ctx context.Context) error {
	conn, err := amqp.DialConfig(n.AMQPURL(), configUntil(ctx, n.world))
	if err != nil {
		return err
	}
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return err
	}
	pending, err := ch.PublishWithDeferredConfirm("amq.direct", "", false, false, amqp.Publishing{})
	if err == nil && !pending.Wait() {
		err = errUnconfirmed
	}
	return err
}

// protectedPrimary waits until the status must reflect the faults, and returns a node of the
// primary if any node says that the pair is protected.
func protectedPrimary(w *World, random *rand.Rand) *Node {
	if w.mayMisjudge() {
		w.Eventf("the status may be outdated, because a link or a disk is slow")
		return nil
	}
	time.Sleep(statusDelay - noticeTime + Between(random, 0, time.Second))
	primary, _, err := w.FindPrimary()
	if err != nil || w.switching.Load() || !slices.ContainsFunc(w.Nodes(), (*Node).saysProtected) {
		w.Eventf("no node says that the pair is protected, or a switchover may be under way")
		return nil
	}
	return primary
}

func ifProtected(w *World, random *rand.Rand, limit time.Duration, harm func(primary *Site) (end func())) (end func()) {
	primary := protectedPrimary(w, random)
	if primary == nil {
		return nothing
	}
	end = harm(primary.Site)
	w.awaitTakeoverWithin(primary.Site.Other(), limit)
	for _, n := range primary.Site.Running() {
		if w.Operator.Get(n, "/health/active", nil) == nil {
			w.Errorf("%s accepts clients after the takeover", n.Name)
		}
	}
	w.awaitProgress()
	return end
}

func (n *Node) saysProtected() bool {
	var l api.Link
	if !n.sound() || n.world.Operator.Get(n, "/api/link", &l) != nil || l.Failover == nil || !l.Failover.Protected {
		return false
	}
	n.world.Eventf("%s says: %s", n.Name, l.Failover.Summary)
	return true
}

// AwaitTakeover fails the run unless a node of a standby accepts clients within takeoverTime, plus
// the time for four requests to the witness.
func (w *World) AwaitTakeover(standby *Site) { w.awaitTakeoverWithin(standby, takeoverTime) }

func (w *World) awaitTakeoverWithin(standby *Site, limit time.Duration) {
	hasAlarm := func(n *Node) bool { return n.diskFull.Load() || n.isLowOn("memory") || n.isLowOn("disk") }
	if slices.ContainsFunc(standby.Nodes, hasAlarm) {
		limit += alarmedTakeoverDelay
	}
	began := time.Now()
	w.Await("site "+standby.Name+" has taken over", func() (all error) {
		for _, n := range standby.Running() {
			err := w.Operator.Get(n, "/health/active", nil)
			if err == nil {
				return nil
			}
			all = errors.Join(all, err)
		}
		return fmt.Errorf("no node is active: %v", all)
	})
	if took := time.Since(began); took > limit+4*w.Witness.roundTrip() {
		w.Errorf("the takeover took %v", took)
	}
}

// StopNodeOfPairThatMayStop is the fault in which a node of either site is stopped if the cluster's
// may-stop check calls that safe. Clients that were served before must still be served.
func StopNodeOfPairThatMayStop(w *World, random *rand.Rand) (end func()) {
	time.Sleep(statusDelay - noticeTime)
	if !w.pairMustServe() {
		return nothing
	}
	return harmNode(w, random, func(n *Node) func() {
		var health api.Health
		err := w.Operator.Get(n, "/health/may-stop", &health)
		// A site's only node always passes the check, or it could never restart.
		clientsNeedSite := w.manual.Load() || slices.Contains(primaryNodes(w), n)
		if err != nil || (health.Reason == "single node cluster" && clientsNeedSite) {
			w.Eventf("%s is not stopped: %s (error: %v)", n.Name, health.Reason, err)
			return nothing
		}
		w.Eventf("%s says that it may stop", n.Name)
		return loseHarmlessly(n, func(n *Node) {
			n.Stop()
			time.Sleep(noticeTime) // the lease outlasts the stop
		}, w.workloads)
	})
}

// loss is a period whose confirmed messages a promotion has reported as possibly lost.
type loss struct{ from, until time.Time }

// lossCanBeChecked reports whether the pair replicates asynchronously, and each workload has plain
// queues, message groups or sidecars in one log. Only then does the manual promise that messages confirmed
// before the recovery point survive.
func lossCanBeChecked(w *World) bool {
	return twoSites(w) && !withWitness(w) && !slices.ContainsFunc(w.workloads, func(clients Clients) bool {
		switch clients.(type) {
		case *groupClients, *sidecarApplication:
			return false
		}
		t, ok := clients.(*Traffic)
		return !ok || t.Rules != nil || t.vhost.Fragments > 0
	})
}

// LosePrimaryAndPromote is the fault in which the primary is lost and the operator promotes the
// standby. Everything that was confirmed before the reported recovery point must survive.
func LosePrimaryAndPromote(w *World, random *rand.Rand) (end func()) {
	primary, link, err := w.FindPrimary()
	if err != nil || w.switching.Load() || w.rejoined(primary, link) != nil {
		return nothing
	}
	standby := primary.Site.Other()
	if standby.hadWrongClock || !w.hasQuorum(nil, standby.views()) {
		return nothing
	}
	end = primary.Site.lose(random)
	lost := loss{from: time.Now(), until: time.Now().Add(time.Second)}
	var report api.Promotion
	operate(w, random, "promote site "+standby.Name, standby.Running(), func(at *Node) error {
		return w.Operator.Call(at, http.MethodPost, forcedPromotionPath, nil, &report)
	})()
	for _, g := range report.Groups {
		since := w.began
		if g.MissingSince != nil {
			since = time.UnixMilli(*g.MissingSince)
		}
		if since.Before(lost.from) {
			lost.from = since
		}
	}
	w.Eventf("the promotion reports a recovery point %v ago", time.Since(lost.from))
	w.losses = append(w.losses, lost)
	w.awaitProgress()
	return inTurn(primary.Site.hideUntilReplaced, end)
}

// PromoteLaggingStandby is LosePrimaryAndPromote after the standby has received nothing for up to 3 s.
func PromoteLaggingStandby(w *World, random *rand.Rand) (end func()) {
	heal := CutSites(w, random)
	time.Sleep(Between(random, 0, 3*time.Second))
	return inTurn(heal, LosePrimaryAndPromote(w, random))
}

// hideUntilReplaced keeps the clients from each node of a former primary until that node is fenced
// or a standby. Without a witness, the manual leaves this to the operator.
func (s *Site) hideUntilReplaced() {
	w := s.world
	ctx, cancel := context.WithCancel(context.Background())
	w.Cleanup(cancel)
	for _, n := range s.Nodes {
		heal := w.Network.Partition([]string{n.Name}, []string{"clients"})
		w.running.Go(func() {
			defer heal()
			for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
				var l api.Link
				if w.Operator.Get(n, "/api/link", &l) == nil && (l.Role == api.RoleStandby || l.Fenced) {
					return
				}
			}
		})
	}
}
