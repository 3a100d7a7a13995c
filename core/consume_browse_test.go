package core_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// browsePage returns the numbers of the messages of one page that have not expired, and how many
// messages the page had.
func browsePage(d *coretest.Driver, queue string, cursor *entry.Cursor, count uint32) (numbers []uint64, seen int) {
	for _, e := range d.Batch(1, &entry.Browse{Ref: ref, Queue: queue, After: *cursor, Count: count}) {
		if e.Kind != core.EffectBrowsed {
			continue
		}
		cursor.Advance(int(e.Count), e.Number)
		seen++
		if e.Active {
			numbers = append(numbers, e.Number)
		}
	}
	return numbers, seen
}

func withProperties(queue string, p message.Properties) *entry.Publish {
	r := &message.Record{Form: message.FormAMQP091, RoutingKey: []byte(queue), Properties: message.AppendProperties(nil, &p)}
	return &entry.Publish{Ref: ref, Record: message.AppendRecord(nil, r)}
}

func TestABrowserSeesMessagesInTheOrderOfGets(t *testing.T) {
	kinds := []message.Table{nil, {{Key: "x-max-priority", Value: int32(9)}}, {{Key: "x-queue-type", Value: "quorum"}}}
	rapid.Check(t, func(rt *rapid.T) {
		d := started(t)
		cmds := []entry.Command{
			&entry.QueueDeclare{
				Ref:       ref,
				Name:      "b",
				Durable:   true,
				Arguments: message.AppendTable(nil, rapid.SampledFrom(kinds).Draw(rt, "kind")),
			},
		}
		var gets []entry.Command
		for _, priority := range rapid.SliceOfN(rapid.Uint8Range(0, 9), 0, 5).Draw(rt, "priorities") {
			for i := range rapid.IntRange(1, 300).Draw(rt, "run") {
				p := message.Properties{Set: message.PropPriority, Priority: priority}
				if i%7 == 3 {
					p.Set, p.Expiration = p.Set|message.PropExpiration, "1"
				}
				cmds = append(cmds, withProperties("b", p))
				gets = append(gets, &entry.Get{Ref: ref, Queue: "b"})
			}
		}
		d.Batch(1, cmds...)
		d.Stamp += 10
		before, _ := d.Machine.Queue("/", "b")
		var cursor entry.Cursor
		var browsed, taken []uint64
		for count, seen := rapid.Uint32Range(30, 200).Draw(rt, "count"), 1; seen > 0; {
			var page []uint64
			if page, seen = browsePage(d, "b", &cursor, count); seen > min(int(count), core.BrowsePageMax) {
				rt.Fatalf("a page has %d messages", seen)
			}
			browsed = append(browsed, page...)
		}
		if after, _ := d.Machine.Queue("/", "b"); after.Ready != before.Ready || after.Counters != before.Counters {
			rt.Fatalf("browsing changed %+v to %+v", before, after)
		}
		for _, e := range d.Batch(1, gets...) {
			if e.Kind == core.EffectGot && !e.Redelivered {
				taken = append(taken, e.Number)
			}
		}
		if !slices.Equal(browsed, taken) {
			rt.Fatalf("browsed %v, taken %v", browsed, taken)
		}
	})
}

func TestABrowserSeesALaterMessageOfAHigherPriorityOnce(t *testing.T) {
	d := started(t)
	send := func(priority uint8) *entry.Publish {
		return withProperties("b", message.Properties{Set: message.PropPriority, Priority: priority})
	}
	d.Batch(1, &entry.QueueDeclare{
		Ref:       ref,
		Name:      "b",
		Arguments: message.AppendTable(nil, message.Table{{Key: "x-max-priority", Value: int32(9)}}),
	}, send(5), send(1), send(1))
	var cursor entry.Cursor
	first, _ := browsePage(d, "b", &cursor, 2)
	d.Batch(1, send(9), send(5))
	rest, _ := browsePage(d, "b", &cursor, 10)
	if got := append(first, rest...); !slices.Equal(got, []uint64{1, 2, 4, 5, 3}) {
		t.Errorf("the browser sees %v", got)
	}
}
