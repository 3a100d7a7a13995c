package core_test

import (
	"encoding/binary"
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
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/topic"
)

// topicRecord returns the record of an MQTT message.
func topicRecord(name, body string) []byte {
	if topic.IsPlain(name) {
		return coretest.Record("amq.topic", topic.Key(name), nil, body)
	}
	original := append(binary.BigEndian.AppendUint16(make([]byte, 10), uint16(len(name))), name+"\x00"...)
	annotations := amqp10.Map{{Key: amqp10.Symbol(topic.Annotation), Value: amqp10.Binary(original)}}
	r := message.Record{
		Form: message.FormData, Exchange: []byte("amq.topic"), RoutingKey: []byte(topic.RoutingKey(name)), Properties: []byte{0, 0},
		BodySize: uint64(len(body)),
	}
	r.Sections = amqp10.AppendDataHead(amqp10.AppendSection(nil, amqp10.SectionDeliveryAnnotations, annotations), r.BodySize)
	return append(message.AppendRecord(nil, &r), body...)
}

// levelsMatch is the standard's matching, apart from its rule for '$'.
func levelsMatch(filter, levels []string) bool {
	switch {
	case len(filter) > 0 && filter[0] == "#":
		return true
	case len(filter) == 0 || len(levels) == 0:
		return len(filter) == len(levels)
	}
	return (filter[0] == "+" || filter[0] == levels[0]) && levelsMatch(filter[1:], levels[1:])
}

func standardMatches(filter, name string) bool {
	hidden := name[0] == '$' && (filter[0] == '+' || filter[0] == '#')
	return !hidden && levelsMatch(strings.Split(filter, "/"), strings.Split(name, "/"))
}

// topicWorld drives subscriber sessions beside a slow model of their subscriptions and retained
// messages. Session 2 only publishes, and session 1 is an AMQP client. The model keeps these first
// ids, although a move changes them.
type topicWorld struct {
	t        *testing.T
	d        *coretest.Driver
	r        *rand.Rand
	filters  map[entry.Subscription]uint64   // the session of each subscription
	retained map[string]string               // the body of each topic
	refs     [1 + topicSubscribers]entry.Ref // of the sessions from 2 on
	faults   *topicFaults                    // nil for none
}

const topicSubscribers = 3

func newTopicWorld(t *testing.T, seed, level uint64) *topicWorld {
	d := coretest.NewReleased(t)
	d.Control(&entry.LevelRaise{Level: uint8(level)})
	return topicWorldOf(t, d, seed)
}

func topicWorldOf(t *testing.T, d *coretest.Driver, seed uint64) *topicWorld {
	w := &topicWorld{t: t, d: d, r: rand.New(rand.NewPCG(seed, 3)), filters: map[entry.Subscription]uint64{}, retained: map[string]string{}}
	w.d.Audit = (*core.Machine).Audit
	w.d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	w.d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref})
	for i := range w.refs {
		w.refs[i] = device(i)
		w.d.Batch(1, attachSubscriber(nth(i)), &entry.SubscriberOpen{Ref: w.refs[i]})
	}
	return w
}

// name returns a random topic, or with wildcards a filter. Many of them share their keys.
func (w *topicWorld) name(odd bool, wildcards ...string) string {
	choices := append([]string{"a", "a", "b", ""}, wildcards...)
	if odd {
		choices = append(choices, "a.a", "a.b", "a.", "*", "a.*", "$a", strings.Repeat("a", 200))
	}
	levels := make([]string, 1+w.r.IntN(3))
	for i := range levels {
		if levels[i] = oneOf(w.r, choices...); levels[i] == "#" {
			return strings.Join(levels[:i+1], "/")
		}
	}
	if name := strings.Join(levels, "/"); name != "" && (len(name) <= topic.KeyBytesMax || w.exact()) {
		return name
	}
	return "a"
}

func (w *topicWorld) exact() bool { return feature.ExactTopics.In(w.d.Machine.Level()) }

// apply returns the deliveries that a command causes, each as its queue and body.
func (w *topicWorld) apply(cmd entry.Command) []string {
	effects := w.d.Batch(1, cmd)
	if w.faults != nil {
		return w.faults.finish(effects)
	}
	return w.deliveries(append(effects, catchUp(w.d)...))
}

func (w *topicWorld) deliveries(effects []core.Effect) (got []string) {
	for _, e := range effects {
		var r message.Record
		if e.Kind == core.EffectDelivered && message.ParseRecord(w.d.Content(e.Loc, e.Size), &r) == nil {
			got = append(got, e.Name+" "+string(r.Body))
		}
	}
	return got
}

func (w *topicWorld) want(action string, got, want []string) {
	w.t.Helper()
	slices.Sort(got)
	slices.Sort(want)
	if w.exact() && !slices.Equal(got, slices.Compact(want)) {
		w.t.Fatalf("entry %d, %s: the deliveries are %q, want %q", w.d.Index, action, got, want)
	}
}

func (w *topicWorld) subscribe(filter string) {
	session := uint64(3 + w.r.IntN(topicSubscribers))
	x := entry.Subscription{Name: filter, Exchange: "amq.topic", Queue: nth(int(session)), Key: topic.Key(filter), NoLocal: session == 3}
	var want []string
	if w.r.IntN(4) == 0 {
		x.Name, x.Queue, x.Shared, x.NoLocal = fmt.Sprint("$share/", session, "/", filter), fmt.Sprint("shared", w.d.Index), true, false
	}
	for name, body := range w.retained {
		if !x.Shared && standardMatches(filter, name) {
			want = append(want, x.Queue+" "+body)
		}
	}
	maps.DeleteFunc(w.filters, func(old entry.Subscription, s uint64) bool { return s == session && old.Name == x.Name })
	w.filters[x] = session
	w.want("subscribe to "+filter, w.apply(&entry.Subscribe{Ref: w.refs[session-2], Subscription: x}), want)
}

func (w *topicWorld) subscriptions() []entry.Subscription {
	byName := func(a, b entry.Subscription) int { return strings.Compare(a.Queue+a.Name, b.Queue+b.Name) }
	return slices.SortedFunc(maps.Keys(w.filters), byName)
}

func (w *topicWorld) unsubscribe() {
	if all := w.subscriptions(); len(all) > 0 {
		x := oneOf(w.r, all...)
		own := w.refs[w.filters[x]-2]
		delete(w.filters, x)
		w.apply(&entry.Unsubscribe{Ref: own, Name: x.Name})
	}
}

func (w *topicWorld) publish(name string) {
	session, retain := uint64(2+w.r.IntN(2)), w.r.IntN(2) == 0
	body := oneOf(w.r, "", fmt.Sprint(w.d.Index), fmt.Sprint(w.d.Index), fmt.Sprint(w.d.Index))
	if retain {
		maps.DeleteFunc(w.retained, func(old, _ string) bool { return old == name || (!w.exact() && topic.Key(old) == topic.Key(name)) })
	}
	if retain && body != "" {
		w.retained[name] = body
	}
	var want []string
	for x, owner := range w.filters {
		if standardMatches(topic.FilterOf(x.Name), name) && (!x.NoLocal || owner != session) {
			want = append(want, x.Queue+" "+body)
		}
	}
	got := w.apply(&entry.Publish{Ref: w.refs[session-2], Retain: retain, Record: topicRecord(name, body)})
	w.want("publish to "+name, got, want)
}

func (w *topicWorld) run(steps int, odd bool) {
	for range steps {
		switch w.r.IntN(20) {
		case 0:
			w.d.Restart()
		case 1, 2:
			w.unsubscribe()
		case 3, 4, 5, 6, 7, 8:
			w.subscribe(w.name(odd, "+", "+", "+", "#"))
		default:
			w.publish(w.name(odd))
		}
	}
}

// topicsRead returns the commands that supply the topics of up to n retained messages.
func (w *topicWorld) topicsRead(n int) (cmds []entry.Command) {
	for _, x := range w.d.Machine.KeyedRetained(n) {
		cmd, err := x.Read(w.d.Content(x.Loc, x.Size))
		if err != nil {
			w.t.Fatal(err)
		}
		cmds = append(cmds, cmd)
	}
	return cmds
}

// readTopics supplies the topics of up to n retained messages twice, as a leader may, and reports
// whether there were any.
func (w *topicWorld) readTopics(n int) bool {
	cmds := w.topicsRead(n)
	for _, cmd := range cmds {
		w.d.Control(cmd, cmd)
	}
	return len(cmds) > 0
}

func TestTopicsMatchAndAreRetainedAsTheStandardSays(t *testing.T) {
	for seed := range uint64(4) {
		w := newTopicWorld(t, seed, entry.Level)
		w.run(40, false)
		w.run(200, true)
	}
}

func TestSubscriptionsAndRetainedMessagesOfAnEarlierLevelGetTheirTopics(t *testing.T) {
	for seed := range uint64(3) {
		w := newTopicWorld(t, seed, feature.ExactTopics.Level()-1)
		w.run(120, true)
		if w.readTopics(1) {
			t.Fatal("a topic was read before the level had risen")
		}
		w.d.Control(&entry.LevelRaise{Level: entry.Level})
		for w.readTopics(7) {
			w.d.Restart()
		}
		w.run(120, true)
	}
}

func retainTopic(name, body string) entry.Command {
	return &entry.Publish{Ref: firstSubscriber, Retain: true, Record: topicRecord(name, body)}
}

func TestARetainedMessageIsServedAndReplacedWhileItsTopicIsUnread(t *testing.T) {
	w := newTopicWorld(t, 1, feature.ExactTopics.Level()-1)
	w.d.Batch(1, retainTopic("a/1.0", "kept"), retainTopic("b/1.0", "replaced"), retainTopic("c/1.0", "deleted"))
	w.d.Control(&entry.LevelRaise{Level: entry.Level})
	late := w.topicsRead(3)
	w.d.Batch(1, retainTopic("b/1.0", "new"), retainTopic("c/1.0", ""))
	for range 2 {
		got := w.apply(&entry.Subscribe{Ref: firstSubscriber, Subscription: subscriptionOf("+/1.0")})
		w.want("subscribe", got, []string{"own kept", "own new"})
		w.d.Control(late...)
	}
}

func TestATopicWithTheSameKeyDoesNotReplaceAnUnreadRetainedMessage(t *testing.T) {
	w := newTopicWorld(t, 1, feature.ExactTopics.Level()-1)
	w.d.Batch(1, retainTopic("a/1.0", "first"), retainTopic("b/1.0", "second"))
	w.d.Control(&entry.LevelRaise{Level: entry.Level})
	w.d.Batch(1, retainTopic("a/1/0", "slashed"), retainTopic("b/1/0", ""))
	w.d.Restart()
	w.readTopics(2)
	got := w.apply(&entry.Subscribe{Ref: firstSubscriber, Subscription: subscriptionOf("#")})
	w.want("subscribe", got, []string{"own first", "own second", "own slashed"})
}

func subscriptionOf(filter string) entry.Subscription {
	return entry.Subscription{Name: filter, Exchange: "amq.topic", Queue: "own", Key: topic.Key(filter)}
}

func TestARestoreGivesRetainedMessagesTheirTopics(t *testing.T) {
	w := newTopicWorld(t, 1, feature.ExactTopics.Level()-1)
	w.d.Batch(1, retainTopic("fw/1.2", "dotted"))
	items := salvaged(t, w.d, &core.Salvage{})
	w.d = restoreTarget(t, w.d.Stamp)
	restoreInto(w.d, items, w.r)
	w.d.Batch(1, &entry.Attach{Vhost: "copy", Key: entry.SubscriberPrefix + "c"}, &entry.SubscriberOpen{Ref: ref},
		&entry.Publish{Ref: ref, Retain: true, Record: topicRecord("fw/1/2", "slashed")})
	w.want("subscribe", w.apply(&entry.Subscribe{Ref: ref, Subscription: subscriptionOf("fw/+")}), []string{"own dotted"})
}

func TestOtherBindingsAndMessagesMatchByTheirKeys(t *testing.T) {
	w := newTopicWorld(t, 1, entry.Level)
	for _, key := range []string{"a.*", "a.*.*", "#.end"} {
		w.d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: key}, bindTo("amq.topic", key, key, nil),
			&entry.Consume{Ref: ref, Queue: key, Tag: key})
	}
	w.apply(&entry.Subscribe{Ref: firstSubscriber, Subscription: subscriptionOf("v1.0/+")})
	w.want("a dot", w.apply(retainTopic("a/b.c", "x")), []string{"a.*.* x"})
	w.want("a long topic", w.apply(retainTopic("a/"+strings.Repeat("b/", 300)+"end", "x")), []string{"#.end x"})
	w.want("an AMQP message", w.apply(publishTo("amq.topic", "v1.0.a", nil)), []string{"own x"})
	w.want("the same key from MQTT", w.apply(retainTopic("v1/0/a", "x")), nil)
}

// Each device has five retained topics and three subscriptions.
func TestADevicesStartCostsTheSameInAFleetOfTenTimesTheSize(t *testing.T) {
	cost := func(devices int) uint64 {
		x := newTenant(t, entry.Level)
		attachSubscribers(x, devices)
		x.each(5*devices, func(i int) entry.Command {
			return retainTopic(fmt.Sprintf("site/s%d/10.0.%05d/k%d", i/5%4, i/5, i%5), "x")
		})
		subscribe := func(i int) entry.Command {
			filter := fmt.Sprintf([]string{"site/+/10.0.%05d/k0", "+/+/10.0.%05d/+", "site/+/10.0.%05d/#"}[i%3], i/3)
			cmd := &entry.Subscribe{Ref: entry.Ref{Session: uint64(2 + i/3), Epoch: 1}, Subscription: subscriptionOf(filter)}
			cmd.Queue = nth(i / 3)
			return cmd
		}
		const measured = 20
		x.each(3*(devices-measured), func(i int) entry.Command { return subscribe(3*measured + i) })
		x.wait(10_000)
		steps, delivered := x.m.Work().Steps, x.effects[core.EffectDelivered]
		x.each(3*measured, subscribe)
		if got := x.effects[core.EffectDelivered] - delivered; got != 11*measured {
			t.Errorf("%d retained messages were delivered, want %d", got, 11*measured)
		}
		return x.m.Work().Steps - steps
	}
	if small, large := cost(200), cost(2000); large > small+small/20 {
		t.Errorf("the subscriptions take %d steps in the small fleet, and %d in the large one", small, large)
	}
}
