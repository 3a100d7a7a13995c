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
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

func publishKeyed(key int) entry.Command { return publishTo("", nth(0), table("k", nth(key))) }

// stepsPerGroupedMessage returns the work of delivering and acknowledging a message, while a consumer
// with a prefetch of 1 works on a backlog.
func stepsPerGroupedMessage(t *testing.T, backlog, keys int) uint64 {
	const measured = 500
	x := newTenant(t, entry.Level)
	x.queues(1, table(groupKey, "header:k"))
	x.each(backlog, func(i int) entry.Command { return publishKeyed(i % keys) })
	x.do(&entry.Qos{Ref: ref, Prefetch: 1}, &entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
	acks := slices.Repeat([]entry.Command{&entry.Settle{Ref: ref, Multiple: true}}, measured)
	steps := x.stepsOf(acks...)
	if x.effects[core.EffectDelivered] != measured+1 {
		t.Fatalf("%d deliveries", x.effects[core.EffectDelivered])
	}
	return steps / measured
}

func TestAMessageCostsTheSameAmongAnyNumberOfKeys(t *testing.T) {
	if few, many := stepsPerGroupedMessage(t, 2000, 1000), stepsPerGroupedMessage(t, 100_000, 50_000); few != many {
		t.Errorf("a message takes %d steps among 1,000 keys, and %d among 50,000", few, many)
	}
}

func TestAHeldGroupDoesNotDelayAnotherKey(t *testing.T) {
	var steps []uint64
	for _, backlog := range []int{1, 100_000} {
		x := newTenant(t, entry.Level)
		x.queues(1, table(groupKey, "header:k"))
		x.do(&entry.Qos{Ref: ref, Prefetch: 10}, &entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
		x.each(backlog, func(int) entry.Command { return publishKeyed(0) })
		x.wait(1000)
		steps = append(steps, x.stepsOf(publishKeyed(1)))
		if n := x.effects[core.EffectDelivered]; n != 2 {
			t.Errorf("%d deliveries with a backlog of %d, want one of each key", n, backlog)
		}
	}
	if steps[0] != steps[1] {
		t.Errorf("the other key's message takes %d steps alone, and %d beside a backlog", steps[0], steps[1])
	}
}

// Only the head of the queue expires on time. The other group's expired messages are found at delivery.
func TestAGroupOfExpiredMessagesDoesNotDelayAnotherKey(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(1, table(groupKey, "header:k"))
	p := message.Properties{Set: message.PropHeaders | message.PropExpiration, Headers: table("k", "expires"), Expiration: "10"}
	x.do(publishKeyed(0))
	x.each(20_000, func(int) entry.Command {
		return &entry.Publish{Ref: ref, Record: coretest.RecordWith(&p, "", nth(0), "")}
	})
	x.do(publishKeyed(1))
	x.wait(1000)
	x.send(&entry.Qos{Ref: ref, Prefetch: 10}, &entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
	delivered := x.effects[core.EffectDelivered]
	x.wait(10)
	if delivered != 2 || x.ready(nth(0)) != 0 {
		t.Errorf("the consumer has got %d messages at once, and %d are left", delivered, x.ready(nth(0)))
	}
}

// recordWithGroupID returns the record of an AMQP 1.0 message, which has its group-id as app_id too if
// that fits.
func recordWithGroupID(exchange, key, id string, headers []byte) []byte {
	p := message.Properties{Set: message.PropHeaders, Headers: headers}
	if len(id) <= 255 {
		p.Set |= message.PropAppID
		p.AppID = id
	}
	return message.AppendRecord(nil, &message.Record{
		Form: message.FormSections, Exchange: []byte(exchange), RoutingKey: []byte(key), Properties: message.AppendProperties(nil, &p),
		Sections: amqp10.AppendSection(nil, amqp10.SectionProperties, append(make(amqp10.List, 10), id)),
	})
}

// Each way into a queue reads the key elsewhere. A direct publish and the other way must agree,
// also after a restore.
func TestEveryKindOfKeySurvivesEveryWayIntoAQueue(t *testing.T) {
	type record func(exchange, key string, headers []byte) []byte
	header := func(name string, value any) record {
		return func(exchange, key string, headers []byte) []byte {
			return coretest.Record(exchange, key, append(table(name, value), headers...), "")
		}
	}
	groupID := func(id string) record {
		return func(exchange, key string, headers []byte) []byte {
			return recordWithGroupID(exchange, key, id, headers)
		}
	}
	uuid := func(exchange, key string, headers []byte) []byte {
		properties := amqp10.Map{{Key: "k", Value: amqp10.UUID{15: 0xab}}}
		return message.AppendRecord(nil, &message.Record{
			Form: message.FormSections, Exchange: []byte(exchange), RoutingKey: []byte(key),
			Properties: message.AppendProperties(nil, &message.Properties{Set: message.PropHeaders, Headers: headers}),
			Sections:   amqp10.AppendSection(nil, amqp10.SectionApplicationProperties, properties),
		})
	}
	long := strings.Repeat("k", 300)
	keys := []struct {
		source, text string
		record       record
	}{
		{"routing-key", "q", header("k", "other")},
		{"header:k", "text", header("k", "text")},
		{"header:k", "", header("k", "")},
		{"header:k", "bytes", header("k", []byte("bytes"))},
		{"header:k", "42", header("k", int16(42))},
		{"header:k", "true", header("k", true)},
		{"header:k", long, header("k", long)},
		{"header:k", "00000000-0000-0000-0000-0000000000ab", uuid},
		{"group-id", "jms", header("JMSXGroupID", "jms")},
		{"group-id", "id", groupID("id")},
		{"group-id", long, groupID(long)},
	}
	send := func(record []byte) entry.Command { return &entry.Publish{Ref: ref, Record: record} }
	ways := map[string]func(*coretest.Driver, record){
		"a transaction": func(d *coretest.Driver, r record) {
			d.Batch(1, &entry.TxSelect{Ref: ref}, send(r("", "q", nil)))
			d.Restart()
			d.Batch(1, &entry.TxCommit{Ref: ref})
		},
		"a delayed exchange": func(d *coretest.Driver, r record) {
			d.Batch(1, &entry.ExchangeDeclare{Ref: ref, Name: "later", Type: "x-delayed-message",
				Arguments: table("x-delayed-type", "direct")},
				bindTo("later", "q", "q", nil), send(r("later", "q", table("x-delay", int32(5)))))
		},
		"a dead letter": func(d *coretest.Driver, r record) {
			arguments := table("x-message-ttl", int32(5), "x-dead-letter-exchange", "", "x-dead-letter-routing-key", "q")
			d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "first", Arguments: arguments}, send(r("", "first", nil)))
		},
		"a move": func(d *coretest.Driver, r record) {
			d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "first"}, bindTo("amq.direct", "first", "q", nil),
				send(r("amq.direct", "q", nil)))
			all := func(*core.MessageInfo) bool { return true }
			d.Batch(1, &entry.Move{Ref: ref, Queue: "first", To: "q", Messages: d.Moves("/", "first", "q", all)})
		},
	}
	for way, enter := range ways {
		for _, key := range keys {
			d := started(t)
			d.Batch(1, &entry.QueueDelete{Ref: ref, Name: "q"},
				&entry.QueueDeclare{Ref: ref, Name: "q", Arguments: table(groupKey, key.source)}, send(key.record("", "q", nil)))
			enter(d, key.record)
			d.Stamp += 10
			d.Control(&entry.Tick{})
			d.Control(append(d.Letters(1), &entry.Tick{})...)
			largest, _ := d.Machine.MessageGroups("/", "q", 5)
			if len(largest) != 1 || largest[0].Ready != 2 {
				t.Fatalf("after %s, the key %.10q of %s has the groups %+v", way, key.text, key.source, largest)
			}
			items := salvaged(t, d, &core.Salvage{})
			d.Control(partOf(d.Machine, items, len(items)))
			if restored, _ := d.Machine.MessageGroups("copy", "q", 5); len(restored) != 1 || restored[0].Ready != 2 {
				t.Fatalf("after %s and a restore, the key %.10q of %s has the groups %+v", way, key.text, key.source, restored)
			}
			first := &largest[0].First
			if text, ok := first.GroupKey(key.source, d.Content(first.Loc, first.Size)); !ok || string(text) != key.text {
				t.Errorf("the key %.10q of %s is listed as %.10q", key.text, key.source, text)
			}
		}
	}
}

func TestAMoveWithoutKeysIsRefused(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(1, table(groupKey, "header:k"))
	x.do(&entry.QueueDeclare{Ref: ref, Name: "from"}, publishTo("", "from", table("k", "a")),
		&entry.Move{Ref: ref, Queue: "from", To: nth(0), Messages: entry.AppendMoved(nil, 1, nil)})
	x.refusedWith("has message groups")
}

func TestAVhostHasALimitOfKindsOfKeys(t *testing.T) {
	x := newTenant(t, entry.Level)
	declare := func(name, header int) entry.Command {
		return &entry.QueueDeclare{Ref: ref, Name: nth(name), Arguments: table(groupKey, "header:"+nth(header))}
	}
	x.each(64, func(i int) entry.Command { return declare(i, i) })
	x.do(declare(64, 1), &entry.QueueDelete{Ref: ref, Name: nth(0)}, declare(65, 65), declare(66, 66))
	x.refusedWith(nth(66), "64 different values")
}

func TestAnOlderQueueDoesNotPassForOneWithGroups(t *testing.T) {
	x := newTenant(t, 4)
	x.queues(1, table(groupKey, "header:k"))
	x.control(&entry.LevelRaise{Level: entry.Level})
	x.queues(1, table(groupKey, "header:k"))
	x.refusedWith("an older version created it")
}

func TestAFragmentedVhostRefusesGroupsOnceTheyHaveAnEffect(t *testing.T) {
	x := &entry.QueueDeclare{Name: "g", Durable: true, Arguments: table(groupKey, "routing-key")}
	for level, want := range map[uint64]bool{3: false, 4: false, entry.Level: true} {
		if text := core.FragmentRefusalAt(level, "/", x); strings.Contains(text, "message groups") != want {
			t.Errorf("at level %d the refusal is %q", level, text)
		}
	}
}

func TestAnOlderQueueIsRestoredWithoutGroups(t *testing.T) {
	from := coretest.NewReleased(t)
	from.Control(&entry.NodeUp{Node: 1, Nonce: 7}, &entry.VhostCreate{ID: "v1", Name: "/"})
	from.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref},
		&entry.QueueDeclare{Ref: ref, Name: "q", Durable: true, Arguments: table(groupKey, "anything")}, publish("1"))
	to := restoreTarget(t, from.Stamp)
	end := restoreInto(to, salvaged(t, from, &core.Salvage{}), rand.New(rand.NewPCG(1, 1)))
	if q, _ := to.Machine.Queue("copy", "q"); !end.Done || q.Ready != 1 || q.Groups != nil {
		t.Errorf("the restore has ended with %+v, and the queue is %+v", end, q)
	}
}

func TestAQueueWithGroupsKeepsItsVhostFromBeingFragmented(t *testing.T) {
	from := started(t)
	from.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "g", Durable: true, Arguments: table(groupKey, "routing-key")},
		&entry.QueueDelete{Ref: ref, Name: "q"})
	if obstacle := relocate(from, coretest.New(t), entry.FragmentsIn(1, 2)); !strings.Contains(obstacle, "message groups") {
		t.Errorf("the obstacle is %q", obstacle)
	}
}

// A lost entry can have delivered the message of the small group, however many are ahead of it.
func TestALossFlagsTheMessagesOfAllGroups(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.queues(1, table(groupKey, "header:k"))
	x.control(&entry.Relax{On: true})
	x.each(1001, func(i int) entry.Command { return publishKeyed(i / 1000) })
	x.control(entry.PossibleLoss(), &entry.NodeUp{Node: 1, Nonce: 8})
	x.do(&entry.Attach{Vhost: "/"})
	own := x.attached
	x.do(&entry.ChannelOpen{Ref: own}, &entry.Publish{Ref: own, Record: coretest.Record("", nth(0), table("k", "new"), "")},
		&entry.Consume{Ref: own, Queue: nth(0), Tag: "c"})
	var flags []string
	deliveries := x.m.Deliveries("/", core.Held{}, new(core.Place), 10)
	for _, d := range deliveries {
		flags = append(flags, fmt.Sprint(d.Number, d.Redelivered))
	}
	if want := []string{"1 true", "1001 true", "1002 false"}; !slices.Equal(flags, want) {
		t.Errorf("the deliveries are %q, want %q", flags, want)
	}
}

// BenchmarkMessageGroups is the life of a message behind a backlog of a million.
func BenchmarkMessageGroups(b *testing.B) {
	const backlog = 1_000_000
	for _, keys := range []int{0, 1000, backlog} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			x := newTenant(b, entry.Level)
			if keys == 0 {
				x.queues(1, nil)
			} else {
				x.queues(1, table(groupKey, "header:k"))
			}
			publishes := make([]entry.Command, backlog)
			for i := range publishes {
				publishes[i] = publishKeyed(i % max(keys, 1))
			}
			x.do(publishes...)
			x.do(&entry.Qos{Ref: ref, Prefetch: benchBatch}, &entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
			at := 0
			for b.Loop() {
				x.stamp += 10
				x.send(&entry.Settle{Ref: ref, Multiple: true})
				x.send(publishes[at : at+benchBatch]...)
				at = (at + benchBatch) % backlog
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*benchBatch), "ns/message")
		})
	}
}
