package core_test

import (
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestASessionIsListedAtItsLimitOnlyWhileDeliveriesPause(t *testing.T) {
	x := narrowTenant(t, levelGuards)
	atLimit := func() bool { return x.m.Sessions("/", new(core.Place), 1)[0].AtLimit }
	x.do(&entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
	if !atLimit() {
		t.Error("the session is not listed at its limit")
	}
	x.do(&entry.Cancel{Ref: ref, Tag: "c"}, &entry.Settle{Ref: ref, First: 1, Last: 1})
	if atLimit() {
		t.Error("the session is listed at its limit after a settlement")
	}
}

func TestAQueueListsTheDeadLettersThatAreOverBudget(t *testing.T) {
	x := newTenant(t, entry.Level)
	want := func(when string, n int) {
		t.Helper()
		var sum core.QueueInfo
		q, _ := x.m.Queue("/", "short")
		sum.Add(&q)
		if sum.HeldBack != n {
			t.Errorf("%s: %d dead letters are held back, want %d", when, sum.HeldBack, n)
		}
	}
	x.queues(1, nil)
	costly(x)
	x.do(&entry.QueueDeclare{Ref: ref, Name: "short", Arguments: table("x-max-length", int32(0), "x-dead-letter-exchange", "amq.topic")},
		publishTo("", "short", nil))
	want("at first", 1)
	x.wait(20_000)
	want("after another try", 1)
	x.do(&entry.QueueDelete{Ref: ref, Name: nth(0)})
	x.wait(20_000)
	want("without the bindings", 0)
}

func TestAVhostIsListedAsBackloggedOnlyWhileCommandsWait(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.fanOut(2000, nil)
	x.send(slices.Repeat([]entry.Command{publishTo("amq.fanout", "", nil)}, 200)...)
	if v, _ := x.m.Vhost("/"); !v.Backlogged || v.TearingDown {
		t.Errorf("over its share: %+v", v)
	}
	x.wait(0)
	if v, _ := x.m.Vhost("/"); v.Backlogged {
		t.Errorf("after it has caught up: %+v", v)
	}
}
