package core_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// catchUp applies Ticks and reads dead letters until no work is left over, and returns the effects.
func catchUp(d *coretest.Driver) (effects []core.Effect) {
	for {
		switch due, letters := d.Machine.NextDeadline(), d.Letters(1000); {
		case len(letters) > 0:
			effects = append(effects, d.Control(letters...)...)
		case due != 0 && due <= d.Stamp:
			effects = append(effects, d.Control(&entry.Tick{})...)
		default:
			return effects
		}
	}
}

// tenant drives one machine without a Driver's checks, which take time in proportion to the state.
type tenant struct {
	t           testing.TB
	m           *core.Machine
	log         [][]byte
	stamp       int64
	refusals    []string
	effects     map[core.EffectKind]int
	entryMax    uint64 // steps of the most expensive entry
	check       func() // is called after every entry; may be nil
	lettersEach int    // divides the measured steps of a load whose output grows with its input
	neighbour   *neighbour
	alarm       *alarm    // nil without an alarm
	attached    entry.Ref // the reliable channel of the session that attached last
}

// newTenant returns a test state machine in which session 1 has channel 1 open in vhost "/".
func newTenant(t testing.TB, level uint8) *tenant { return newTenantOf(t, core.New(1), level) }

func newTenantOf(t testing.TB, m *core.Machine, level uint8) *tenant {
	x := &tenant{t: t, m: m, stamp: 1000, effects: map[core.EffectKind]int{}}
	x.control(&entry.LevelRaise{Level: level}, &entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	x.do(&entry.Attach{Vhost: "/", Key: "k", Expiry: 60}, &entry.ChannelOpen{Ref: ref})
	return x
}

func (x *tenant) apply(b entry.Batch, cmds []entry.Command) {
	for _, cmd := range cmds {
		b.Commands = entry.Append(b.Commands, cmd)
	}
	x.log = append(x.log, coretest.Entry(x.stamp, b))
	var fx core.Effects
	before := x.m.Work().Steps
	if err := x.m.Apply(uint64(len(x.log)), x.log[len(x.log)-1], &fx); err != nil {
		x.t.Fatal(err)
	}
	if x.check != nil {
		x.check()
	}
	x.entryMax = max(x.entryMax, x.m.Work().Steps-before)
	for i := range fx.List {
		e := &fx.List[i]
		if x.neighbour != nil && x.neighbour.takes(e) {
			continue
		}
		x.effects[e.Kind]++
		if e.Kind == core.EffectAttached {
			x.attached = entry.Ref{Session: e.Session, Epoch: e.Epoch, Channel: entry.ChannelReliable}
		}
		if e.Kind == core.EffectRefused {
			x.refusals = append(x.refusals, e.Text)
		}
	}
}

// send applies commands in batches of the size that a node makes.
func (x *tenant) send(cmds ...entry.Command) {
	for part := range slices.Chunk(cmds, 4096) {
		if x.alarm != nil {
			part = slices.DeleteFunc(slices.Clone(part), func(cmd entry.Command) bool { return !x.alarm.admits(cmd) })
		}
		incarnation, _, seq := x.m.Incarnation(1)
		x.apply(entry.Batch{Node: 1, Incarnation: incarnation, Seq: seq + 1}, part)
	}
}

// do sends commands, and then runs all the deferred work that they cause.
func (x *tenant) do(cmds ...entry.Command) {
	for part := range slices.Chunk(cmds, 4096) {
		x.send(part...)
		x.wait(0)
	}
}

// stepsOf is like do, and returns the work of the commands.
func (x *tenant) stepsOf(cmds ...entry.Command) uint64 {
	before := x.m.Work().Steps
	x.do(cmds...)
	return x.m.Work().Steps - before
}

func (x *tenant) control(cmds ...entry.Command) {
	x.apply(entry.Batch{}, cmds)
	x.wait(0)
}

// wait advances the time by millis, and acts as the leader until no work is left.
func (x *tenant) wait(millis int64) {
	for x.stamp += millis; ; x.stamp++ {
		var letters []entry.Command
		for _, u := range x.m.Unread(1000) {
			letters = append(letters, u.Read(x.log[u.Loc.Index()-1][u.Loc.Offset():][:u.Size]))
		}
		switch due := x.m.NextDeadline(); {
		case len(letters) > 0:
			x.apply(entry.Batch{}, letters)
		case due != 0 && due <= x.stamp:
			x.tick()
		default:
			return
		}
	}
}

// tick applies a Tick, and checks the neighbour's confirm and timer if there is a neighbour.
func (x *tenant) tick() {
	if x.neighbour != nil {
		x.neighbour.publish()
		defer x.neighbour.checkTick()
	}
	x.apply(entry.Batch{}, []entry.Command{&entry.Tick{}})
}

// sessions attaches n more sessions, with ids from 2. Each opens channel 1 and sends the commands
// that the callback `also` returns.
func (x *tenant) sessions(n int, named bool, also func(entry.Ref) []entry.Command) {
	var cmds []entry.Command
	for i := range n {
		attach := &entry.Attach{Vhost: "/", Expiry: 60}
		r := entry.Ref{Session: uint64(2 + i), Epoch: 1, Channel: 1}
		if named {
			attach.Key = nth(i)
		}
		cmds = append(append(cmds, attach, &entry.ChannelOpen{Ref: r}), also(r)...)
		if len(cmds) > 500 || i == n-1 { // small batches avoid deferral, which would reorder the attaches
			x.do(cmds...)
			x.wait(100)
			cmds = nil
		}
	}
}

// promote fails over to a standby that has the same state, and does the work that follows.
func (x *tenant) promote() {
	x.apply(entry.Batch{}, []entry.Command{&entry.LinkAttach{Source: "primary", Fingerprint: x.m.Fingerprint()}})
	x.apply(entry.Batch{}, []entry.Command{&entry.LinkPromote{Generation: entry.Generation{Number: 1, Cluster: "standby"}}})
	x.control(&entry.LeaderUp{Node: 1, Term: 2})
	if x.m.Link().Role != core.RolePromoted {
		x.t.Fatal("the group was not promoted")
	}
}

// each applies the commands that the callback returns for 0 to n-1, and the deferred work that they
// cause.
func (x *tenant) each(n int, make func(i int) entry.Command) {
	cmds := slices.Grow([]entry.Command(nil), n)
	for i := range n {
		cmds = append(cmds, make(i))
	}
	x.do(cmds...)
}

func (x *tenant) queues(n int, arguments []byte) {
	x.each(n, func(i int) entry.Command { return &entry.QueueDeclare{Ref: ref, Name: nth(i), Arguments: arguments} })
}

// fanOut binds n new queues to amq.fanout.
func (x *tenant) fanOut(n int, arguments []byte) {
	x.queues(n, arguments)
	x.each(n, func(i int) entry.Command { return bindTo("amq.fanout", nth(i), "", nil) })
}

func (x *tenant) ready(queue string) int {
	q, _ := x.m.Queue("/", queue)
	return q.Ready
}

// refusedWith checks that exactly one command was refused, with a text that has all the parts.
func (x *tenant) refusedWith(parts ...string) {
	x.t.Helper()
	if len(x.refusals) != 1 || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(x.refusals[0], p) }) {
		x.t.Fatalf("refusals %q, want one with %q", x.refusals, parts)
	}
	x.refusals = nil
}

func nth(i int) string { return fmt.Sprint("q", i) }

func bindTo(exchange, queue, key string, arguments []byte) entry.Command {
	return &entry.QueueBind{Binding: entry.Binding{Ref: ref, Source: exchange, Destination: queue, Key: key, Arguments: arguments}}
}

func publishTo(exchange, key string, headers []byte) entry.Command {
	return &entry.Publish{Ref: ref, Record: coretest.Record(exchange, key, headers, "x")}
}

// copyKeys is the value of a CC header with n keys.
func copyKeys(n int, prefix string) (keys []any) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
	}
	return keys
}

// longSum is a selector of 4,081 bytes that mentions the header a 2,040 times.
var longSum = strings.Repeat("a+", 2039) + "a=1"
