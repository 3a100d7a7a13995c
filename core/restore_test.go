package core_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

var restores = coretest.NewWalks("restore", "./core -run TestARestoredVhostHasTheMessagesOfItsOriginal", 2000, 400)

// backupStore stands in for the store of a replayed backup. It invents the messages of streams.
type backupStore func(group uint64, loc message.Loc, size uint32) []byte

func storeOf(d *coretest.Driver) backupStore {
	return func(_ uint64, loc message.Loc, size uint32) []byte { return d.Content(loc, size) }
}

func (s backupStore) Content(group uint64, loc message.Loc, size uint32) ([]byte, error) {
	return s(group, loc, size), nil
}

func (backupStore) Stream(_, _, from, to uint64, visit func(message.Numbered, int64) error) (err error) {
	for offset := from; offset < to && err == nil; offset++ {
		err = visit(message.Numbered{Offset: offset, Record: coretest.Record("", "s", nil, "kept")}, 900)
	}
	return err
}

func itemsOf(t testing.TB, s *core.Salvage, store backupStore) (items [][]byte) {
	err := s.Items(store, func(item []byte, _ int) error {
		items = append(items, slices.Clone(item))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return items
}

func salvaged(t testing.TB, d *coretest.Driver, s *core.Salvage) [][]byte {
	d.Machine.Salvage(entry.CopyKey{ID: "v1"}, s)
	return itemsOf(t, s, storeOf(d))
}

// partOf returns the command with up to n items that continues the restore of the vhost "copy".
func partOf(m *core.Machine, items [][]byte, n int) *entry.RestorePart {
	rest := items[min(int(m.RestoreProgress("copy").Items), len(items)):]
	return &entry.RestorePart{
		VhostCreate: entry.VhostCreate{ID: "copy", Name: "copy"},
		First:       uint64(len(items) - len(rest)),
		Items:       slices.Concat(rest[:min(n, len(rest))]...),
	}
}

// restoreInto sends items until the restore has ended or makes no progress. It repeats old parts,
// and restarts the state machine.
func restoreInto(d *coretest.Driver, items [][]byte, r *rand.Rand) core.RestoreProgress {
	var sent []entry.Command
	for {
		before := d.Machine.RestoreProgress("copy")
		sent = append(sent, partOf(d.Machine, items, 1+r.IntN(30)))
		d.Control(sent[len(sent)-1], oneOf(r, sent...))
		if r.IntN(3) == 0 {
			d.Restart()
		}
		if now := d.Machine.RestoreProgress("copy"); now.Done || now == before {
			return now
		}
	}
}

func restoreTarget(t *testing.T, stamp int64) *coretest.Driver {
	d := coretest.New(t)
	d.Audit = (*core.Machine).Audit
	d.Stamp = stamp
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7})
	return d
}

// readyTexts describes the ready messages of a queue as its consumers would get them.
func readyTexts(d *coretest.Driver, vhost, queue string) (texts []string) {
	list, _, _ := d.Machine.Messages(vhost, queue, 0, 1<<20)
	for _, x := range list {
		var body []byte
		for _, part := range x.Parts {
			body = append(body, d.Content(part.Loc, part.Size)...)
		}
		texts = append(texts, fmt.Sprintf("%q %q %v %+v", body, d.Content(x.Loc, x.Size), x.Redelivered, x.Extra))
	}
	return texts
}

func isSubsequence(some, all []string) bool {
	for _, x := range all {
		if len(some) > 0 && some[0] == x {
			some = some[1:]
		}
	}
	return len(some) == 0
}

// stormyStates visits states that the random commands of TestEverythingTogether lead to.
func stormyStates(t *testing.T, visit func(x *storm)) {
	restores.Run(func(seed uint64, operations int) {
		x := &storm{T: t, seed: seed, r: rand.New(rand.NewPCG(seed, 2)), walks: restores, calm: calm{off: true}}
		x.d = coretest.NewOf(x, pick(x, core.New, core.NewSliced(600, 10)))
		x.storm(0)
		for range operations {
			x.step()
			if x.coin(50) {
				visit(x)
			}
		}
	})
}

func TestARestoredVhostHasTheMessagesOfItsOriginal(t *testing.T) {
	compared := 0
	stormyStates(t, func(x *storm) {
		s := &core.Salvage{}
		to := restoreTarget(t, x.d.Stamp)
		if end := restoreInto(to, salvaged(t, x.d, s), x.r); !end.Done {
			x.Fatalf("the restore has ended with %+v", end)
		}
		for _, e := range coretest.Exchanges(&x.d.Machine.View, "/") {
			if restored, ok := to.Machine.Exchange("copy", e.Name); ok && restored.Hashing != e.Hashing.ForCopy() {
				x.Fatalf("the exchange %+v is restored as %+v", e, restored)
			}
		}
		(&calm{t: x, d: to}).keyed(core.Copies(to.Machine), core.QueueLooks(to.Machine))
		changing := slices.ContainsFunc(x.d.Machine.Vhosts(), func(v core.VhostInfo) bool { return v.Backlogged })
		for _, q := range coretest.Queues(&x.d.Machine.View, "/") {
			restored, _ := to.Machine.Queue("copy", q.Name)
			want, got := readyTexts(x.d, "/", q.Name), readyTexts(to, "copy", q.Name)
			compared += len(want)
			switch {
			case q.Exclusive && len(got) == 0 && q.Ready+q.Unacknowledged == 0, strings.HasPrefix(q.Name, "amq.rabbitmq.reply-to"):
			case !isSubsequence(want, got) || restored.Ready < q.Ready+q.Unacknowledged:
				x.Fatalf("%s had %d unacknowledged messages and\n%s\nbut has\n%s", q.Name, q.Unacknowledged,
					strings.Join(want, "\n"), strings.Join(got, "\n"))
			case changing: // a restore has no part of an unfinished change of a policy
			case restored.Policy != q.Policy || restored.Paused != q.Paused || !reflect.DeepEqual(restored.Arguments, q.Arguments):
				x.Fatalf("the queue %+v is restored as %+v", q, restored)
			}
		}
	})
	if compared == 0 {
		t.Error("no message was compared")
	}
}

// Whatever an administrator sends, the group's invariants hold, and the vhost can be deleted.
func TestDamagedItemsOfARestoreDoNoHarm(t *testing.T) {
	refused := 0
	stormyStates(t, func(x *storm) {
		items := salvaged(t, x.d, &core.Salvage{Expire: x.coin(2)})
		for range 2 {
			item := pick(x, items...)
			item[x.r.IntN(len(item))] ^= 1 << x.r.IntN(8)
		}
		to := restoreTarget(t, x.d.Stamp)
		if restoreInto(to, items, x.r).Refusal != "" {
			refused++
		}
		to.Stamp += 60_000
		to.Control(&entry.Tick{})
		to.Control(&entry.VhostDelete{ID: "copy"})
		catchUp(to)
		if len(to.Machine.HeldVhosts()) > 0 || to.Live() > 0 {
			x.Fatalf("the deleted vhost leaves %v, and %d references to contents", to.Machine.HeldVhosts(), to.Live())
		}
	})
	if refused == 0 {
		t.Error("no item was refused")
	}
}

// overfullCopy restores a queue with three messages, of which two were unacknowledged, and lets an hour pass.
func overfullCopy(t *testing.T, d *coretest.Driver, arguments ...any) {
	from := started(t)
	from.Batch(1, &entry.QueueDelete{Ref: ref, Name: "q"}, &entry.QueueDeclare{Ref: ref, Name: "q", Arguments: table(arguments...)})
	get := &entry.Get{Ref: ref, Queue: "q"}
	from.Batch(1, publish("1"), get, publish("2"), get, publish("3"))
	restoreInto(d, salvaged(t, from, &core.Salvage{}), rand.New(rand.NewPCG(1, 1)))
	d.Stamp += 3600_000
	d.Control(&entry.Tick{})
	catchUp(d)
}

func TestLimitsAndExpirySpareRestoredMessages(t *testing.T) {
	for _, argument := range []string{"x-max-length", "x-max-length-bytes", "x-expires"} {
		d := restoreTarget(t, 1000)
		overfullCopy(t, d, argument, int32(1))
		d.Restart()
		expect := func(when string, want int) {
			t.Helper()
			if got := readyTexts(d, "copy", "q"); len(got) != want {
				t.Errorf("%s, %s: the queue has %d messages, want %d", argument, when, len(got), want)
			}
		}
		expect("after the restore", 3)
		get := &entry.Get{Ref: ref, Queue: "q"}
		d.Batch(1, &entry.Attach{Vhost: "copy", VhostID: "copy"})
		d.Batch(1, &entry.ChannelOpen{Ref: ref}, get, get, get)
		expect("during a look at the messages", 0)
		d.Batch(1, &entry.Settle{Ref: ref, Outcome: entry.Released, First: 1, Last: 3})
		expect("after that look", 3)

		d.Batch(1, publish("4"), publish("5"), publish("6"), publish("7"))
		if argument != "x-expires" {
			expect("after newer messages have displaced them", 1)
			continue
		}
		d.Batch(1, &entry.QueuePurge{Ref: ref, Name: "q"})
		d.Stamp += 3600_000
		d.Control(&entry.Tick{})
		catchUp(d)
		if _, exists := d.Machine.Queue("copy", "q"); exists {
			t.Error("the queue does not expire without its restored messages")
		}
	}
}

func TestLimitsAndExpirySpareRestoredDelayedMessages(t *testing.T) {
	for _, arguments := range [][]any{
		{"x-max-length", int32(1)}, {"x-max-length-bytes", int32(1)}, {"x-expires", int32(1000)},
		{"x-max-length", int32(1), "x-overflow", "reject-publish"},
	} {
		from := started(t)
		from.Batch(1,
			&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "x-delayed-message", Arguments: table("x-delayed-type", "direct")},
			&entry.QueueDeclare{Ref: ref, Name: "limited", Arguments: table(arguments...)},
			&entry.QueueDeclare{Ref: ref, Name: "idle", Arguments: table("x-expires", int32(1000))},
			&entry.QueueBind{Binding: entry.Binding{Ref: ref, Destination: "limited", Source: "x", Key: "k"}},
			&entry.QueueBind{Binding: entry.Binding{Ref: ref, Destination: "idle", Source: "x", Key: "other"}})
		for _, delay := range []int32{10, 20, 600_000} {
			from.Batch(1, &entry.Publish{Ref: ref, Record: coretest.Record("x", "k", table("x-delay", 60_000+delay), "1")})
		}
		d := restoreTarget(t, from.Stamp)
		restoreInto(d, salvaged(t, from, &core.Salvage{}), rand.New(rand.NewPCG(1, 1)))
		for range 60 {
			d.Stamp += 30_000
			d.Control(&entry.Tick{})
			catchUp(d)
			d.Restart()
		}
		if got := readyTexts(d, "copy", "limited"); len(got) != 3 {
			t.Errorf("%v: the queue has %d messages, want 3", arguments, len(got))
		}
		if _, exists := d.Machine.Queue("copy", "idle"); exists {
			t.Errorf("%v: a queue that got no message does not expire", arguments)
		}
	}
}

func TestAnIncompleteRestoreServesNoClient(t *testing.T) {
	d := started(t)
	d.Batch(1, publish("1"))
	items := salvaged(t, d, &core.Salvage{})
	d.Control(partOf(d.Machine, items, len(items)-1), &entry.VhostCreate{ID: "copy", Name: "copy"})
	refusals := only(d.Batch(1, &entry.Attach{Vhost: "copy", VhostID: "copy"}), core.EffectRefused)
	if len(refusals) != 1 || !strings.Contains(refusals[0].Text, "its restore from a backup has not finished") {
		t.Errorf("a client gets %+v", refusals)
	}
	d.Control(partOf(d.Machine, items, 1))
	if got := readyTexts(d, "copy", "q"); len(got) != 1 {
		t.Errorf("the complete vhost has %v", got)
	}
}

func TestARestoreNeedsItsFeatureLevel(t *testing.T) {
	d := coretest.NewReleased(t)
	d.Control(&entry.LevelRaise{Level: levelReports})
	part := partOf(d.Machine, salvaged(t, started(t), &core.Salvage{}), 100)
	d.Control(&entry.RestorePut{VhostPut: entry.VhostPut{ID: "copy", Name: "copy", Group: 1}}, part)
	if len(d.Machine.RegisteredVhosts())+len(d.Machine.HeldVhosts()) > 0 {
		t.Error("a restore has begun")
	}
}

func TestARestoreTakesOnlyAFreeName(t *testing.T) {
	d := coretest.New(t)
	d.Control(&entry.VhostPut{ID: "1", Name: "taken", Group: 1, Description: "original"})
	for _, c := range []struct {
		id, name string
		refused  bool
	}{{"2", "taken", true}, {"1", "taken", true}, {"1", "free", true}, {"2", "free", false}, {"2", "free", false}, {"3", "free", true}} {
		effects := d.Control(&entry.RestorePut{VhostPut: entry.VhostPut{ID: c.id, Name: c.name, Group: 1}})
		if refused := len(only(effects, core.EffectRefused)) > 0; refused != c.refused {
			t.Errorf("%+v has the effects %+v", c, effects)
		}
	}
	if list := d.Machine.RegisteredVhosts(); len(list) != 2 || !list[0].Restored || list[1].Restored || list[1].Description != "original" {
		t.Errorf("the vhosts are %+v", list)
	}
}

func TestARestoredVhostReplacesAnotherEntirelyOrNotAtAll(t *testing.T) {
	for name, c := range map[string]struct {
		before       entry.Command
		id, replaced string
		refusal      string
	}{
		"replaced":     {&entry.Tick{}, "new", "old", ""},
		"repeated":     {&entry.RestoreReplace{ID: "new", Replaced: "old"}, "new", "old", ""},
		"not restored": {&entry.Tick{}, "old", "new", "restored vhost was deleted"},
		"itself":       {&entry.Tick{}, "new", "new", "restored vhost was deleted"},
		"unknown":      {&entry.Tick{}, "new", "other", "deleted meanwhile"},
		"old deleted":  {&entry.VhostBury{ID: "old"}, "new", "old", "deleted meanwhile"},
		"new deleted":  {&entry.VhostBury{ID: "new"}, "new", "old", "restored vhost was deleted"},
		"protected":    {&entry.Parameter{Vhost: "old", Name: core.ParameterProtected, Value: "true"}, "new", "old", "protected"},
		"moving":       {&entry.VhostPlace{ID: "new", Group: 1, Relocation: entry.Relocation{Moving: true}}, "new", "old", "moving"},
	} {
		d := coretest.New(t)
		d.Control(&entry.UserPut{Name: "app"}, &entry.UserPut{Name: "other"},
			&entry.VhostPut{ID: "old", Name: "shop", Group: 1, Owner: "app"},
			&entry.RestorePut{VhostPut: entry.VhostPut{ID: "new", Name: "next", Group: 1, Owner: "other"}}, c.before)
		m := d.Machine
		state := func() string { return fmt.Sprint(m.RegisteredVhosts(), m.Permissions()) }
		before := state()
		e := d.Control(&entry.RestoreReplace{ID: c.id, Replaced: c.replaced})[0]
		if c.refusal != "" {
			if e.Kind != core.EffectRefused || !strings.Contains(e.Text, c.refusal) || state() != before {
				t.Errorf("%s: %+v, and the state is %s", name, e, state())
			}
			continue
		}
		v, _ := m.RegisteredVhost("shop")
		_, stays := m.RegisteredVhost("next")
		if e.Code != core.CodeOK || v.ID != "new" || stays || !m.RegisteredVhostByID("old").Deleted ||
			fmt.Sprint(m.Permissions()) != "[{app shop .* .* .*}]" {
			t.Errorf("%s: %+v, and the state is %s", name, e, state())
		}
	}
}

func TestRestoredMessagesExpireOnlyOnRequest(t *testing.T) {
	for expire, want := range map[bool]int{false: 1, true: 0} {
		d := started(t)
		d.Batch(1,
			&entry.QueueDeclare{Ref: ref, Name: "brief", Arguments: table("x-message-ttl", int32(1000))},
			&entry.QueueDeclare{Ref: ref, Name: "log", Durable: true, Arguments: table("x-queue-type", "stream", "x-max-age", "1m")},
			publishTo("", "brief", nil), publishTo("", "log", nil))
		s := &core.Salvage{Expire: expire, Now: 3_600_000}
		to := restoreTarget(t, s.Now)
		restoreInto(to, salvaged(t, d, s), rand.New(rand.NewPCG(1, 1)))
		catchUp(to)
		if c := s.Counts(); c.Expired != 1 || !slices.Equal(c.Aging, []string{"log"}) {
			t.Errorf("the operator learns only %+v", c)
		}
		for _, name := range []string{"brief", "log"} {
			if q, _ := to.Machine.Queue("copy", name); q.Ready != want {
				t.Errorf("with Expire %v, %s has %d messages", expire, name, q.Ready)
			}
		}
	}
}

// The state machine plays both fragments, as in the scripts about pulls.
func TestAMessageBetweenFragmentsIsRestoredOnce(t *testing.T) {
	d := coretest.New(t)
	d.RequestsTopology = true
	k := core.VhostKey{Name: "/", ID: "v1"}
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7},
		&entry.FragmentCreate{VhostCreate: entry.VhostCreate{ID: k.ID, Name: k.Name}, Fragments: entry.FragmentsIn(1, 2)})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref})
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "q", Durable: true}, publish("1"), publish("2"), publish("3"))
	want := readyTexts(d, "/", "q")
	offer := &entry.PullOffer{Vhost: 1, To: 1, Wants: entry.AppendWant(nil, entry.Want{Origin: 1, Destination: 1, Count: 2})}
	d.Control(offer)
	carriers := d.Carry(k, 1, 1, d.Machine.Receipt(k, 1), 1<<20)
	if len(carriers) != 2 {
		t.Fatalf("%d messages are in transit", len(carriers))
	}
	for i := range 3 {
		d.Control(carriers[:i]...)
		to := restoreTarget(t, d.Stamp)
		restoreInto(to, salvaged(t, d, &core.Salvage{}), rand.New(rand.NewPCG(1, 1)))
		if got := readyTexts(to, "copy", "q"); !slices.Equal(got, want) {
			t.Errorf("after %d arrivals the restored queue has %v", i, got)
		}
	}
}

// restoreLoad sends a whole vhost in every part, so that only the work budget ends a command.
var restoreLoad = load{"restore", 100_000, func(x *tenant, n int, r *rand.Rand) func() {
	queues := oneOf(r, 1, n/10, n)
	x.fanOut(queues, nil)
	x.each(n/queues, func(int) entry.Command { return publishTo("amq.fanout", "", nil) })
	s := &core.Salvage{}
	x.m.Salvage(entry.CopyKey{ID: "v"}, s)
	items := itemsOf(x.t, s, func(_ uint64, loc message.Loc, size uint32) []byte { return x.log[loc.Index()-1][loc.Offset():][:size] })
	return func() {
		for p := x.m.RestoreProgress("copy"); !p.Done; p = x.m.RestoreProgress("copy") {
			if p.Refusal != "" {
				x.t.Fatal(p.Refusal)
			}
			x.control(partOf(x.m, items, len(items)))
		}
	}
}}

// The items of a restore are stored in logs, so their format is pinned.
func TestItemsOfARestoreLookAsTheirFormatSays(t *testing.T) {
	d := started(t)
	head := message.Record{Form: message.FormAMQP091, RoutingKey: []byte("q"), Properties: []byte{0, 0}, BodySize: 3}
	large := message.AppendRecord(nil, &head)
	d.Control(&entry.PolicySet{Vhost: "/", Name: "p", Pattern: "^q", ApplyTo: "queues", Definition: table("message-ttl", int32(50))})
	d.Batch(1,
		&entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message", Arguments: table("x-delayed-type", "direct")},
		&entry.QueueDeclare{Ref: ref, Name: "s", Durable: true, Arguments: table("x-queue-type", "stream")},
		bindTo("later", "q", "k", nil), publishTo("later", "k", table("x-delay", int32(500))), publishTo("", "s", nil),
		&entry.Fragment{Ref: ref, Piece: []byte("big")}, &entry.Publish{Ref: ref, Fragmented: true, Record: large},
		attachSubscriber("c"), &entry.SubscriberOpen{Ref: firstSubscriber},
		&entry.Publish{Ref: firstSubscriber, Retain: true, Record: coretest.Record("amq.topic", "t", nil, "retained")})
	retainAs(d, connectDevice(t, d, "u", "d", 0), "u")
	items := salvaged(t, d, &core.Salvage{Expire: true})
	var now strings.Builder
	for _, item := range items {
		fmt.Fprintf(&now, "%x\n", item)
	}
	golden.Check(t, "testdata/restore.golden", now.String())
	to := restoreTarget(t, d.Stamp)
	if end := restoreInto(to, items, rand.New(rand.NewPCG(1, 1))); !end.Done {
		t.Errorf("the restore has ended with %+v", end)
	}
	again := &core.Salvage{Expire: true}
	to.Machine.Salvage(entry.CopyKey{ID: "copy"}, again)
	if c := again.Counts(); !reflect.DeepEqual(itemsOf(t, again, storeOf(to)), items) || min(c.Retained, c.Delayed, c.Streamed) != 1 {
		t.Errorf("the restored vhost differs from its original, and has %+v", c)
	}
}
