package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/link/wire"
)

// ballast is a number of messages that take many seconds to cross a path of narrowPath bytes per
// second.
const (
	ballast    = 20
	narrowPath = 64 << 10
	// sweepTime is enough for the sweep to discard a moved vhost's old copy.
	sweepTime = 5 * time.Second
)

func (c scriptedClient) storeBallast(queueType string) {
	c.declare(queueType, "ballast")
	for range ballast {
		c.store("ballast", strings.Repeat("x", narrowPath))
	}
}

// moveAndDiscard moves a vhost, and waits until its old copy is discarded.
func (n *Node) moveAndDiscard(vhost, move string) {
	n.mustSubmit(http.MethodPost, vhostMovePath(vhost), move)
	n.awaitText(vhostMovePath(vhost), api.VhostMoveDone)
	time.Sleep(sweepTime)
}

// moveBehindStandby moves the default vhost while the primary no longer waits for its standby. The
// standby then gets the entries that discard the old copy long before it has the new one.
func moveBehindStandby(w *World, moves []string) (p linkedSites, widen func()) {
	p = addLinkedSites(w, 1, 1, 3)
	n := p.primary.Nodes[0]
	n.Config.LinkHoldSeconds = 2
	p.start()
	n.storeBacklog()
	n.openClient("").storeBallast("quorum")
	p.awaitCaughtUp()
	heal := p.cutLink()
	for _, move := range moves {
		n.moveAndDiscard("%2F", move)
	}
	w.Network.Host(n.Name).SetSendBuffer(narrowPath / 4) // so that the system group does not queue behind the ballast
	widen = w.Network.LimitBandwidth(n.Name, p.standby.contact().Name, narrowPath)
	heal()
	p.standby.contact().awaitText(defaultMovePath, fmt.Sprintf(`"since":%d`, mustGet[api.VhostMove](n, defaultMovePath).Since))
	p.standby.contact().awaitText(defaultMovePath, api.VhostMoveDone)
	time.Sleep(sweepTime)
	return p, widen
}

var movesBehindStandby = map[string][]string{
	"group":          {toSecondGroup},
	"fragments":      {intoFragments},
	"two moves":      {toSecondGroup, `{"to_group":3}`},
	"there and back": {toSecondGroup, `{"to_group":1}`},
}

func TestAPromotedStandbyServesTheOldCopyUntilItHasTheNewOne(t *testing.T) {
	runCases(t, movesBehindStandby, func(w *World, moves []string) {
		p, _ := moveBehindStandby(w, moves)
		p.primary.contact().PowerOff()
		n := p.standby.contact()
		n.awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		n.checkBacklog()
		n.awaitText("/api/queues/%2F/ballast", fmt.Sprintf(`"messages_ready":%d,`, ballast))
		n.awaitText(defaultMovePath, "new copy was incomplete")
		n.moveAndDiscard("%2F", toSecondGroup)
		n.awaitText("/api/queues/%2F/ballast", fmt.Sprintf(`"messages_ready":%d,`, ballast))
	})
}

func TestAStandbyThatKeepsAnOldCopySaysSoAndCatchesUp(t *testing.T) {
	runCases(t, movesBehindStandby, func(w *World, moves []string) {
		p, widen := moveBehindStandby(w, moves)
		n := p.standby.contact()
		// Two groups that share the narrow path get their ballast at nearly the same time, so the wait can be brief.
		says := func() error { return n.shows("/api/link", true, "keeping the old copy of the moved vhost") }
		err := says()
		for end := time.Now().Add(Timeout); err != nil && time.Now().Before(end); err = says() {
			time.Sleep(pollInterval / 10)
		}
		w.Must("the standby says why it waits", err)
		widen()
		p.awaitCaughtUp()
		p.primary.contact().PowerOff()
		n.awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		n.awaitText("/api/queues/%2F/ballast", fmt.Sprintf(`"messages_ready":%d,`, ballast))
		n.awaitText(defaultMovePath, api.VhostMoveDone)
	})
}

// unevenPast is a backup that has the entries of some groups only, in the order of those groups.
type unevenPast struct {
	standby.Past
	groups []uint64
}

func (p unevenPast) Entries(ctx context.Context, each func(uint64, wire.Item) error) error {
	for _, wanted := range p.groups {
		err := p.Past.Entries(ctx, func(group uint64, item wire.Item) error {
			if group != wanted {
				return nil
			}
			return each(group, item)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// restoreUnevenly backs up a cluster of two data groups while change runs, and restores the entries
// of the given groups.
func restoreUnevenly(w *World, groups []uint64, before, change func(*Node)) *Node {
	s := w.addSiteOfGroups("a", 1, 2)
	original := s.Nodes[0]
	original.ServeLink()
	s.Start()
	w.AwaitReady()
	before(original)
	saved := FollowingBackup(w).(*backedUp)
	saved.Traffic.Finish()
	var list []*backup.Backup
	awaitBackup := func() {
		end := time.Now()
		w.Await("the backup has caught up", func() (err error) {
			list, err = backup.List(context.Background(), saved.place)
			if err != nil || len(list) == 0 || list[0].Until.Before(end) {
				return fmt.Errorf("the backups are %v (error: %v)", list, err)
			}
			return nil
		})
	}
	awaitBackup()
	change(original)
	awaitBackup()

	n := w.AddSite("restored", 1).Nodes[0]
	past, _, err := backup.Choose(list, "", time.Time{}, func(_, _ int64) {})
	w.Must("choose the backup", err)
	o := node.Options{
		Config: n.Config, FS: n.disk, Logger: slog.New(slog.DiscardHandler),
		Fatal: func(err error) { w.Errorf("the restore has a fatal error: %v", err) },
	}
	_, err = node.Restore(context.Background(), node.RestoreOptions{Options: o, Past: unevenPast{past, groups}})
	w.Must("restore the backup", err)
	n.Start()
	return n
}

func TestARestoreKeepsTheOldCopyUntilItHasTheNewOne(t *testing.T) {
	runCases(t, map[string][]uint64{"new copy absent": {0, 1}, "new copy late": {1, 0, 2}}, func(w *World, groups []uint64) {
		n := restoreUnevenly(w, groups, (*Node).storeBacklog, func(n *Node) {
			n.moveAndDiscard("%2F", toSecondGroup)
			n.createVhostInFirstGroup("later")
		})
		n.checkBacklog()
		if slices.Contains(groups, 2) {
			n.awaitText("/api/queues/later/after", `"messages_ready":1,`)
		}
	})
}

// createVhostInFirstGroup creates a vhost in group 1, with one message in the queue "after".
func (n *Node) createVhostInFirstGroup(name string) {
	n.Site.createVhost(name, "")
	if v := mustGet[api.Vhost](n, "/api/vhosts/"+name); v.Group != 1 {
		n.world.Errorf("the vhost is %+v", v)
	}
	c := n.openClient(name)
	c.declare("quorum", "after")
	c.store("after", "a message")
}

func TestAVhostWhoseDataIsMissingSaysSo(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := restoreUnevenly(w, []uint64{0}, func(*Node) {}, func(n *Node) {
			n.createVhostInFirstGroup("shop")
			n.moveAndDiscard("shop", toSecondGroup)
		})
		n.awaitText("/api/problems", api.ProblemVhostDataMissing)
		n.mustRefuse(http.MethodPut, "/api/vhosts/shop", "{}", "its data is missing")
		time.Sleep(sweepTime)
		w.Must("show the state", n.shows("/api/vhosts/shop", true, `"stopped"`, `"failed"`))
		if _, err := n.dialAMQP("shop", nil); err == nil || !strings.Contains(err.Error(), "is missing") {
			w.Errorf("a client gets %v", err)
		}

		w.Must("show the remedy", n.shows("/api/problems", true, `"critical"`, "understudy vhosts delete shop"))
		n.mustSubmit(http.MethodDelete, "/api/vhosts/shop", "")
		n.mustSubmit(http.MethodPut, "/api/vhosts/shop", "{}")
		n.openClient("shop").declare("quorum", "orders")
		n.awaitNoProblem(api.ProblemVhostDataMissing)
	})
}

func (n *Node) awaitNoProblem(id string) {
	n.world.Await(id+" has cleared", func() error {
		problems := mustGet[[]api.Problem](n, "/api/problems")
		if slices.ContainsFunc(problems, func(p api.Problem) bool { return p.ID == id }) {
			return fmt.Errorf("the problems are %+v", problems)
		}
		return nil
	})
}

func TestAStuckVhostMoveIsAProblemAndIsCounted(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 2).start()
		n, absent := p.primary.contact(), p.standby.contact()
		absent.Kill()
		n.mustSubmit(http.MethodPost, defaultMovePath, toSecondGroup)
		time.Sleep(10 * time.Minute)
		n.awaitText("/api/problems", api.ProblemMoveStuck)
		w.Must("name the cause", n.shows("/api/problems", true, "The move of vhost", "the old copy stays until"))
		if moves := n.samples()["understudy_node_moves"]; moves != 1 {
			w.Errorf("the metric counts %v moves", moves)
		}
		absent.Start()
		n.awaitNoProblem(api.ProblemMoveStuck)
	})
}

// awaitGroup returns soon after a Raft group meets a condition.
func (n *Node) awaitGroup(id uint64, goal string, meets func(api.Group) bool) {
	n.world.t.Helper()
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		g := mustGet[[]api.Group](n, "/api/groups")[id]
		if meets(g) {
			return
		}
		if time.Since(began) > Timeout {
			n.world.Must("wait until "+goal, fmt.Errorf("the group is %+v", g))
		}
	}
}

// The destination of the cancelled move is a learner that an earlier move has left behind.
func TestACancelledMoveKeepsTheOnlyCopyOfAStream(t *testing.T) {
	runCases(t, map[string]bool{"by the operator": true, "by the cluster": false}, func(w *World, byOperator bool) {
		s := w.addSiteOfGroups("a", 3, 1)
		s.replaceQuickly()
		s.Start()
		w.AwaitReady()
		w.Must("add a rule", s.setRule("one", placementRule{Vhosts: "^one$", Replicas: 1})(s.contact()))
		s.createVhost("one", "")
		const group = 2
		old := s.awaitLeaderOf(group)
		next := old.neighbour()
		n := next.neighbour()
		move := func(from, to *Node) string {
			return fmt.Sprintf(`{"group":%d,"from":%d,"to":%d}`, group, from.Config.NodeID, to.Config.NodeID)
		}
		old.openClient("one").storeBallast("stream")
		widen := w.Network.LimitBandwidth(old.Name, next.Name, narrowPath)
		n.awaitSubmit(http.MethodPost, "/api/cluster/moves", move(old, next))
		next.awaitGroup(group, "the vote has moved", func(g api.Group) bool { return slices.Contains(g.Learners, old.Config.NodeID) })
		old.Kill()
		widen()
		n.awaitSubmit(http.MethodPost, "/api/cluster/transfer-leader", fmt.Sprintf(`{"group":0,"id":%d}`, n.Config.NodeID))
		n.awaitGroup(group, "the move is dropped", func(g api.Group) bool { return g.Move == nil })
		n.mustRefuse(http.MethodDelete, fmt.Sprint("/api/cluster/members/", old.Config.NodeID), "", "the only one that has")

		heal := partition(w, []string{old.Name}, []string{next.Name})
		old.Start()
		n.awaitGroup(group, "the move back has begun", func(api.Group) bool {
			return n.submit(http.MethodPost, "/api/cluster/moves", move(next, old)) == nil
		})
		if byOperator {
			n.mustSubmit(http.MethodDelete, fmt.Sprint("/api/cluster/moves/", group), "")
		} else {
			old.Kill()
		}
		n.awaitGroup(group, "the move back has ended", func(g api.Group) bool { return g.Move == nil || g.Move.To != old.Config.NodeID })
		heal()
		old.Start()

		n.awaitGroup(group, "the learner is removed", func(g api.Group) bool { return len(g.Learners) == 0 })
		deliveries, err := next.openClient("one").Consume("ballast", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		w.Must("read the stream", err)
		for i := range ballast {
			if d := nextFrom(w, "a message of the stream", deliveries); len(d.Body) != narrowPath {
				w.Must("read the stream", fmt.Errorf("message %d has %d bytes", i, len(d.Body)))
			}
		}
	})
}
