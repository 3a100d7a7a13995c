package failover

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

var seedFlag = flag.Int("seed", -1, "run only the simulation with this seed")

const simInterval = 200 * time.Millisecond

// simEntry is a simulated log entry: a change of whether confirms wait for the standby (a guard),
// or a publish or delivery that a client may have been told of.
type simEntry struct {
	guard *entry.Guard
	kind  string
}

type simCluster struct {
	site     Site // what a node that is up to date sees
	primary  *simCluster
	logs     [modelGroups][]simEntry
	released [modelGroups]int // entries that clients have been told of
	handed   [modelGroups]int // the last delivery that did not wait, in a variant
	replayed [modelGroups]int // entries of the primary
	nodes    [2]simNode
	leader   int
}

type simNode struct {
	Node
	site  Site
	epoch Time // the offset of the node's clock
	stale Time // until when the node is cut off from its cluster, without knowing it
	busy  Time // until when the node waits for its last action
	echo  [2]Time
}

// The kinds of fault. Each has a separate end time at each of the two sites.
const (
	siteDown = iota
	linkFrom
	witnessFrom
	quorumLost
	faultKinds
)

type simulation struct {
	rules
	random    *rand.Rand
	now       Time
	places    [2]*simCluster
	clusters  []*simCluster
	record    Record
	until     [faultKinds][2]Time
	events    []simEvent
	calm      bool
	quiet     Time // for how long the sites have been linked since the faults ended
	violation string
}

type simEvent struct {
	at Time
	do func()
}

func (x *simulation) fault(kind, place int) bool { return x.now < x.until[kind][place] }
func (x *simulation) chance(n int) bool          { return !x.calm && x.random.IntN(n) == 0 }
func (x *simulation) upTo(d Time) Time           { return Time(x.random.Int64N(int64(d))) }

// later schedules do, usually at once and occasionally after a long delay.
func (x *simulation) later(do func()) {
	if x.chance(12) {
		x.events = append(x.events, simEvent{x.now + x.upTo(12*time.Second), do})
	} else {
		do()
	}
}

func (x *simulation) newCluster(primary *simCluster) *simCluster {
	c := &simCluster{primary: primary, site: Site{
		Cluster: fmt.Sprint("cluster-", len(x.clusters)), Guards: make([]entry.Guard, modelGroups),
		Complete: true, Term: 1, OnLoss: 4 * time.Second,
	}}
	if primary != nil {
		c.site.Standby = true
		c.site.Source = primary.site.Cluster
		c.site.Generation = primary.site.Generation
	}
	x.restart(c)
	x.clusters = append(x.clusters, c)
	return c
}

func (x *simulation) restart(c *simCluster) {
	c.site.Term++
	for i := range c.nodes {
		c.nodes[i] = simNode{epoch: time.Hour + x.upTo(time.Hour), site: c.site}
	}
}

// disturb begins faults, leader changes and operators' commands at random.
func (x *simulation) disturb() {
	place := x.random.IntN(2)
	c := x.places[place]
	switch {
	case x.chance(25):
		kind := x.random.IntN(faultKinds)
		x.until[kind][place] = x.now + x.upTo(25*time.Second)
		if kind == siteDown {
			x.restart(c)
		}
	case x.chance(150): // the site is isolated
		end := x.now + x.upTo(25*time.Second)
		x.until[linkFrom], x.until[witnessFrom][place] = [2]Time{end, end}, end
	case x.chance(400):
		x.until[witnessFrom] = [2]Time{x.now + time.Minute, x.now + time.Minute}
	case x.chance(60):
		c.nodes[c.leader].stale = x.now + x.upTo(10*time.Second)
		c.leader = 1 - c.leader
		c.site.Term++
	case x.chance(200) && !c.site.Standby:
		c.site.State.Revision++
		set := &c.site.State.Settings
		set.Revision, set.Paused, set.PausedUntil = set.Revision+1, true, (x.now + x.upTo(20*time.Second)).Milliseconds()
	case x.chance(200) && c.site.Standby && x.linked() && c.site.State.Settings.Enabled:
		c.replay()
		c.primary.site.Stopped = true
		c.promote()
	}
}

func (x *simulation) up(place int) bool {
	return !x.fault(siteDown, place) && !x.fault(quorumLost, place)
}

func (x *simulation) linked() bool {
	return x.up(0) && x.up(1) && !x.fault(linkFrom, 0) && !x.fault(linkFrom, 1)
}

func (c *simCluster) setGuard(g int, guard entry.Guard) {
	c.site.Guards = slices.Clone(c.site.Guards) // nodes still refer to the old slice
	c.site.Guards[g] = guard
}

func (c *simCluster) replay() {
	for g := range c.logs {
		c.replayGroup(g)
	}
}

func (c *simCluster) replayGroup(g int) {
	for _, e := range c.primary.logs[g][c.replayed[g]:] {
		if e.guard != nil {
			c.setGuard(g, *e.guard)
		}
	}
	c.replayed[g] = len(c.primary.logs[g])
}

func (c *simCluster) promote() {
	if c.site.Standby {
		c.site.Standby, c.site.Guards = false, make([]entry.Guard, modelGroups)
		c.site.Generation++
	}
}

// replicate moves entries to the standby, and its position to the primary's gate.
func (x *simulation) replicate(place int) {
	c, other := x.places[place], x.places[1-place]
	if !x.linked() || c.primary != other {
		return
	}
	if !c.site.Standby { // the fence is delivered, and the former primary rejoins
		if other.site.Stopped, other.site.Fenced = true, true; x.random.IntN(10) == 0 {
			x.places[1-place] = x.newCluster(c)
		}
		return
	}
	for g := range c.logs {
		if !x.chance(3) {
			c.replayGroup(g)
		}
		if other.site.Guards[g].Standby == c.site.Cluster {
			other.released[g] = max(other.released[g], c.replayed[g])
		}
	}
}

// work has clients publish or consume on a node that serves.
func (x *simulation) work(c *simCluster) {
	g := x.random.IntN(modelGroups)
	kind := [...]string{"a confirmed message", "a delivery"}[x.random.IntN(2)]
	c.logs[g] = append(c.logs[g], simEntry{kind: kind})
	if !c.site.Guards[g].Holds() {
		c.released[g] = len(c.logs[g])
	} else if x.unheld && kind == "a delivery" {
		c.handed[g] = len(c.logs[g])
	}
}

func (x *simulation) runNode(place, i int) (violation string) {
	c := x.places[place]
	n := &c.nodes[i]
	now, current := x.now+n.epoch, x.now >= n.stale && x.up(place)
	if current {
		n.site = c.site
		n.site.Proven, n.site.Led = now, now
		if i != c.leader {
			n.site.Term = 0
		}
	}
	n.site.Wall = x.now.Milliseconds()
	n.Observe(&n.site, now)
	if current && !c.site.Stopped && n.Serves(&n.site, now) {
		if other := x.places[1-place]; other.primary == c && !other.site.Standby {
			return "both sites serve"
		}
		x.work(c)
	} else if current && !c.site.Stopped && !c.site.Standby && x.quiet > 15*time.Second {
		return "the primary refuses clients although all is well"
	}
	if c.site.Standby && x.now/simInterval%2 == 0 {
		x.beat(place, n, 0)
		x.beat(place, n, 1)
	}
	if n.Leads != 0 && x.now/simInterval%3 == 0 {
		x.callWitness(place, n, Record{})
	}
	if a := x.decide(&n.site, &n.Node, now); a.Kind != Wait && x.now >= n.busy {
		n.busy = x.now + simInterval
		x.act(place, n, a)
	}
	return x.violation
}

// send delivers a simulated message to the process that now runs on a node, unless the sites are
// disconnected.
func (x *simulation) send(from int, to *simNode, deliver func(now Time)) {
	if epoch := to.epoch; !x.fault(linkFrom, from) && !x.fault(siteDown, 1-from) {
		x.later(func() {
			if to.epoch == epoch {
				deliver(x.now + epoch)
			}
		})
	}
}

func (x *simulation) beat(place int, n *simNode, i int) {
	p := &x.places[1-place].nodes[i]
	note := n.Note(&n.site, x.now+n.epoch)
	echo := n.echo[i]
	epoch := p.epoch
	x.send(place, p, func(stamp Time) {
		if p.HearStandby(&p.site, note, stamp) && echo != 0 {
			p.Extend(echo + epoch)
		}
		answer := p.Note(&p.site, stamp)
		x.send(1-place, n, func(now Time) {
			if n.HearPrimary(&n.site, answer, now) {
				n.echo[i] = stamp - epoch
			}
		})
	})
}

// callWitness reads or writes the witness's record. The request and the response may each be late
// or lost.
func (x *simulation) callWitness(place int, n *simNode, write Record) {
	if x.fault(witnessFrom, place) {
		return
	}
	epoch := n.epoch
	asked := x.now + n.epoch
	floor := n.Known
	x.later(func() {
		wrote := write.Seq == x.record.Seq+1
		if wrote {
			x.record = write
		}
		r := x.record
		x.later(func() {
			switch {
			case n.epoch != epoch || x.chance(20):
			case wrote:
				n.Wrote(&n.site, r, asked, x.now+epoch)
			default:
				n.Read(&n.site, r, floor, asked, x.now+epoch)
			}
		})
	})
}

func (x *simulation) act(place int, n *simNode, a Action) {
	c := x.places[place]
	if a.Guard.Holds() && a.Guard.Standby == c.site.Source {
		x.violation = "the former primary is taken for the standby"
	}
	if a.Kind == Write {
		x.callWitness(place, n, a.Record)
		return
	}
	for g := range c.logs {
		x.later(func() {
			switch {
			case !x.up(place):
			case a.Kind == Save && a.State.Revision == c.site.State.Revision+1:
				c.site.State = a.State
			case (a.Kind == GuardAll || (a.Kind == GuardData && g > 0)) && x.over(a.Guard, c.site.Guards[g]):
				c.setGuard(g, a.Guard)
				if c.logs[g] = append(c.logs[g], simEntry{guard: &a.Guard}); !a.Guard.Holds() && !c.site.Stopped {
					c.released[g] = len(c.logs[g])
				}
			case a.Kind == FenceSelf:
				c.site.Stopped, c.site.Fenced = true, true
			case a.Kind == PromoteSelf:
				c.promote()
			}
		})
	}
}

// audit describes a confirm or delivery that a client has received and a promoted cluster has lost,
// or returns "".
func (x *simulation) audit() string {
	for _, c := range x.clusters[1:] {
		for g := 0; g < modelGroups && !c.site.Standby; g++ {
			p := c.primary
			if n := p.handed[g]; n > c.replayed[g] {
				return "a delivery is missing at " + c.site.Cluster
			}
			for _, e := range p.logs[g][min(c.replayed[g], p.released[g]):p.released[g]] {
				if e.guard == nil {
					return e.kind + " is missing at " + c.site.Cluster
				}
			}
		}
	}
	return ""
}

func (x *simulation) step() (violation string) {
	x.now += simInterval
	x.disturb()
	x.quiet += simInterval
	if !x.calm || !x.linked() {
		x.quiet = 0
	}
	events := x.events
	x.events = nil
	for _, e := range events {
		if e.at <= x.now {
			e.do()
		} else {
			x.events = append(x.events, e)
		}
	}
	for place := range x.places {
		x.replicate(place)
		for i := 0; i < 2 && violation == "" && !x.fault(siteDown, place); i++ {
			violation = x.runNode(place, i)
		}
	}
	return violation
}

func (x *simulation) protected() bool {
	return len(x.events) == 0 && slices.ContainsFunc(x.places[:], func(c *simCluster) bool {
		return c.site.Standby && obstacle(&c.site, x.record) == ""
	})
}

// simulate runs a primary and its standby through two minutes of faults, heals them, and waits
// until automatic failover is possible again.
func simulate(r rules, seed uint64) (x *simulation, violation string) {
	x = &simulation{rules: r, random: rand.New(rand.NewPCG(seed, 35))}
	first := x.newCluster(nil)
	x.places = [2]*simCluster{first, x.newCluster(first)}
	x.record = Record{Pair: "pair", Seq: 1, Active: first.site.Cluster}
	first.site.State = State{Settings: Settings{Revision: 1, Pair: "pair", Enabled: true}, Seen: x.record}
	for violation == "" && (x.now < 3*time.Minute || !x.protected()) {
		if x.calm = x.now > 2*time.Minute; x.now > 12*time.Minute {
			return x, "the pair is not protected again"
		}
		violation = x.step()
	}
	if lost := x.audit(); lost != "" {
		violation = lost
	}
	return x, violation
}

func TestSimulatedFailoversLoseNoConfirmAndEndProtected(t *testing.T) {
	from, runs := 0, 200
	if *long {
		runs = 10_000
	}
	if *seedFlag >= 0 {
		from, runs = *seedFlag, 1
	}
	var promotions uint64
	for seed := from; seed < from+runs; seed++ {
		x, violation := simulate(realRules, uint64(seed))
		if violation != "" {
			t.Fatalf("%s at %v, with the record %+v\nreplay: go test ./cmd/internal/site/failover -run Case16 -args -seed %d",
				violation, x.now, x.record, seed)
		}
		promotions += x.record.Generation
	}
	t.Logf("%d promotions in %d runs", promotions, runs)
	if runs > 1 && promotions < uint64(runs)/2 {
		t.Error("the runs are too quiet to show anything")
	}
}
