package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/testing/checker"
)

// defaultMovePath is the API path for moving the default vhost, which begins in group 1.
var defaultMovePath = vhostMovePath("%2F")

const (
	toSecondGroup = `{"to_group":2}`
	intoFragments = `{"fragments":2}`
	backlogLength = 20
)

// awaitMoveStep returns soon after the default vhost's move has reached a step.
func (n *Node) awaitMoveStep(step string) {
	n.world.t.Helper()
	var m api.VhostMove
	for began := time.Now(); n.world.Operator.Get(n, defaultMovePath, &m) != nil || m.Step != step; time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > Timeout {
			n.world.Must("wait for the step "+step, fmt.Errorf("the move is %+v", m))
		}
	}
}

// storeBacklog fills the queue "backlog", and leaves its first message unacknowledged.
func (n *Node) storeBacklog() {
	c := n.openClient("")
	c.declare("quorum", "backlog")
	for i := range backlogLength {
		c.store("backlog", fmt.Sprintf("%03d", i))
	}
	_, _, err := c.Get("backlog", false)
	n.world.Must("get a message", err)
}

// checkBacklog consumes the queue "backlog". Each message stored there earlier must arrive once and
// in order.
func (n *Node) checkBacklog() {
	n.world.Await("the vhost admits clients", n.admitsClient)
	n.awaitText("/api/queues/%2F/backlog", fmt.Sprintf(`"messages_ready":%d,`, backlogLength))
	if got := n.openClient("").take("backlog", 5, backlogLength); !slices.IsSorted(got) || len(slices.Compact(got)) != backlogLength {
		n.world.Errorf("the backlog is %v", got)
	}
}

func TestAMoveOutlastsAShortAlarm(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 2).Nodes[0]
		n.storeBacklog()
		n.shortage.Store(&shortage{resource: "disk", until: w.elapsed() + 50*time.Second})
		time.Sleep(noticeTime)
		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitText(defaultMovePath, "low on disk")
		n.awaitMoveStep(api.VhostMoveDone)
		n.checkBacklog()
	})
}

func TestAVhostMovesWithoutALossOrARepetition(t *testing.T) {
	runCases(t, map[string]string{"group": toSecondGroup, "fragments": intoFragments}, func(w *World, move string) {
		p := addLinkedSites(w, 3, 1, 2).withMemoryStore().start().protect()
		p.primary.eachRemotePath(func(local, remote string) { w.Network.SetDelay(local, remote, 100*time.Millisecond) })
		n, o := p.primary.contact(), QueueOptions()
		n.storeBacklog()
		o.BothProtocols = true
		clients := startTrafficAt(p.primary.Nodes, "", o)
		clients.AwaitProgress()
		n.mustSubmit(http.MethodPost, defaultMovePath, move)
		n.awaitMoveStep(api.VhostMovePausing)
		time.Sleep(replyTime)
		n.storeWork(1) // a new client waits, and is not refused
		n.awaitMoveStep(api.VhostMoveDone)
		n.mustSubmit(http.MethodPost, defaultMovePath, move)
		n.mustRefuse(http.MethodDelete, defaultMovePath, "", "too late")
		if clients.vhost = mustGet[api.Vhost](n, "/api/vhosts/%2F"); !slices.Contains(dataGroupsOf(clients.vhost), 2) {
			w.Errorf("the vhost is %+v", clients.vhost)
		}
		clients.AwaitProgress()
		clients.Finish()
		if r := checker.Check(clients.History, clients.Single); r.UnknownCame > 0 || acknowledgements(clients.History) != r.Confirmed {
			w.Errorf("a client would repeat a message: %v", r)
		}
		n.checkBacklog()
		w.Check(EqualReplicas, Healthy)
	})
}

func acknowledgements(h *checker.History) (count int) {
	for _, c := range h.Consumers {
		for _, d := range c.Deliveries {
			if d.AckSent {
				count++
			}
		}
	}
	return count
}

func TestAVhostsMoveSurvivesAFaultAtEveryStep(t *testing.T) {
	cases := map[string][]string{}
	for _, step := range []string{api.VhostMoveCopying, api.VhostMovePausing, api.VhostMoveSwitching, api.VhostMoveCleaning} {
		for _, fault := range []string{"crash", "failover"} {
			cases[fault+" while "+step] = []string{step, fault}
		}
	}
	runCases(t, cases, func(w *World, c []string) {
		p := addLinkedSites(w, 1, 1, 2).withMemoryStore().start().protect()
		n, random := p.primary.contact(), w.Random(strings.Join(c, " "))
		n.storeBacklog()
		move, clients := toSecondGroup, Clients(nil)
		if random.IntN(2) == 0 {
			traffic := p.startClients()
			move = intoFragments
			clients = traffic
			traffic.vhost.Fragments = 2
		} else {
			clients = startSessions(w, api.Vhost{}, w.Nodes())
		}
		n.mustSubmit(http.MethodPost, defaultMovePath, move)
		n.awaitMoveStep(c[0])
		time.Sleep(Between(random, 0, time.Second>>random.IntN(10)))
		n.Crash()
		if c[1] == "failover" {
			n = p.standby.contact()
		}
		n.Start()
		n.awaitText(defaultMovePath, api.VhostMoveDone)
		clients.AwaitProgress()
		n.checkBacklog()
		if r, named := clients.(*resumed); named {
			r.vhost.Name = "%2F"
		}
		clients.Finish()
	})
}

// The standby misses the end of the vhost's move in one group, and has it in the others.
func TestAPromotionDuringAVhostsMoveLeavesOneCopy(t *testing.T) {
	runCases(t, map[string]uint64{"system group": 0, "origin": 1, "destination": 2}, func(w *World, behind uint64) {
		p := addLinkedSites(w, 1, 3, 2).start()
		n, standby := p.primary.contact(), p.standby.contact()
		for group := range uint64(3) {
			leader := map[bool]int{false: 1, true: 3}[group == behind]
			standby.awaitSubmit(http.MethodPost, "/api/cluster/transfer-leader", fmt.Sprintf(`{"group":%d,"id":%d}`, group, leader))
		}
		n.storeBacklog()
		p.awaitCaughtUp()
		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitMoveStep(api.VhostMovePausing)
		time.Sleep(time.Second) // the move waits a second for the unacknowledged message
		partition(w, []string{n.Name}, []string{p.standby.Nodes[2].Name})
		n.awaitMoveStep(api.VhostMoveCleaning)
		time.Sleep(replyTime)
		n.PowerOff()
		standby.awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		w.Check(vhostMovesEnded)
		if again := slices.ContainsFunc(p.standby.Nodes, func(n *Node) bool {
			return n.timesLogged("step=switching") > 0
		}); again == (behind == 1) {
			w.Errorf("the standby has copied the vhost again: %v", again)
		}
		standby.checkBacklog()
	})
}

func TestAMovedVhostKeepsItsOldCopyForAnAbsentStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 2).start()
		n := p.primary.contact()
		n.storeBacklog()
		heal := p.cutLink()
		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitText(defaultMovePath, "the old copy stays until")
		n.checkBacklog()
		heal()
		n.awaitText(defaultMovePath, api.VhostMoveDone)
	})
}

func TestAMovedVhostsConfirmsStillWaitForTheStandby(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 2).start()
		n := p.primary.contact()
		n.mustSubmit(http.MethodPut, linkPolicyPath, linkPolicy(`{"link-confirm":"sync"}`))
		time.Sleep(noticeTime)
		n.storeBacklog()
		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitMoveStep(api.VhostMoveCleaning)
		c := n.openClient("")
		p.cutLink()
		pending := c.send("backlog", "held")
		time.Sleep(noticeTime)
		if pending.Acked() {
			w.Errorf("a message was confirmed without the standby")
		}
	})
}

func TestAVhostServesInItsOldGroupAfterACancelledOrStalledMove(t *testing.T) {
	runCases(t, map[string]bool{"cancelled": true, "stalled": false}, func(w *World, cancel bool) {
		s := startSiteOfGroups(w, 3, 1)
		s.contact().storeBacklog()
		w.Must("add a rule", s.setRule("solo", placementRule{Vhosts: "^/$", Replicas: 1})(s.contact()))
		target := s.awaitLeaderOf(2)
		n := target.neighbour()
		n.awaitSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitMoveStep(api.VhostMovePausing)
		target.Kill()
		time.Sleep(n.Config.Drain() / 2) // the pause follows the wait for the backlog's unacknowledged message
		began := time.Now()
		time.Sleep(2 * time.Second)
		if cancel {
			n.mustSubmit(http.MethodDelete, defaultMovePath, "")
			n.awaitText(defaultMovePath, api.VhostMoveCancelled)
		}
		n.checkBacklog()
		w.wantWithin("the pause", time.Since(began), 20*time.Second)
		target.Start()
		w.Check(vhostMovesEnded, EqualReplicas)
		if v := mustGet[api.Vhost](n, "/api/vhosts/%2F"); (v.Group == 1) != cancel {
			w.Errorf("the vhost is %+v", v)
		}
	})
}

func TestAMoveThatCannotSucceedIsRefused(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 1, 2)
		n := s.contact()
		for body, reason := range map[string]string{
			`{}`: "either", `{"to_group":2,"fragments":2}`: "either", `{"to_group":1}`: "there already", `{"to_group":9}`: "no group 9",
			`{"fragments":1}`: "from 2", `{"fragments":3}`: "groups add", `{"group":2}`: "group",
		} {
			n.mustRefuse(http.MethodPost, defaultMovePath, body, reason)
		}
		n.mustRefuse(http.MethodPost, vhostMovePath("missing"), toSecondGroup, "404")
		n.mustRefuse(http.MethodGet, defaultMovePath, "", "404")
		s.createVhost("wide", intoFragments)
		n.mustRefuse(http.MethodPost, vhostMovePath("wide"), toSecondGroup, "it is fragmented")

		c := n.openClient("")
		c.declareWith("brief", amqp.Table{"x-expires": 600000})
		n.mustRefuse(http.MethodPost, defaultMovePath, intoFragments, "queue 'brief' needs")
		n.openInFragment("", 0)
		n.mustRefuse(http.MethodPost, defaultMovePath, intoFragments, "named session")
	})
}

func TestASplitFailsAtAStreamThatIsDeclaredMeanwhile(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 2).contact()
		c := n.openClient("")
		n.storeBacklog()
		n.mustSubmit(http.MethodPost, defaultMovePath, intoFragments)
		w.Must("list the move at once", n.shows("/api/vhosts", true, `"move":`))
		n.awaitMoveStep(api.VhostMovePausing)
		c.declare("stream", "log")
		n.awaitMoveStep(api.VhostMoveFailed)
		n.mustRefuse(http.MethodPost, defaultMovePath, intoFragments, "queue 'log' is a stream")
		n.checkBacklog()
	})
}

func TestAVhostThatIsDeletedDuringItsMoveCanBeCreatedAgain(t *testing.T) {
	runCases(t, map[string]string{"pausing": api.VhostMovePausing, "cleaning": api.VhostMoveCleaning}, func(w *World, step string) {
		n := startSiteOfGroups(w, 1, 2).contact()
		n.storeBacklog()
		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		n.awaitMoveStep(step)
		w.Must("replace the vhost",
			errors.Join(n.submit(http.MethodDelete, "/api/vhosts/%2F", ""), n.submit(http.MethodPut, "/api/vhosts/%2F", "{}")))
		if queues := mustGet[[]api.Queue](n, "/api/queues/%2F"); len(queues) > 0 {
			w.Errorf("the new vhost has the queues %+v", queues)
		}
		n.storeWork(1)
	})
}
