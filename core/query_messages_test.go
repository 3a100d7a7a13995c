package core_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// numbersOf lists the numbers of a queue's messages, in pages of limit.
func numbersOf(t *testing.T, m *core.Machine, queue string, limit int) (list []uint64) {
	for {
		part, all, there := m.Messages("/", queue, len(list), limit)
		if !there || len(part) > limit || (len(part) == 0 && all != len(list)) {
			t.Fatalf("%s from %d on: %d of %d, %v", queue, len(list), len(part), all, there)
		}
		if len(part) == 0 {
			return list
		}
		for _, x := range part {
			if x.Place != len(list) || x.Record != nil {
				t.Fatalf("%s: %+v is at place %d", queue, x, len(list))
			}
			list = append(list, x.Number)
		}
	}
}

func TestMessagesAreSeenInTheOrderInWhichTheyAreServed(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	d := started(t)
	queues := map[string][]byte{"plain": nil, "ranked": table("x-max-priority", int32(200)), "quorum": table("x-queue-type", "quorum")}
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: name, Durable: true, Arguments: queues[name]})
		for range 700 {
			p := message.Properties{Set: message.PropPriority, Priority: uint8(random.IntN(201))}
			if random.IntN(2) == 0 {
				p = message.Properties{}
			}
			d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.RecordWith(&p, "", name, "x")})
		}
		for range 50 {
			d.Batch(1, &entry.Get{Ref: ref, Queue: name})
		}
		d.Batch(1, &entry.Settle{Ref: ref, Outcome: entry.Released, Multiple: true})
		before := d.Machine.Fingerprint()
		seen := numbersOf(t, d.Machine, name, 1+random.IntN(99))
		if d.Machine.Fingerprint() != before {
			t.Errorf("%s: a look changes the state", name)
		}
		for i, number := range seen {
			got := only(d.Batch(1, &entry.Get{Ref: ref, Queue: name}), core.EffectGot)
			if len(got) != 1 || got[0].Number != number {
				t.Fatalf("%s: at place %d there was message %d, served is %+v", name, i, number, got)
			}
		}
		d.Batch(1, &entry.Settle{Ref: ref, Multiple: true})
	}
	if _, _, there := d.Machine.Messages("/", "none", 0, 1); there {
		t.Error("a queue that is not there has messages")
	}
}

// deliveries lists the matching unsettled deliveries, in pages of limit.
func deliveries(t *testing.T, m *core.Machine, of core.Held, limit int) (list []core.DeliveryInfo) {
	for at := (core.Place{}); !at.Ended(); {
		part := m.Deliveries("/", of, &at, limit)
		if len(part) > limit {
			t.Fatalf("%d at once, at most %d were asked for", len(part), limit)
		}
		list = append(list, part...)
	}
	return list
}

func TestDeliveriesAreListedOnceHoweverManyAreReadAtATime(t *testing.T) {
	d := started(t)
	const sessions, channels, each = 4, 3, 5
	const total = sessions*channels*each + 1 // plus one delivery from the other queue
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "other"})
	for s := uint64(2); s < 2+sessions; s++ {
		d.Batch(1, &entry.Attach{Vhost: "/", User: "u", Connection: fmt.Sprint("c", s)})
		for n := uint16(1); n <= channels; n++ {
			at := entry.Ref{Session: s, Epoch: 1, Channel: n}
			d.Batch(1, &entry.ChannelOpen{Ref: at}, &entry.Qos{Ref: at, Prefetch: each}, &entry.Consume{Ref: at, Queue: "q", Tag: "t"})
		}
	}
	d.Batch(1, &entry.Publish{Ref: ref, Record: coretest.Record("", "other", nil, "x")}, &entry.Get{Ref: ref, Queue: "other"})
	for range sessions * channels * each {
		d.Batch(1, publish("x"))
	}
	old := d.Stamp + 5000
	d.Stamp += 10_000
	d.Batch(1, &entry.Settle{Ref: entry.Ref{Session: 2, Epoch: 1, Channel: 1}, First: 1, Last: 1}, publish("late"))
	all := core.Copies(d.Machine)
	for limit := 1; limit < 30; limit++ {
		found := map[uint64]core.DeliveryInfo{}
		list := deliveries(t, d.Machine, core.Held{}, limit)
		for _, x := range list {
			found[x.Number] = x
		}
		flying := 0
		for key, x := range all {
			if x.Place != core.CopyInFlight {
				continue
			}
			flying++
			if got := found[key.Number]; got.Tag != x.Tag || got.Channel != x.Channel || got.Size != uint64(x.Size) {
				t.Fatalf("%d at a time: message %d is listed as %+v", limit, key.Number, got)
			}
		}
		if len(list) != flying || len(found) != flying || flying != total {
			t.Fatalf("%d at a time: %d deliveries of %d messages are listed, %d are in flight", limit, len(list), len(found), flying)
		}
	}
	for _, c := range []struct {
		name string
		of   core.Held
		want int
	}{
		{"a queue", core.Held{Queue: "other"}, 1},
		{"a session", core.Held{Session: 3}, channels * each},
		{"a session that is not there", core.Held{Session: 99}, 0},
		{"the old ones", core.Held{Before: old}, total - 1},
		{"all until now", core.Held{Before: d.Stamp + 1}, total},
	} {
		if got := deliveries(t, d.Machine, c.of, 7); len(got) != c.want {
			t.Errorf("%s: %d deliveries, want %d", c.name, len(got), c.want)
		}
	}
	x := deliveries(t, d.Machine, core.Held{Session: 3}, 7)[0]
	if want := (core.DeliveryInfo{
		User:       "u",
		Connection: "c3",
		Node:       1,
		Channel:    1,
		Tag:        1,
		Queue:      "q",
		Consumer:   "t",
		Number:     x.Number,
		Since:      1000,
		Size:       x.Size,
	}); x != want {
		t.Errorf("listed is %+v, want %+v", x, want)
	}
}

func TestAQueueSaysWhetherADeadLetterIsNext(t *testing.T) {
	d := started(t)
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "dead"},
		&entry.QueueDeclare{Ref: ref, Name: "from", Arguments: table("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")},
		&entry.Publish{Ref: ref, Record: coretest.Record("", "from", nil, "x")}, publish("alive"))
	d.Batch(1, &entry.Get{Ref: ref, Queue: "from"}, &entry.Settle{Ref: ref, Outcome: entry.Rejected, First: 1, Last: 1})
	for range 2 { // the dead letter's record may have to be read first
		d.Control(d.Letters(10)...)
	}
	for name, want := range map[string]bool{"dead": true, "from": false, "q": false} {
		if q, there := d.Machine.Queue("/", name); !there || q.LetterNext != want {
			t.Errorf("%s: %+v", name, q)
		}
	}
}

func TestDeliveriesWithoutAcknowledgementAreNotListed(t *testing.T) {
	for _, take := range []entry.Command{
		&entry.Get{Ref: ref, Queue: "q", NoAck: true}, &entry.Consume{Ref: ref, Queue: "q", Tag: "t", NoAck: true},
	} {
		d := started(t)
		d.Batch(1, publish("x"), take)
		if got := deliveries(t, d.Machine, core.Held{}, 7); len(got) != 0 {
			t.Errorf("after %T: %+v", take, got)
		}
	}
}
