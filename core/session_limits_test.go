package core_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/positions"
)

// narrowTenant has a named session that may hold 10 deliveries and 6 consumers, and 8 items in its
// transactions. The first queue has 30 messages, and the second has 2.
func narrowTenant(t *testing.T, level uint8) *tenant {
	x := newTenantOf(t, core.NewNarrow(1), level)
	x.check = func() {
		if err := x.m.Audit(); err != nil {
			t.Fatal(err)
		}
	}
	x.queues(2, nil)
	publishToFirst(x, 30)
	x.do(publishTo("", nth(1), nil), publishTo("", nth(1), nil), &entry.ChannelOpen{Ref: secondChannel})
	return x
}

var secondChannel = entry.Ref{Session: 1, Epoch: 1, Channel: 2}

func (x *tenant) wantReady(first, second int) {
	x.t.Helper()
	if a, b := x.ready(nth(0)), x.ready(nth(1)); a != first || b != second {
		x.t.Errorf("%d and %d messages are ready, want %d and %d", a, b, first, second)
	}
}

func TestDeliveriesToANamedSessionPauseAtItsLimit(t *testing.T) {
	x := narrowTenant(t, levelGuards)
	x.do(&entry.Consume{Ref: ref, Queue: nth(0), Tag: "greedy"})
	x.wantReady(20, 2)
	x.reached(func(l *core.Limits) *core.Overrun { return &l.InFlight }, 1, "a session of user")
	x.do(&entry.Consume{Ref: secondChannel, Queue: nth(1), Tag: "modest"})
	x.wantReady(20, 1) // the reserve serves a consumer that holds nothing
	x.do(&entry.Settle{Ref: ref, Multiple: true, Last: 4})
	x.wantReady(17, 1)
	x.do(&entry.Cancel{Ref: ref, Tag: "greedy"}, &entry.Settle{Ref: ref, First: 5, Last: 5})
	x.wantReady(17, 0) // a settlement on another channel resumes a consumer
	x.do(&entry.Get{Ref: ref, Queue: nth(0)})
	x.refusedWith("limit of 10 unacknowledged deliveries")
}

func TestOnlyNamedSessionsPauseAndOnlyFromTheirLevelOn(t *testing.T) {
	x := narrowTenant(t, 2)
	x.do(&entry.Consume{Ref: ref, Queue: nth(0), Tag: "c"})
	x.wantReady(0, 2)
	x = narrowTenant(t, levelGuards)
	x.sessions(1, false, func(r entry.Ref) []entry.Command { return []entry.Command{&entry.Consume{Ref: r, Queue: nth(0)}} })
	x.wantReady(0, 2)
}

func TestTheLimitsOfASessionCoverAllItsChannels(t *testing.T) {
	on := func(i int) entry.Ref { return entry.Ref{Session: 1, Epoch: 1, Channel: uint16(1 + i%2)} }
	publishes := func(x *tenant, n int) {
		x.do(&entry.TxSelect{Ref: ref}, &entry.TxSelect{Ref: secondChannel})
		x.each(n, func(i int) entry.Command {
			cmd := publishTo("", nth(1), nil).(*entry.Publish)
			cmd.Ref = on(i)
			return cmd
		})
	}
	for want, exceed := range map[string]func(*tenant){
		"limit of 6 consumers": func(x *tenant) {
			x.each(7, func(i int) entry.Command { return &entry.Consume{Ref: on(i), Queue: nth(1), Tag: nth(i)} })
		},
		"limit of 8 uncommitted": func(x *tenant) { publishes(x, 9) },
		"acknowledged deliveries on one connection": func(x *tenant) {
			publishes(x, 4)
			x.each(5, func(int) entry.Command { return &entry.Get{Ref: ref, Queue: nth(0)} })
			x.do(&entry.Settle{Ref: ref, Multiple: true})
		},
	} {
		x := narrowTenant(t, 2)
		exceed(x)
		if len(x.refusals) > 0 {
			t.Errorf("level 2 refuses: %q", x.refusals)
		}
		x = narrowTenant(t, levelGuards)
		exceed(x)
		x.refusedWith(want)
	}
}

func TestAForgottenIncarnationIsCounted(t *testing.T) {
	counter := func(l *core.Limits) *core.Overrun { return &l.Incarnations }
	x := newTenant(t, levelGuards)
	attach := func(i int) entry.Command {
		return &entry.Attach{Vhost: "/", Key: "k", Expiry: 60, Process: fmt.Sprint(i)}
	}
	x.each(257, attach)
	x.reached(counter, 0, "")
	x.do(attach(257))
	x.reached(counter, 1, "a session of user")
}

func TestAStreamRefusesAPositionBeyondItsLimit(t *testing.T) {
	x := newTenant(t, entry.Level)
	x.do(&entry.Qos{Ref: ref, Prefetch: 1},
		&entry.QueueDeclare{Ref: ref, Name: "s", Durable: true, Arguments: table("x-queue-type", "stream")})
	x.each(positions.Max, func(i int) entry.Command { return &entry.PositionSet{Ref: ref, Stream: "s", Name: fmt.Sprint(i)} })
	for i, name := range []string{"0", "new"} {
		x.do(&entry.Consume{Ref: ref, Queue: "s", Tag: name, Arguments: table(positions.ArgumentName, name)})
		if all := x.m.Positions("/", "s"); len(all) != positions.Max || all[0].Readers != 1-i { // a refusal closes the channel
			t.Errorf("after the reader %q there are %d positions, the first %+v", name, len(all), all[0])
		}
	}
}

func TestASessionsUnusedPositionStaysAtTheLimit(t *testing.T) {
	x := newTenant(t, entry.Level)
	own := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	x.do(&entry.Attach{Vhost: "/", Key: "s", Expiry: 60}, &entry.ChannelOpen{Ref: own}, &entry.Qos{Ref: own, Prefetch: 1},
		&entry.QueueDeclare{Ref: own, Name: "s", Durable: true, Arguments: table("x-queue-type", "stream")},
		&entry.Consume{Ref: own, Queue: "s", Tag: "c"}, &entry.Detach{Ref: own})
	x.each(positions.Max-1, func(i int) entry.Command { return &entry.PositionSet{Ref: ref, Stream: "s", Name: fmt.Sprint(i)} })
	own.Session++
	x.do(&entry.Attach{Vhost: "/", Key: "next", Expiry: 60}, &entry.ChannelOpen{Ref: own}, &entry.Qos{Ref: own, Prefetch: 1},
		&entry.Consume{Ref: own, Queue: "s", Tag: "c"})
	kept := slices.ContainsFunc(x.m.Positions("/", "s"), func(p core.PositionInfo) bool { return p.Name == "session:s#1" })
	if !kept || len(x.refusals) != 1 || !strings.Contains(x.refusals[0], "limit of 4096 positions") {
		t.Errorf("the first session's position is kept: %t; the refusals are %q", kept, x.refusals)
	}
}

func TestAForgottenStreamPositionIsCounted(t *testing.T) {
	x := newTenant(t, 7)
	own := entry.Ref{Session: 2, Epoch: 1, Channel: 1}
	x.do(&entry.Attach{Vhost: "/", Key: "s", Expiry: 60, KeepOnClose: true},
		&entry.ChannelOpen{Ref: own}, &entry.Qos{Ref: own, Prefetch: 1},
		&entry.QueueDeclare{Ref: own, Name: "s", Durable: true, Arguments: table("x-queue-type", "stream")})
	x.each(257, func(i int) entry.Command { return &entry.Consume{Ref: own, Queue: "s", Tag: fmt.Sprint(i)} })
	x.do(&entry.ChannelClose{Ref: own})
	x.reached(func(l *core.Limits) *core.Overrun { return &l.Bookmarks }, 1, "a session of user")
}
