package core_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

var broadcast = publishTo("amq.topic", "all", nil)

var connectedPopulation = population{"connected devices", 100_000, 0, func(x *tenant, n int) {
	attachDevices(x, n, func(i int) []entry.Command { return []entry.Command{deviceSubscribes(i, "all", i%2 == 0)} })
}, []event{broadcasts, nodeDown}}

var parkedPopulation = population{"parked devices", 100_000, 0, parkDevices, []event{
	broadcasts, after("expired", 100_000_000),
}}

// broadcasts sends a second broadcast while the first may still be in progress. Each has its own
// entry. In one entry they would share the hashing of the rows, but only in a fleet so small that
// nothing is deferred, so that the costs of two sizes could not be compared.
var broadcasts = event{"broadcasts", func(x *tenant) {
	x.send(broadcast)
	x.do(broadcast)
}}

func parkDevices(x *tenant, n int) {
	attachDevices(x, n, func(i int) []entry.Command {
		return []entry.Command{deviceSubscribes(i, "all", false), &entry.Detach{Ref: device(i)}}
	})
}

func TestABroadcastReachesALargeFleet(t *testing.T) {
	n := 50_000
	if *workFor > 0 {
		n = 250_000
	}
	x := newTenant(t, entry.Level)
	parkDevices(x, n)
	x.entryMax = 0
	x.withNeighbour("broadcast", sending(x, &entry.ConfirmSelect{Ref: ref}, broadcast, broadcast))
	live, _ := x.m.Live(0, 1<<40)
	if int(live) != 2*n || x.effects[core.EffectConfirmed] != 2 || len(x.refusals) > 0 || x.entryMax > core.StepsMax {
		t.Errorf("%d copies, %d confirms and the refusals %q; an entry took %d steps",
			live, x.effects[core.EffectConfirmed], x.refusals, x.entryMax)
	}
}

// fanOutQueues exceeds the work limit of core.NewFanningOut.
const fanOutQueues = 50

// fanOutDriver returns a Driver whose session 1 publishes with confirms, and whose queues are bound
// to amq.fanout. Their arguments come from the list in turn.
func fanOutDriver(t *testing.T, arguments ...[]byte) *coretest.Driver {
	d := coretest.NewOf(t, core.NewFanningOut)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v", Name: "/"})
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref}, &entry.ConfirmSelect{Ref: ref},
		&entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: anonymous})
	for i := range fanOutQueues {
		d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: nth(i), Durable: true, Arguments: arguments[i%len(arguments)]},
			bindTo("amq.fanout", nth(i), "", nil))
	}
	return d
}

// largePublish returns the commands of a traced publish with a body in two pieces.
func largePublish() []entry.Command {
	p := message.Properties{Set: message.PropExpiration | message.PropPriority, Expiration: "60000", Priority: 3}
	return []entry.Command{
		&entry.Fragment{Ref: ref, Piece: []byte("piece")},
		&entry.Publish{Ref: ref, Fragmented: true, Trace: []byte("trace"), Record: coretest.RecordWith(&p, "amq.fanout", "", "end")},
	}
}

// tickAndRestart applies Ticks until no task is left, with a restart before each.
func tickAndRestart(d *coretest.Driver) (effects []core.Effect) {
	for len(core.Tasks(d.Machine)) > 0 {
		d.Restart()
		effects = append(effects, d.Control(&entry.Tick{})...)
	}
	return append(effects, catchUp(d)...)
}

func TestASlicedMessageArrivesOnceAndBeforeLaterOnes(t *testing.T) {
	d := fanOutDriver(t, nil, table("x-dead-letter-exchange", "amq.direct"), table("x-max-priority", int32(5)))
	confirms := only(d.Batch(1, largePublish()...), core.EffectConfirmed)
	if len(confirms) != 1 || len(core.Tasks(d.Machine)) != 1 {
		t.Fatalf("%d confirms and the tasks %v, want one of each", len(confirms), core.Tasks(d.Machine))
	}
	d.Batch(1, publishTo("", nth(fanOutQueues-1), nil))
	for i := range fanOutQueues {
		d.Batch(1, &entry.Consume{Ref: anonymous, Queue: nth(i), Tag: nth(i)})
	}
	pieces := map[string][]int{}
	for _, e := range only(tickAndRestart(d), core.EffectDelivered) {
		pieces[e.Name] = append(pieces[e.Name], len(e.Parts))
	}
	for i := range fanOutQueues {
		want := []int{1}
		if i == fanOutQueues-1 {
			want = []int{1, 0}
		}
		if !slices.Equal(pieces[nth(i)], want) {
			t.Errorf("%s delivered messages with %v earlier pieces, want %v", nth(i), pieces[nth(i)], want)
		}
	}
	d.Batch(1, &entry.Settle{Ref: anonymous, Multiple: true})
	catchUp(d)
	if d.Live() != 0 {
		t.Errorf("%d references to the log are left", d.Live())
	}
}

func TestASlicedMessageOutlivesItsPublishersNode(t *testing.T) {
	d := fanOutDriver(t, nil)
	d.Batch(1, publishTo("amq.fanout", "", nil))
	d.Control(&entry.NodeDown{Node: 1, Incarnation: 1})
	tickAndRestart(d)
	if d.Live() != fanOutQueues {
		t.Errorf("%d of %d queues have the message", d.Live(), fanOutQueues)
	}
}

func TestASlicedMessageWithoutTimeToLiveReachesWaitingConsumers(t *testing.T) {
	for _, tasks := range []int{1, 2} {
		d := fanOutDriver(t, table("x-message-ttl", int32(0)))
		d.Control(&entry.NodeUp{Node: 2, Nonce: 8})
		for i := range fanOutQueues {
			d.Batch(1, &entry.Consume{Ref: anonymous, Queue: nth(i), Tag: nth(i)})
		}
		d.Batch(1, publishTo("amq.fanout", "", nil))
		if tasks > 1 {
			d.Control(&entry.NodeDown{Node: 2, Incarnation: 1})
		}
		if len(core.Tasks(d.Machine)) < tasks {
			t.Fatalf("the tasks are %v, want %d", core.Tasks(d.Machine), tasks)
		}
		if got := len(only(tickAndRestart(d), core.EffectDelivered)); got != fanOutQueues {
			t.Errorf("with %d tasks, %d of %d consumers got the message", tasks, got, fanOutQueues)
		}
	}
}

func TestOneFullQueueRejectsASlicedMessageForAll(t *testing.T) {
	d := fanOutDriver(t, nil)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "full", Arguments: table("x-max-length", int32(0), "x-overflow", "reject-publish")},
		bindTo("amq.fanout", "full", "", nil))
	nacks := only(d.Batch(1, largePublish()...), core.EffectNacked)
	catchUp(d)
	if len(nacks) != 1 || d.Live() != 0 {
		t.Errorf("%d nacks and %d references to the log, want one nack and no reference", len(nacks), d.Live())
	}
}

func TestATransactionIsNotSliced(t *testing.T) {
	d := fanOutDriver(t, nil)
	publish := &entry.Publish{Ref: anonymous, Record: coretest.Record("amq.fanout", "", nil, "")}
	refusals := only(d.Batch(1, &entry.TxSelect{Ref: anonymous}, publish), core.EffectRefused)
	if len(refusals) != 1 || !strings.Contains(refusals[0].Text, "work limit") {
		t.Errorf("the refusals are %+v", refusals)
	}
}

func TestAStreamGetsASlicedMessageAtOnce(t *testing.T) {
	d := fanOutDriver(t, nil)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "stream", Durable: true, Arguments: table("x-queue-type", "stream")},
		bindTo("amq.fanout", "stream", "", nil))
	confirms := only(d.Batch(1, largePublish()...), core.EffectConfirmed)
	if len(confirms) != 1 || len(core.Tasks(d.Machine)) != 1 {
		t.Fatalf("%d confirms and the tasks %v, want one of each", len(confirms), core.Tasks(d.Machine))
	}
	for _, moment := range []string{"before", "after"} {
		var s core.Salvage
		d.Machine.Salvage(entry.CopyKey{ID: "v"}, &s)
		if counts := s.Counts(); counts.Streamed != 1 || counts.Messages != fanOutQueues {
			t.Errorf("a restore from %s the slices has %+v", moment, counts)
		}
		tickAndRestart(d)
	}
}

func TestARescueFindsASlicedMessageInAllItsQueues(t *testing.T) {
	d := fanOutDriver(t, nil, table("x-dead-letter-exchange", "amq.direct"))
	d.Batch(1, largePublish()...)
	for more := true; more; d.Control(&entry.Tick{}) {
		more = len(core.Tasks(d.Machine)) > 0
		var s core.Salvage
		d.Machine.Salvage(entry.CopyKey{ID: "v"}, &s)
		queued := 0
		d.Machine.EachQueued(func(string, message.Loc) { queued++ })
		if counts := s.Counts(); counts.Messages != fanOutQueues || counts.Expiring != fanOutQueues || queued != fanOutQueues {
			t.Fatalf("a restore has %+v, and a search of the log's tail %d messages, want %d", counts, queued, fanOutQueues)
		}
	}
}
