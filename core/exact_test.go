package core_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

var exactStorms = coretest.NewWalks("exact", "./core -run TestExactSessionsMeetEverythingElse", 4800, 400)

func attachExact(id string, attempt, received uint64) *entry.AttachExact {
	x := &entry.AttachExact{Attempt: attempt, Received: received}
	x.Attach = entry.Attach{Vhost: "/", User: "u", Key: entry.ExactPrefix + id, Expiry: 30, Request: attempt}
	if attempt > 1 {
		x.Expect = entry.ExpectResume
	}
	return x
}

// exactClient records the effects of an exact session, each of which must always have the same content.
type exactClient struct {
	id, name string
	leased   bool
	seen     []string // by number, from 1
	received uint64
	reported uint64
	submits  uint64
	ref      entry.Ref
}

// exactStorm adds exact sessions to a storm.
type exactStorm struct {
	*storm
	clients  []*exactClient
	attempts map[uint64]*exactClient
	repeated int
}

func (x *exactStorm) observe(fx *core.Effects) func() {
	return func() {
		for i := range fx.List {
			x.note(fx.List[i])
		}
	}
}

func (x *exactStorm) note(e core.Effect) {
	if c := x.attempts[e.Request]; e.Kind == core.EffectAttached && e.Exact {
		c.ref = entry.Ref{Session: e.Session, Epoch: e.Epoch}
		c.received = e.Resumption().Received
		c.submits = 0
		x.clients = slices.Insert(x.clients, 0, c) // a named session passes to its newest client
	}
	if !e.Numbered {
		return
	}
	c := x.clients[slices.IndexFunc(x.clients, func(c *exactClient) bool { return c.ref.Session == e.Session })]
	c.received++
	if uint64(e.Sequence) != c.received {
		x.Fatalf("session %d got effect %d, want %d", e.Session, e.Sequence, c.received)
	}
	switch text := x.describe(seenByClients([]core.Effect{e})[0]); {
	case int(c.received) > len(c.seen):
		c.seen = append(c.seen, text)
	case text != c.seen[c.received-1]:
		x.Fatalf("effect %d was\n%s\nand is now\n%s", c.received, c.seen[c.received-1], text)
	default:
		x.repeated++
	}
}

// describe returns all of an effect that its client can see.
func (x *exactStorm) describe(e core.Effect) string {
	text := fmt.Sprintf("%+v %+v ", e.Extra, e.Status)
	if e.Size > 0 {
		e.Record = x.d.Content(e.Loc, e.Size)
	}
	for _, p := range e.Parts {
		text += string(x.d.Content(p.Loc, p.Size))
	}
	if e.Kind == core.EffectReading { // a move changes the vhost's part of a stream's number, which only the node sees
		e.Tag &= 1<<32 - 1
	}
	e.Content = core.Content{Number: e.Number, Record: e.Record}
	e.Status = nil
	e.Unsynced = false
	e.Session = 0
	e.Epoch = 0
	e.Node = 0
	return text + fmt.Sprintf("%+v", e)
}

func (c *exactClient) attach(attempt, received uint64, expect entry.Expect) entry.Command {
	x := attachLeased(c.id, attempt, received)
	x.Expect = expect
	x.Name = c.name
	x.Session = c.ref.Session
	if c.leased {
		return x
	}
	return &x.AttachExact
}

func (x *exactStorm) exactStep() {
	all := slices.DeleteFunc(x.sessions(false), func(s core.SessionInfo) bool {
		return !s.NamedExact && !strings.HasPrefix(s.Key, entry.ExactPrefix)
	})
	attempt := uint64(len(x.attempts) + 2)
	if len(all) < 3 || x.coin(15) {
		c := &exactClient{id: x.fresh("exact"), leased: !x.coin(3)}
		if c.leased {
			c.name = pick(x, "", "", "first name", "second name")
		}
		x.attempts[attempt] = c
		x.entry(1, c.attach(attempt, 0, entry.ExpectAny))
		return
	}
	s := pick(x, all...)
	c := x.clients[slices.IndexFunc(x.clients, func(c *exactClient) bool { return entry.ExactPrefix+c.id == s.Key || c.name == s.Key })]
	had := c.reported + x.r.Uint64N(uint64(len(c.seen))-c.reported+1)
	if s.Node == 0 || x.coin(2) {
		x.attempts[attempt] = c
		x.entry(uint64(1+x.one(2)), c.attach(attempt, had, entry.ExpectResume))
		return
	}
	c.reported = had
	c.submits++
	x.entry(s.Node, &entry.Advance{Ref: c.ref, Number: c.submits, Received: had, Progress: []byte(x.fresh("p")), Recovering: x.coin(20)},
		&entry.Echo{Ref: c.ref, Data: x.fresh("echo"), Status: x.coin(2)})
	if c.leased {
		x.entry(s.Node, x.leasedCommands(c.ref)...)
	}
}

// The random commands of TestEverythingTogether also reach exact sessions, while the vhost moves repeatedly.
func TestExactSessionsMeetEverythingElse(t *testing.T) {
	repeated := 0
	exactStorms.Run(func(seed uint64, operations int) {
		x := &exactStorm{attempts: map[uint64]*exactClient{}}
		x.storm = &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: exactStorms, calm: calm{off: true}}
		x.d = coretest.NewOf(x, pick(x, core.New, core.NewThrifty, core.NewNarrow, core.NewSliced(600, 10)))
		x.d.Audit = (*core.Machine).Audit
		x.d.Watch = x.observe
		x.storm.storm(0)
		r := &relocation{from: x.d, to: x.d, origin: entry.CopyKey{ID: "v1"}}
		for range operations {
			switch {
			case x.coin(100):
				r.number++
				x.relocate(r)
			case x.coin(6):
				x.exactStep()
			case x.coin(2):
				x.client()
			default:
				x.step()
			}
		}
		x.d.Watch = nil
		changePlaces(x.d)
		repeated += x.repeated
	})
	if repeated < exactStorms.Operations()/20 {
		t.Errorf("only %d effects were resent", repeated)
	}
}

// newExactSession returns a driver whose session 1 is an exact one with a queue q, and with two effects.
func newExactSession(t *testing.T, machine func(uint64) *core.Machine) *coretest.Driver {
	return newSessionBy(t, machine, attachExact("e", 1, 0))
}

func newSessionBy(t *testing.T, machine func(uint64) *core.Machine, attach entry.Command) *coretest.Driver {
	d := coretest.NewOf(t, machine)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.NodeUp{Node: 2, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	d.Batch(1, attach)
	d.Batch(1, &entry.ChannelOpen{Ref: ref}, &entry.QueueDeclare{Ref: ref, Name: "q", Durable: true})
	passTime(d, 1000)
	return d
}

// passTime applies the Ticks that are due after a time, and returns their effects.
func passTime(d *coretest.Driver, millis int64) (effects []core.Effect) {
	d.Stamp += millis
	for due := d.Machine.NextDeadline(); due != 0 && due <= d.Stamp; due = d.Machine.NextDeadline() {
		effects = append(effects, d.Control(&entry.Tick{})...)
	}
	return effects
}

func TestDeferredCommandsOfAnExactSessionOutliveItsConnection(t *testing.T) {
	for name, lose := range map[string]func(*coretest.Driver){
		"node down": func(d *coretest.Driver) { d.Control(&entry.NodeDown{Node: 1, Incarnation: 1}) },
		"promotion": (*coretest.Driver).Promote,
		"move": func(d *coretest.Driver) {
			d.Control(&entry.CopyStep{CopyKey: entry.CopyKey{ID: "v1"}, Move: 1, Phase: entry.CopyPaused})
		},
	} {
		d := newExactSession(t, core.NewThrifty)
		const count = 20
		expensive := &entry.QueueDeclare{Ref: ref, Name: strings.Repeat("n", 200)}
		commands := slices.Repeat([]entry.Command{expensive, publishTo("", "q", nil)}, count)
		commands[0] = &entry.Advance{Ref: ref, Number: 1}
		d.Batch(1, commands...)
		before := len(core.Copies(d.Machine))
		lose(d)
		passTime(d, 1000)
		if after := len(core.Copies(d.Machine)); before == count || after != count {
			t.Errorf("%s: %d messages before, and %d of %d after", name, before, after, count)
		}
	}
}

func TestAnExactSessionIgnoresTheSubmitsAfterAnIgnoredOne(t *testing.T) {
	d := newExactSession(t, core.New)
	d.Batch(1, &entry.Advance{Ref: ref, Number: 1, Progress: []byte("first")})
	d.Batch(1, &entry.Advance{Ref: ref, Number: 3, Progress: []byte("third")}, publishTo("", "q", nil))
	state := only(d.Batch(2, attachExact("e", 2, 2)), core.EffectAttached)[0].Resumption()
	if n := len(core.Copies(d.Machine)); n != 0 || string(state.Progress) != "first" {
		t.Errorf("%d messages, and the progress %q", n, state.Progress)
	}
}

func TestAnExactResumeIsRefusedUnlessItIsExact(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*entry.AttachExact)
		want   core.Code
	}{
		"valid":             {func(*entry.AttachExact) {}, core.CodeOK},
		"old attempt":       {func(x *entry.AttachExact) { x.Attempt = 1 }, core.CodeConnectionForced},
		"newer generation":  {func(x *entry.AttachExact) { x.NewestGeneration = 1 }, core.CodeConnectionForced},
		"forgotten effects": {func(x *entry.AttachExact) { x.Received = 1 }, core.CodeNotFound},
		"unknown effects":   {func(x *entry.AttachExact) { x.Received = 3 }, core.CodeNotFound},
		"other user":        {func(x *entry.AttachExact) { x.User = "v" }, core.CodeNotFound},
		"external namesake": {func(x *entry.AttachExact) { x.Owner = "ldap" }, core.CodeNotFound},
		"expired":           {func(x *entry.AttachExact) { x.Key += "x" }, core.CodeNotFound},
	} {
		d := newExactSession(t, core.New)
		d.Batch(1, &entry.Advance{Ref: ref, Number: 1, Received: 2})
		attach := attachExact("e", 2, 2)
		attach.HasAllInput = true
		c.change(attach)
		if got := d.Batch(2, attach)[0].Code; got != c.want {
			t.Errorf("%s: code %v, want %v", name, got, c.want)
		}
	}
}

func TestAPromotedClusterNeverTakesItsOwnEffectsForTheLostOnes(t *testing.T) {
	d := newExactSession(t, core.New)
	d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
	d.Promote()
	d.Control(&entry.NodeUp{Node: 1, Nonce: 8})
	other := d.Batch(1, &entry.Attach{Vhost: "/"})[0]
	own := entry.Ref{Session: other.Session, Epoch: other.Epoch, Channel: 1}
	d.Batch(1, &entry.ChannelOpen{Ref: own}, &entry.QueueDelete{Ref: own, Name: "q"})
	for attempt := range uint64(2) { // the first reply may be lost
		effects := d.Batch(1, attachExact("e", 2+attempt, 4))
		received := only(effects, core.EffectAttached)[0].Resumption().Received
		if received != 3 || len(only(effects, core.EffectConsumerCancelled)) != 1 {
			t.Errorf("continues after %d with %v", received, formatted(effects))
		}
	}
}

func TestDeliveriesToAnExactSessionWaitForReceipts(t *testing.T) {
	d := newExactSession(t, core.New)
	d.Batch(1, &entry.Qos{Ref: ref, Prefetch: 10_000}, &entry.Consume{Ref: ref, Queue: "q", Tag: "c"})
	first := len(only(d.Batch(1, slices.Repeat([]entry.Command{publishTo("", "q", nil)}, 9000)...), core.EffectDelivered))
	rest := len(only(d.Batch(1, &entry.Advance{Ref: ref, Number: 1, Received: 2000}), core.EffectDelivered))
	if first != 8192-4 || first+rest != 9000 {
		t.Errorf("%d deliveries before the receipt, and %d after it", first, rest)
	}
}

func TestAnExactSessionWithoutReceiptsEnds(t *testing.T) {
	x := newTenant(t, entry.Level)
	fillTranscript(x, 1<<17+1)
	if _, exists := x.m.NamedSession("/", "u", entry.ExactPrefix+"e"); exists {
		t.Error("the session has outlived the limit of its transcript")
	}
}

func TestAnOutageDoesNotCountTowardTheAcknowledgementTimeout(t *testing.T) {
	d := newExactSession(t, core.New)
	d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c", Arguments: table("x-consumer-timeout", int32(10_000))})
	d.Batch(1, publishTo("", "q", nil))
	d.Control(&entry.NodeDown{Node: 1, Incarnation: 1})
	passTime(d, 25_000)
	early := append(d.Batch(2, attachExact("e", 2, 4)), passTime(d, 9000)...)
	late := passTime(d, 3000)
	if len(only(early, core.EffectRefused)) != 0 || len(only(late, core.EffectRefused)) != 1 {
		t.Errorf("after the resume: %v; after the timeout: %v", formatted(early), formatted(late))
	}
}

func fillTranscript(x *tenant, n int) {
	x.do(attachExact("e", 1, 0), &entry.ChannelOpen{Ref: anonymous})
	cmd := &entry.Publish{Ref: anonymous, Mandatory: true, Record: coretest.Record("", "nowhere", nil, "x")}
	x.each(n, func(int) entry.Command { return cmd })
}

var transcriptPopulation = population{"effects of an exact session", 130_000, 20_000, fillTranscript, []event{
	client("resumed", attachExact("e", 2, 0)), client("received", &entry.Advance{Ref: anonymous, Number: 1, Received: 1 << 20}),
	client("ended", &entry.End{Ref: anonymous}), nodeDown, failover, vhostMoved, vhostDeleted,
}}

var exactConsumersPopulation = population{"consumers of an exact session", 20_000, 5000, func(x *tenant, n int) {
	quorumQueue(x, nil)
	x.do(attachExact("e", 1, 0))
	manyConsumers(x, anonymous, n)
}, []event{
	client("resumed", attachExact("e", 2, 0)), after("abandoned", 6000, &entry.Abandoned{Ref: anonymous}, &entry.Detach{Ref: anonymous}),
	client("drained", &entry.Drain{Ref: anonymous, Pause: entry.PauseAll}), nodeDown, failover, vhostMoved,
}}

func TestAPromotedClusterCreatesOnlyTheSessionsThatItNeverHad(t *testing.T) {
	d := newExactSession(t, core.New)
	d.Batch(1, &entry.End{Ref: ref})
	d.Promote()
	d.Control(&entry.NodeUp{Node: 1, Nonce: 8})
	for session, want := range map[uint64]core.Code{1: core.CodeNotFound, 2: core.CodeOK} {
		attach := attachExact(fmt.Sprint(session), 2, 2)
		attach.HasAllInput = true
		attach.Group = d.Machine.Group()
		attach.Session = session
		if got := d.Batch(1, attach)[0].Code; got != want {
			t.Errorf("session %d: code %v, want %v", session, got, want)
		}
	}
}
