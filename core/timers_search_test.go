package core_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var lateRuns = coretest.NewWalks("late", "./core -run TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives", 200, 1)

// Each seed runs two programs on time, and again with late Ticks, a small work budget and faults.
func TestDelaysOfTheBrokerChangeOnlyWhenAMessageArrives(t *testing.T) {
	lateRuns.Run(func(seed uint64, _ int) {
		punctual := newTimedRun(t, seed, core.New)
		want := punctual.finish()
		for _, c := range punctual.clients {
			if q, _ := punctual.d.Machine.Queue("/", c.name); q.Ready != c.results || len(punctual.harm) > 0 {
				t.Fatalf("on time, %s has %d of %d results: %q\n%s", c.name, q.Ready, c.results, punctual.harm, lateRuns.Again(seed))
			}
		}
		r := rand.New(rand.NewPCG(seed, 1))
		late := newTimedRun(t, seed, oneOf(r, core.NewFrugal, core.NewFrugal, core.NewThrifty, core.NewSlicing))
		if !slices.ContainsFunc(late.clients, func(c *timedClient) bool { return c.prompt }) {
			late.tickEvery = oneOf(r, int64(1), 200, 900)
		}
		var faults []string
		for range 1 + r.IntN(3) {
			late.pass(r.Int64N(9000))
			name := oneOf(r, slices.Sorted(maps.Keys(timedFaults))...)
			millis := oneOf(r, int64(7000), 25_000, 700_000)
			faults = append(faults, fmt.Sprint(name, " of ", millis, " ms"))
			timedFaults[name](late, millis)
		}
		if got := late.finish(); !slices.Equal(got, want) {
			t.Errorf("on time:\n%s\nafter %q:\n%s\n%s", without(want, got), faults, without(got, want), lateRuns.Again(seed))
		}
	})
}

// timedFaults each delay the broker for a number of milliseconds.
var timedFaults = map[string]func(*timedRun, int64){
	"stall":        (*timedRun).stall,
	"stalled disk": (*timedRun).stallDisk,
	"outage": func(x *timedRun, millis int64) {
		x.stall(millis)
		x.d.Restart()
		x.control(&entry.LeaderUp{Node: 1, Term: x.d.Index})
	},
	"alarm": func(x *timedRun, millis int64) {
		if slices.ContainsFunc(x.clients, func(c *timedClient) bool { return c.unbinds }) { // that does not wait for a pause
			return
		}
		if slices.ContainsFunc(x.clients, func(c *timedClient) bool { return c.works }) { // later, it counts as hung
			millis = min(millis, 20_000)
		}
		x.setAlarms(uint8(1 + x.d.Index%2))
		x.pass(millis)
		x.setAlarms(0)
	},
	"promotion": func(x *timedRun, millis int64) {
		if x.d.Machine.Link().Role != core.RolePromoted && x.disconnect() {
			x.d.Promote()
			x.stall(millis)
			x.control(&entry.LeaderUp{Node: 1, Term: x.d.Index}, &entry.NodeUp{Node: 1, Nonce: x.d.Index})
		}
	},
	"cancelled switchover": func(x *timedRun, millis int64) {
		if x.d.Machine.Link().Role != core.RolePromoted && x.disconnect() {
			id := fmt.Sprint(x.d.Index)
			x.control(&entry.LinkFence{Cluster: coretest.SourceCluster, Switch: id})
			x.stall(millis)
			x.control(&entry.LinkFenceCancel{Cluster: coretest.SourceCluster, Switch: id})
		}
	},
	"move": func(x *timedRun, millis int64) {
		if !x.disconnect() {
			return
		}
		r := &x.move
		r.number++
		x.control(r.step(r.target(), entry.CopyArriving), r.step(r.origin, entry.CopyPaused))
		x.postponeClients(millis + 1)
		x.pass(millis)
		for r.progress().Phase != entry.CopyArrived {
			commands, _ := r.next()
			x.control(append(commands, &entry.Tick{})...)
		}
		x.control(r.step(r.origin, entry.CopyRetired), r.step(r.target(), entry.CopyServing), r.step(r.origin, entry.CopyDiscarded))
		r.origin = r.target()
	},
}

// timedRun plays the leader, the node and the clients.
type timedRun struct {
	d                   *coretest.Driver
	clients             []*timedClient
	move                relocation
	tickEvery, nextTick int64
	alarmed             bool
	got                 int      // the messages that clients have fetched
	harm                []string // refusals and lost sessions
}

type timedClient struct {
	timedProgram
	session, epoch uint64
	next           int64 // the time of its next step

	connected, attaching, open, blocked, deferred bool
}

func newTimedRun(t *testing.T, seed uint64, make func(uint64) *core.Machine) *timedRun {
	x := &timedRun{d: coretest.NewOf(t, make), tickEvery: 1}
	x.move = relocation{from: x.d, to: x.d, origin: entry.CopyKey{ID: "v1"}}
	x.control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"}, &entry.WatchStalls{})
	r := rand.New(rand.NewPCG(seed, 0))
	names := slices.Sorted(maps.Keys(timedPrograms))
	for i, choice := range r.Perm(len(names))[:2] {
		name := names[choice]
		p := timedProgram{name: name, random: r, attach: entry.Attach{Request: uint64(i), Vhost: "/", Key: name, Expiry: 12}}
		p.queue("")
		p.sleep(r.Int64N(4000))
		timedPrograms[name](&p)
		x.clients = append(x.clients, &timedClient{timedProgram: p})
	}
	return x
}

func (x *timedRun) control(commands ...entry.Command) { x.follow(x.d.Control(commands...)) }

func (x *timedRun) follow(effects []core.Effect) {
	for _, e := range effects {
		switch e.Kind {
		case core.EffectRefused:
			x.harm = append(x.harm, e.Text)
		case core.EffectAttached:
			c := x.clients[e.Request]
			if c.session != 0 && c.attach.Key != "" && e.State == core.StateNew {
				x.harm = append(x.harm, c.name+" has lost its session")
			}
			c.session, c.epoch = e.Session, e.Epoch
			c.connected = true
			c.attaching, c.open, c.deferred = false, false, false
		case core.EffectGot:
			x.got++
		case core.EffectBacklog:
			for _, c := range x.clients {
				if c.session == e.Session {
					c.deferred = e.Active
				}
			}
		}
	}
}

func (x *timedRun) setAlarms(alarms uint8) {
	incarnation, _, _ := x.d.Machine.Incarnation(1)
	x.control(&entry.NodeAlarm{Node: 1, Incarnation: incarnation, Alarms: alarms})
	x.alarmed = alarms != 0
}

// postponeClients assumes the worst: each client needs an answer of the broker before its own time runs.
func (x *timedRun) postponeClients(millis int64) {
	for _, c := range x.clients {
		if !c.hasty || len(c.steps) > 1 {
			c.next = max(c.next, x.d.Stamp) + millis
		}
	}
}

func (x *timedRun) stall(millis int64) {
	x.postponeClients(millis)
	x.d.Stamp += millis
}

// stallDisk lets the leader stamp the entries of other clients and one Tick, although nothing commits.
func (x *timedRun) stallDisk(millis int64) {
	x.postponeClients(millis)
	due := x.d.Machine.NextDeadline()
	for end := x.d.Stamp + min(millis, 60_000); x.d.Stamp < end; millis -= 500 {
		x.d.Stamp += 500
		if due != 0 && due <= x.d.Stamp {
			x.control(&entry.Tick{})
			due = 0
		}
		x.follow(x.d.Batch(1, &entry.Barrier{}))
		for _, c := range x.clients {
			if c.hasty && len(c.steps) == 1 && x.mayAct(c) && c.next <= x.d.Stamp {
				x.act(c)
			}
		}
	}
	x.d.Stamp += millis
}

// disconnect prepares for a fault that ends all connections, unless a client would not survive that.
func (x *timedRun) disconnect() bool {
	if slices.ContainsFunc(x.clients, func(c *timedClient) bool { return c.fragile }) {
		return false
	}
	x.follow(catchUp(x.d)) // the clients would have to resend their deferred commands
	for _, c := range x.clients {
		c.connected, c.blocked = false, false
	}
	return true
}

func (x *timedRun) mayAct(c *timedClient) bool {
	waits := c.attaching || (c.connected && c.deferred) || (c.blocked && x.alarmed)
	return len(c.steps) > 0 && !waits
}

// due returns when the leader must next propose a Tick or the records of dead letters, or 0.
func (x *timedRun) due() int64 {
	if len(x.d.Machine.Unread(1)) > 0 {
		return x.d.Stamp
	}
	return x.d.Machine.NextDeadline()
}

// pass lets a number of milliseconds go by. The clients come after a Tick that is due at the same time.
func (x *timedRun) pass(millis int64) {
	d := x.d
	for end := d.Stamp + millis; d.Stamp < end; {
		if due := x.due(); due != 0 && max(due, x.nextTick) <= d.Stamp {
			x.control(append(d.Letters(100), &entry.Tick{})...)
			x.nextTick = d.Stamp + x.tickEvery
		}
		next := end
		for _, c := range x.clients {
			for x.mayAct(c) && c.next <= d.Stamp {
				x.act(c)
			}
			if x.mayAct(c) {
				next = min(next, c.next)
			}
		}
		if due := x.due(); due != 0 {
			next = min(next, max(due, x.nextTick))
		}
		d.Stamp = max(d.Stamp+1, next)
	}
}

// act connects a client, or sends its commands up to its next sleep.
func (x *timedRun) act(c *timedClient) {
	if step := c.steps[0]; step.command == nil {
		c.next = x.d.Stamp + step.millis
		c.steps = c.steps[1:]
		return
	}
	if !c.connected {
		c.attaching = true
		x.follow(x.d.Batch(1, &c.attach))
		return
	}
	var batch []entry.Command
	add := func(command entry.Addressed) {
		command.Address(c.session, c.epoch)
		batch = append(batch, command)
	}
	if _, opens := c.steps[0].command.(*entry.SubscriberOpen); opens && c.open { // a subscriber has channels of its own
		add(&entry.ChannelClose{Ref: ref})
	} else if !opens && !c.open {
		add(&entry.ChannelOpen{Ref: ref})
		c.open = true
	}
	blocked := false
	for ; len(c.steps) > 0 && c.steps[0].command != nil; c.steps = c.steps[1:] {
		command := c.steps[0].command
		if blocked = x.alarmed && command.Kind() == entry.KindPublish; blocked {
			break
		}
		add(command)
		c.connected = command.Kind() != entry.KindDetach
	}
	if blocked != c.blocked {
		c.blocked = blocked
		add(&entry.Waiting{On: blocked})
	}
	x.follow(x.d.Batch(1, batch...))
}

// finish runs the programs and all timers to their end. It describes any harm, and the queues that remain.
func (x *timedRun) finish() (lines []string) {
	x.pass(1_500_000)
	if err := x.d.Machine.Audit(); err != nil || x.d.Machine.NextDeadline() != 0 {
		x.harm = append(x.harm, fmt.Sprint("a timer is left, or the audit fails: ", err))
	}
	for _, q := range coretest.Queues(&x.d.Machine.View, "/") {
		list, _, _ := x.d.Machine.Messages("/", q.Name, 0, 1000)
		var jobs []string
		for _, m := range list {
			var r message.Record
			_ = message.ParseRecord(x.d.Content(m.Loc, m.Size), &r) // a bad record has no body
			jobs = append(jobs, string(r.Body))
		}
		slices.Sort(jobs)
		lines = append(lines, q.Name+": "+strings.Join(jobs, " "))
	}
	slices.Sort(lines)
	lines = append(lines, fmt.Sprint(x.got, " fetched"))
	return append(lines, x.harm...)
}
