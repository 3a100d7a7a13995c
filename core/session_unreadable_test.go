package core_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// unwrittenTo gives a session n no-ack deliveries that its node has not written.
func unwrittenTo(x *tenant, to entry.Ref, n int) {
	quorumQueue(x, nil)
	publishToFirst(x, n)
	x.each(n, func(int) entry.Command { return &entry.Get{Ref: to, Queue: nth(0), NoAck: true} })
}

func unwritten(x *tenant, n int) { unwrittenTo(x, ref, n) }

// numbers returns a queue's ready messages, in the order of their delivery.
func (x *tenant) numbers(queue string) (numbers []uint64) {
	list, _, _ := x.m.Messages("/", queue, 0, x.ready(queue))
	for _, m := range list {
		numbers = append(numbers, m.Number)
	}
	return numbers
}

func TestEveryUnsentDeliveryBehindAnUnreadableOneReturnsInOrder(t *testing.T) {
	for _, named := range []bool{false, true} {
		for _, end := range []bool{false, true} {
			t.Run(fmt.Sprint("named=", named, ",end=", end), func(t *testing.T) {
				x := newTenantOf(t, core.NewSlicing(1), entry.Level)
				var channels []entry.Ref
				x.sessions(1, named, func(first entry.Ref) []entry.Command {
					second := first
					second.Channel++
					channels = []entry.Ref{first, second}
					return []entry.Command{&entry.ChannelOpen{Ref: second}}
				})
				quorumQueue(x, nil)
				publishToFirst(x, 600)
				want := x.numbers(nth(0))[10:]
				x.each(500, func(i int) entry.Command { return &entry.Get{Ref: channels[i%2], Queue: nth(0), NoAck: true} })
				x.do(&entry.Written{Ref: channels[0], Tag: 5}, &entry.Written{Ref: channels[1], Tag: 5})
				x.do(&entry.Unreadable{Ref: channels[1], End: end})
				x.wait(1000)
				if got := x.numbers(nth(0)); len(got) != 590 || !slices.Equal(got, want) {
					t.Errorf("the queue has the messages %v, want %v", got, want)
				}
			})
		}
	}
}

func TestAnExactSessionReturnsItsNoAckDeliveriesBehindAnUnreadableOne(t *testing.T) {
	for noAck, want := range map[bool]int{true: 7, false: 0} { // a session with acknowledgements resumes
		d := newExactSession(t, core.New)
		d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c", NoAck: noAck})
		d.Batch(1, slices.Repeat([]entry.Command{publishTo("", "q", nil)}, 10)...)
		d.Batch(1, &entry.Written{Ref: ref, Tag: 3}, &entry.Unreadable{Ref: ref}, &entry.Detach{Ref: ref})
		d.Batch(2, attachExact("e", 2, 0))
		passTime(d, 1000)
		if ready, _, _ := d.Machine.Messages("/", "q", 0, 10); len(ready) != want {
			t.Errorf("with no-ack %v, %d messages are ready, want %d", noAck, len(ready), want)
		}
	}
}

func TestAResumeSettlesOnlyTheNoAckDeliveriesThatItsClientHas(t *testing.T) {
	d := newExactSession(t, core.New)
	d.Batch(1, &entry.Consume{Ref: ref, Queue: "q", Tag: "c", NoAck: true})
	sent := only(d.Batch(1, slices.Repeat([]entry.Command{publishTo("", "q", nil)}, 10)...), core.EffectDelivered)
	resumed := ref
	resumed.Epoch = only(d.Batch(1, attachExact("e", 2, uint64(sent[2].Sequence))), core.EffectAttached)[0].Epoch
	d.Batch(1, &entry.Publish{Ref: resumed, Record: coretest.Record("", "q", nil, "x")})
	d.Batch(1, &entry.Unreadable{Ref: resumed}, &entry.Detach{Ref: resumed})
	passTime(d, 1000)
	if ready, _, _ := d.Machine.Messages("/", "q", 0, 11); len(ready) != 8 {
		t.Errorf("%d messages are ready, want the 8 that the client has not received", len(ready))
	}
}
