package simulation

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// routingTime is the time after which a limping part must no longer hold up the clients of healthy nodes.
	routingTime = 45 * time.Second
	// Those then get a third of their normal confirms, or more. A loss that is too slight to move a leader costs less.
	observedTime = 15 * time.Second
	confirmsMin  = int64(observedTime/publishPause) / 3
	publishPause = 100 * time.Millisecond
)

// steadyPublisher sends up to ten messages of 4,000 bytes a second at one node, and reconnects after an error.
type steadyPublisher struct {
	node     *Node
	confirms atomic.Int64
}

// publishAtEachNode starts the publishers of a site, which run until the simulation ends.
func publishAtEachNode(s *Site) (all []*steadyPublisher) {
	w := s.world
	s.contact().storeWork(1)
	ctx, cancel := context.WithCancel(context.Background())
	w.Cleanup(cancel)
	for _, n := range s.Nodes {
		p := &steadyPublisher{node: n}
		all = append(all, p)
		w.running.Go(func() {
			for task.Sleep(ctx, 200*time.Millisecond) {
				_ = p.publish(ctx) // a limping node may close its clients
			}
		})
	}
	time.Sleep(noticeTime)
	return all
}

func (p *steadyPublisher) publish(ctx context.Context) error {
	conn, err := p.node.dialAMQP("", nil)
	if err != nil {
		return err
	}
	defer hangUp(conn)
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	for err == nil && task.Sleep(ctx, publishPause) {
		err = p.publishOne(ctx, ch)
	}
	return err
}

func (p *steadyPublisher) publishOne(ctx context.Context, ch *amqp.Channel) error {
	pending, err := ch.PublishWithDeferredConfirm("", "work", false, false, amqp.Publishing{Body: make([]byte, 4000)})
	if err != nil {
		return err
	}
	if acked, err := pending.WaitContext(ctx); !acked {
		return errors.Join(errUnconfirmed, err)
	}
	p.confirms.Add(1)
	return nil
}

// inHealthyMajority reports whether a node of a site of three has an unharmed path to a peer, in both directions.
func (n *Node) inHealthyMajority() bool {
	w := n.world
	return slices.ContainsFunc(n.Site.Nodes, func(peer *Node) bool { return peer != n && w.carries(n, peer) && w.carries(peer, n) })
}

// StarveNode is the fault in which a node runs for only 50 ms at a time. No other fault may strike the node meanwhile.
func StarveNode(w *World, random *rand.Rand) (end func()) {
	pause := Between(random, 200*time.Millisecond, 1500*time.Millisecond)
	return harmNode(w, random, func(n *Node) func() {
		w.Eventf("%s is paused for %v at a time", n.Name, pause)
		n.starved.Store(true)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			for task.Sleep(ctx, 50*time.Millisecond) {
				n.process.goroutines.Pause()
				task.Sleep(ctx, pause)
				n.process.goroutines.Resume()
			}
		})
		return func() {
			cancel()
			running.Wait()
			n.starved.Store(false)
		}
	})
}

var limpingParts = []Part[Fault]{
	{DropLargePackets, anyWorld},
	{LosePacketsAtNode, anyWorld},
	{ThrottleNode, anyWorld},
	{SlowDisk, anyWorld},
	{PauseNode, exactReplay},
	{StarveNode, exactReplay},
	{HarmPathToWitness, withWitness},
	{HarmPathToWitness, withWitness},
	{SlowWitness, withWitness},
}

func TestAHealthyMajorityServesPromptlyBesideALimpingPart(t *testing.T) {
	Run(t, 3, func(w *World) {
		random := w.Random("fault")
		Pick(random, []Shape{func(w *World) { startSiteOfGroups(w, 3, 1) }, unequalPair(3, 1)})(w)
		s := w.Sites[0]
		publishers := publishAtEachNode(s)
		fault := Pick(random, fitting(w, limpingParts))
		w.Eventf("the fault is %v", fault)
		w.target = s
		defer fault.Run(w, random)()
		time.Sleep(routingTime)
		for _, p := range publishers {
			p.confirms.Store(0)
		}
		time.Sleep(observedTime)
		for _, p := range publishers {
			if got := p.confirms.Load(); got < confirmsMin && p.node.inHealthyMajority() {
				w.Errorf("beside %v, the client of %s gets only %d confirms in %v", fault, p.node.Name, got, observedTime)
			}
		}
	})
}

// An election is allowed, because lost packets can hold up the heartbeats too.
func TestEqualLossOnAllPathsBlamesNoNode(t *testing.T) {
	Run(t, 2, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		publishAtEachNode(s)
		w.target = s
		defer LosePacketsInSite(w, w.Random("fault"))()
		for range 90 {
			time.Sleep(time.Second)
			for _, n := range s.Nodes {
				for _, p := range mustGet[[]api.Problem](n, "/api/problems") {
					if (p.ID == api.ProblemNetworkSlow && p.Node != "") || strings.Contains(p.Remedy, "MTU") {
						w.Errorf("%s reports %+v", n.Name, p)
						return
					}
				}
			}
		}
	})
}
