package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Each site confirms a number of its own, so that a count shows whose messages a survivor has.
const (
	confirmedAtFirst = 3
	confirmedAtOther = 2

	forcedPromotionPath = "/api/link/promote?force=true"
)

// disaster is a pair whose site "a" confirms messages and fails, and whose site "b" is lost.
type disaster struct {
	linkedSites
	first, other string    // the sites' cluster ids before the failover
	began        time.Time // when "a" began to confirm
	diverged     time.Time // when "b" began to confirm
}

// sitePair describes the pair with which a disaster begins.
type sitePair struct {
	nodes   int // of site "a"; "b" has one
	link    Link
	witness bool
	// seasoned means that the sites have changed roles twice, so that both clusters stem from rejoins.
	seasoned bool
}

// switchOver swaps the roles of the sites, and returns the new ones.
func (p linkedSites) switchOver() linkedSites {
	p.Await("the switchover is done", func() error { return switchoverCommand(p.standby.contact()) })
	p.AwaitPair()
	return linkedSites{p.World, p.standby, p.primary}
}

func (c sitePair) start(w *World) *disaster {
	d := &disaster{linkedSites: linkedSites{w, w.addSiteOfGroups("a", c.nodes, 1), w.addSiteOfGroups("b", 1, 1)}}
	for _, n := range w.Nodes() {
		n.Export = func(*datadir.Dir, map[uint64]uint64, io.Writer, func()) ([]uint64, error) { return []uint64{1}, nil }
	}
	if c.witness {
		w.AddWitness()
	}
	c.link(w, d.primary, d.standby)
	w.AwaitReady()
	d.awaitCaughtUp()
	if c.witness {
		w.EnableFailover(d.primary)
	}
	if c.seasoned {
		d.switchOver().switchOver()
	}
	d.first = mustGet[api.Link](d.primary.contact(), "/api/link").Cluster
	d.other = mustGet[api.Link](d.standby.contact(), "/api/link").Cluster
	d.began = time.Now()
	d.primary.contact().storeWork(confirmedAtFirst)
	d.awaitCaughtUp()
	time.Sleep(11 * time.Second) // the nodes save the standby's positions every ten seconds
	return d
}

// failOver kills site "a", and has site "b" take over and confirm messages.
func (d *disaster) failOver() {
	d.primary.killNodes()
	if d.Witness == nil {
		d.standby.contact().mustSubmit(http.MethodPost, "/api/link/promote", "")
	}
	d.Await("site b admits clients", d.standby.contact().admitsClient)
	d.diverged = time.Now()
	d.standby.contact().storeWork(confirmedAtOther)
}

// loseOtherOnceFenced loses site "b" after a failover, and leaves site "a" running and fenced.
func (d *disaster) loseOtherOnceFenced() {
	d.failOver()
	if d.Witness != nil {
		d.standby.killNodes()
	}
	d.primary.Start()
	for _, n := range d.primary.Nodes {
		n.awaitText("/api/link", `"fenced":true`)
	}
	d.standby.killNodes()
}

// loseOtherWhen starts site "a" after a failover, and loses site "b" as soon as a condition holds.
func (d *disaster) loseOtherWhen(reached func() bool) {
	for began := time.Now(); !reached(); time.Sleep(2 * time.Millisecond) {
		if time.Since(began) > Timeout {
			d.Must("wait for the moment of the loss", errors.New("it has not come"))
		}
	}
	d.standby.killNodes()
}

// beginRejoin starts site "a", and asks site "b" to make it a standby.
func (d *disaster) beginRejoin() {
	d.primary.Start()
	d.standby.contact().mustSubmit(http.MethodPost, "/api/link/rejoin", "")
}

// hasFile reports whether a node's data directory has a file.
func (n *Node) hasFile(name ...string) bool {
	_, err := n.disk.Stat(path.Join(append([]string{dataDir}, name...)...))
	return err == nil
}

// hasRecordOf reports whether a node has accepted a plan to leave a cluster.
func (n *Node) hasRecordOf(cluster string) bool {
	record, _ := durable.Read(n.disk, path.Join(dataDir, "rejoin.json"), datadir.FileBytesMax) // there may be none yet
	return strings.Contains(string(record), `"left": "`+cluster)
}

// stoppedOptions kills the node, and returns the options of a command that works on its disk.
func (n *Node) stoppedOptions() node.Options {
	n.Kill()
	return node.Options{
		Config: n.Config, FS: n.disk, Version: "simulated", Logger: slog.New(slog.DiscardHandler), Gauges: n.gauges,
		Fatal: func(err error) { n.world.Errorf("an offline command at %s has a fatal error: %v", n.Name, err) },
	}
}

// wantPoint checks a stated recovery point: it must precede the lost messages, and not be vacuous.
func (d *disaster) wantPoint(point *int64) {
	d.t.Helper()
	if point == nil || *point < d.began.UnixMilli() || (!d.diverged.IsZero() && *point > d.diverged.UnixMilli()) {
		d.Errorf("the stated recovery point is %v, want one from %d to %d", deref(point), d.began.UnixMilli(), d.diverged.UnixMilli())
	}
}

func deref(point *int64) any {
	if point == nil {
		return "unknown"
	}
	return *point
}

// revive follows the remedy that a fenced node prints, and checks the loss that it states first.
func (d *disaster) revive(n *Node) {
	n.awaitText("/api/problems", "understudy standby promote --force --other-site "+d.other)
	n.mustRefuse(http.MethodPost, "/api/link/promote", "", "--force")
	plan := mustGet[api.LinkPlan](n, "/api/link/plan")
	d.wantPoint(plan.CompleteUntil)
	var p api.Promotion
	d.Await("the cluster is revived", func() error { return d.Operator.Call(n, http.MethodPost, forcedPromotionPath, nil, &p) })
	if !plan.Fenced || plan.GivesUp != d.other || p.Kind != api.PromotionRevived || p.Source != d.other {
		d.Errorf("the plan is %+v, and the report %+v", plan, p)
	}
	d.wantPoint(p.CompleteUntil)
}

// undoRejoin puts back the data of site "a"'s first cluster on a node, and leaves the node stopped.
func (d *disaster) undoRejoin(n *Node) {
	o := n.stoppedOptions()
	plan, err := node.PlanRecovery(context.Background(), o, d.first)
	d.Must("state the loss", err)
	d.wantPoint(&plan.CompleteUntil)
	d.Must("undo the rejoin", node.UndoRejoin(context.Background(), o, d.first))
}

// undoWaitingRejoin follows the remedy of a node that waits for its primary, and starts it again.
func (d *disaster) undoWaitingRejoin(n *Node, activity string) {
	remedy := "understudy recover --data DIR --former " + d.first + " --force"
	d.Await(n.Name+" says why it waits", func() error { return n.shows("/api/problems", false, activity, remedy) })
	_, err := node.ForceNewCluster(context.Background(), n.stoppedOptions(), false)
	if err == nil || !strings.Contains(err.Error(), remedy) {
		d.Errorf("a recovery in the middle of a rejoin returns %v", err)
	}
	d.undoRejoin(n)
	n.Start()
}

// recoverAlone loses all other nodes of a site, and makes a new cluster of one.
func (d *disaster) recoverAlone(n *Node, role string) {
	n.Site.killNodes()
	n.Site.Nodes = []*Node{n}
	o := n.stoppedOptions()
	plan, err := node.PlanRecovery(context.Background(), o, "")
	d.Must("state the loss", err)
	r, err := node.ForceNewCluster(context.Background(), o, false)
	d.Must("recover", err)
	if plan.Role != role || r.CompleteUntil != plan.CompleteUntil || r.CompleteUntil == 0 ||
		(role == api.RoleFenced && r.CompleteUntil > d.diverged.UnixMilli()) {
		d.Errorf("the plan is %+v, and the result %+v", plan, r)
	}
	n.Start()
}

// wantServed checks that every node of a site serves, and that the site has a number of messages.
func (s *Site) wantServed(messages int) {
	for _, n := range s.Nodes {
		s.world.Await(n.Name+" admits clients", n.admitsClient)
	}
	c := s.contact().openClient("")
	defer hangUp(c.conn)
	q, err := c.QueueDeclarePassive("work", true, false, false, false, nil)
	if err != nil || q.Messages != messages {
		s.world.Errorf("site %s has %d messages, want %d (error: %v)", s.Name, q.Messages, messages, err)
	}
}

// protectAgain pairs site "a" with a new site, and checks that this takes over with all messages.
func (d *disaster) protectAgain(messages int) {
	d.primary.contact().storeWork(1)
	_ = d.primary.contact().submit(http.MethodPost, removalPath, forced) // it reports absent nodes, but has revoked the keys
	next := linkedSites{d.World, d.primary, d.addSiteOfGroups("c", 1, 1)}
	if n := next.standby.Nodes[0]; d.Witness != nil {
		n.Config.Witness = d.primary.contact().Config.Witness
		n.Config.WitnessTokenFile = n.WriteFile("witness-token", "a simulated token")
	}
	ByInvitation(d.World, next.primary, next.standby)
	next.awaitCaughtUp()
	if d.Witness != nil {
		next.enableFailover()
	}
	next.primary.killNodes()
	if d.Witness == nil {
		next.standby.contact().mustSubmit(http.MethodPost, forcedPromotionPath, "")
	}
	next.standby.wantServed(messages + 1)
}

// survivor is a row of the table in cmd/internal/site/rejoin/DESIGN.md. escape loses site "b", and
// then makes site "a" serve.
type survivor struct {
	pair     sitePair
	escape   func(*disaster)
	messages int
}

var survivors = map[string]survivor{
	"fenced by the witness": {sitePair{nodes: 3, link: ByInvitation, witness: true}, escapeFence, confirmedAtFirst},
	"fenced by the standby": {sitePair{nodes: 1, link: ByToken}, escapeFence, confirmedAtFirst},
	"fenced for a switchover": {sitePair{nodes: 1, link: ByInvitation}, func(d *disaster) {
		n := d.primary.contact()
		d.standby.contact().mustSubmit(http.MethodPost, switchoverPath+"?wait=false", "")
		d.loseOtherWhen(func() bool { return n.shows("/api/link", true, `"step":"fenc`) == nil })
		d.revive(n)
	}, confirmedAtFirst},
	"a minority of a fenced site": {sitePair{nodes: 3, link: ByInvitation, witness: true}, func(d *disaster) {
		d.loseOtherOnceFenced()
		d.recoverAlone(d.primary.Nodes[1], api.RoleFenced)
		d.primary.contact().awaitText("/api/problems", "understudy failover claim --force")
		d.primary.contact().mustSubmit(http.MethodPost, failoverPath+"claim", forced)
	}, confirmedAtFirst},
	"a minority of a standby": {sitePair{nodes: 3, link: ByToken}, func(d *disaster) {
		d.finishRejoin()
		d.recoverAlone(d.primary.Nodes[1], api.RoleStandby)
		d.primary.contact().awaitSubmit(http.MethodPost, forcedPromotionPath, "")
	}, confirmedAtFirst + confirmedAtOther},
	"waiting to rewind": {sitePair{nodes: 3, link: ByInvitation, witness: true, seasoned: true}, func(d *disaster) {
		n := d.loseOtherDuringRejoin(func(n *Node) bool { return n.hasRecordOf(d.first) })
		d.undoWaitingRejoin(n, "waits for the primary")
		d.revive(n)
	}, confirmedAtFirst},
	"waiting for a snapshot": {sitePair{nodes: 1, link: ByToken}, func(d *disaster) {
		d.failOver()
		d.standby.contact().awaitSubmit(http.MethodPost, "/api/groups", `{"total":2}`) // so that no rewind is possible
		d.standby.contact().awaitText("/api/groups", `"group":2`)
		n := d.primary.Nodes[0]
		d.beginRejoin()
		d.loseOtherWhen(func() bool { return n.hasFile("link-seed.json") })
		d.undoWaitingRejoin(n, "downloading")
		d.revive(n)
	}, confirmedAtFirst},
	"rewound, without contact": {sitePair{nodes: 1, link: ByInvitation}, func(d *disaster) {
		n := d.loseOtherDuringRejoin(func(n *Node) bool { return n.hasFile("link-seed.json") })
		n.awaitText("/api/link/plan", "complete_until")
		if point := *mustGet[api.LinkPlan](n, "/api/link/plan").CompleteUntil; point > d.diverged.UnixMilli() {
			d.Errorf("the stated recovery point %d is after the failover", point)
		}
		n.mustSubmit(http.MethodPost, forcedPromotionPath, "")
	}, confirmedAtFirst},
	"set aside by a finished rejoin": {sitePair{nodes: 3, link: ByToken, seasoned: true}, func(d *disaster) {
		d.finishRejoin()
		d.primary.killNodes()
		for _, n := range d.primary.Nodes {
			d.undoRejoin(n)
		}
		d.primary.Start()
		d.revive(d.primary.contact())
	}, confirmedAtFirst},
}

func escapeFence(d *disaster) {
	d.loseOtherOnceFenced()
	d.revive(d.primary.contact())
}

// finishRejoin makes site "a" the standby after a failover, and then loses site "b".
func (d *disaster) finishRejoin() {
	d.failOver()
	d.beginRejoin()
	d.standby.contact().awaitText("/api/link/rejoin", `"state":"done"`)
	linkedSites{d.World, d.standby, d.primary}.awaitCaughtUp()
	d.standby.killNodes()
}

// loseOtherDuringRejoin loses site "b" when a node of site "a" has reached a step, and returns that
// node.
func (d *disaster) loseOtherDuringRejoin(reached func(*Node) bool) (first *Node) {
	d.failOver()
	d.beginRejoin()
	d.loseOtherWhen(func() bool {
		for _, n := range d.primary.Nodes {
			if reached(n) {
				first = n
			}
		}
		return first != nil
	})
	return first
}

func TestEverySurvivingCopyCanServeAndBeProtectedAgain(t *testing.T) {
	runCases(t, survivors, func(w *World, s survivor) {
		d := s.pair.start(w)
		s.escape(d)
		d.primary.wantServed(s.messages)
		d.protectAgain(s.messages)
	})
}

func TestASiteThatWasGivenUpChangesNothingUntilTheOperatorDecides(t *testing.T) {
	runCases(t, map[string]sitePair{
		"with a witness": {nodes: 1, link: ByInvitation, witness: true},
		"without":        {nodes: 1, link: ByInvitation},
	}, func(w *World, pair sitePair) {
		d := pair.start(w)
		escapeFence(d)
		revived, returned := d.primary.contact(), d.standby.Nodes[0]
		revived.storeWork(1)
		if !pair.witness {
			returned.Start()
			returned.awaitSubmit(http.MethodPost, "/api/link/rejoin", "")
			returned.awaitText("/api/problems", "at the other site: understudy standby rejoin")
			returned.awaitText("/api/link/rejoin", api.RejoinBlocked)
		}
		returned.Start()
		revived.awaitText("/api/problems", "run here: understudy standby rejoin")
		time.Sleep(40 * time.Second) // more than the interval between repeated fences
		w.Must("report the split brain", revived.shows("/api/problems", true, api.ProblemSplitBrain))
		d.primary.wantServed(confirmedAtFirst + 1)
		if l := mustGet[api.Link](returned, "/api/link"); l.Cluster != d.other || pair.witness == (returned.admitsClient() == nil) {
			w.Errorf("the site that has returned is %+v", l)
		}

		revived.mustSubmit(http.MethodPost, "/api/link/rejoin", "")
		revived.awaitText("/api/link/rejoin", `"state":"done"`)
		d.awaitCaughtUp()
		if pair.witness {
			d.awaitProtection()
		}
		w.Await("the split brain is over", func() error {
			if _, text, err := revived.getText("/api/problems"); err != nil || strings.Contains(text, api.ProblemSplitBrain) {
				return fmt.Errorf("the problems are %s (error: %v)", text, err)
			}
			return nil
		})
		if !returned.hasFile(datadir.FormerDir, d.other, datadir.LogDir) {
			w.Errorf("the data of the site that has returned is gone")
		}
	})
}
