package simulation

import (
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// openSlowPublisher connects a publisher without confirms, which answers a close only after lag.
func (n *Node) openSlowPublisher(vhost string, lag time.Duration) {
	conn, err := n.dialLate(vhost, lag)
	publish, _, err := openUnconfirmedOn(conn, err)
	n.world.Must("connect", err)
	n.world.Cleanup(func() { hangUp(conn) })
	n.world.Must("publish", publish("an event"))
	time.Sleep(noticeTime)
}

// openPadded is openUnconfirmed, but the first connection pads so many messages to 100 KiB.
func openPadded(messages int) eventsOpener {
	padding := amqp.Table{"padding": strings.Repeat("x", 100<<10)}
	return func(n *Node, vhost string) (func(string) error, func(), error) {
		conn, err := n.dialAMQP(vhost, nil)
		if err != nil {
			return nil, nothing, err
		}
		left := messages
		messages = 0
		ch, err := conn.Channel()
		return func(body string) error {
			message := amqp.Publishing{Body: []byte(body)}
			if left > 0 {
				left--
				message.Headers = padding
			}
			return ch.Publish("", "events", false, false, message)
		}, func() { _ = conn.Close() }, err
	}
}

// longestPause sends one request after another until the operation has ended, and returns the longest wait for a reply.
func (a *idleApplication) longestPause(operation func()) (longest time.Duration) {
	ended := make(chan struct{})
	a.world.running.Go(func() {
		defer close(ended)
		operation()
	})
	for {
		began := time.Now()
		a.world.Must("get a reply", a.request())
		longest = max(longest, time.Since(began))
		select {
		case <-ended:
			return longest
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func TestAPlannedCloseStoresTheBacklogThatASlowClusterLeavesInASocket(t *testing.T) {
	const bytesPerSecond = 1 << 20
	Run(t, 1, func(w *World) {
		only, other := startWithOnlyReplica(w, 120)
		w.Clients.SetSendBuffer(8 * bytesPerSecond)
		widen := w.Network.LimitBandwidth(other.Name, only.Name, bytesPerSecond)
		widenDetour := w.Network.LimitBandwidth(other.Name, only.Site.without(only, other)[0].Name, bytesPerSecond)
		other.wantNoLossOf(openPadded(math.MaxInt), "single", inTurn(other.Stop, widen, widenDetour))
	})
}

func TestAPlannedCloseStoresTheBacklogThatASlowNetworkLeavesInASocket(t *testing.T) {
	Run(t, 1, func(w *World) {
		_, other := startWithOnlyReplica(w, 30)
		widen := w.Network.LimitBandwidth("clients", other.Name, 1<<20)
		other.wantNoLossOf(openPadded(100), "single", inTurn(other.Stop, widen))
	})
}

func TestAStopWithoutTheStandbyLosesNoUnconfirmedPublishAndEndsInTime(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1).start()
		stopping := p.primary.Nodes[0]
		stopping.stopTime = stopping.Config.Drain()
		stopping.mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"sync"}`))
		stopping.holdJob("")                                              // it takes half of the stop's time
		w.Network.SetDelay("clients", stopping.Name, 50*time.Millisecond) // so that a reset finds publishes under way
		slowly := func(n *Node, vhost string) (func(string) error, func(), error) {
			return openUnconfirmedOn(n.dialLate(vhost, 2700*time.Millisecond))
		}
		stopping.wantNoLossOf(slowly, "", func() {
			heal := p.cutLink()
			stopping.Stop()
			heal()
		})
	})
}

func TestAPlannedCloseOfASlowClientDoesNotPauseASidecar(t *testing.T) {
	const lag = 2500 * time.Millisecond
	runCases(t, map[string]func(linkedSites){
		"a switchover": func(p linkedSites) { p.standby.contact().mustSubmit(http.MethodPost, switchoverPath, "{}") },
		"a move": func(p linkedSites) {
			p.primary.contact().mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
			time.Sleep(3 * noticeTime)
		},
	}, func(w *World, operate func(linkedSites)) {
		p := addLinkedSites(w, 1, 1, 2).start()
		application := startBehindSidecar("app", w.Nodes(), false, false)
		p.primary.contact().openSlowPublisher("", lag)
		w.wantWithin("the longest pause", application.longestPause(func() { operate(p) }), lag/2)
	})
}

func TestAStopThatEndsAQuorumServesASidecarUntilTheExit(t *testing.T) {
	const lag = 2500 * time.Millisecond
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		kept, stopping := s.Nodes[0], s.Nodes[1]
		s.Nodes[2].Stop()
		kept.openSlowPublisher("", lag)
		defer beginStop(stopping)()
		time.Sleep(lag / 5) // the other node refuses direct clients by now
		began := time.Now()
		startBehindSidecar("app", []*Node{kept}, false, false)
		w.wantWithin("the first request", time.Since(began), lag/5)
	})
}
