package pacing

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

func TestOnlyAPublisherThatOutpacesConsumersIsThrottled(t *testing.T) {
	confirmed := func(waiting uint32) session.Event {
		return session.Event{Kind: core.EffectConfirmed, Count: 1, Messages: waiting}
	}
	for _, c := range []struct {
		name   string
		events []session.Event
		bytes  int
		want   time.Duration // the pause after a read that takes 4 ms at full speed
	}{
		{"nobody consumes, or all is read at once", []session.Event{confirmed(0)}, 64 << 10, 0},
		{"a few wait", []session.Event{confirmed(throttleBacklogMin)}, 64 << 10, 0},
		{"more do", []session.Event{confirmed(throttleBacklogMin + throttleBacklogIncrement/4)}, 64 << 10, time.Millisecond},
		{"many do", []session.Event{confirmed(throttleBacklogMin + throttleBacklogIncrement)}, 64 << 10, 4 * time.Millisecond},
		{"the queue is meant to be long", []session.Event{confirmed(throttleBacklogMax + 1)}, 64 << 10, 0},
		{"the client is slow itself", []session.Event{confirmed(throttleBacklogMax)}, 4 << 10, 0},
		{"it consumes too", []session.Event{{Kind: core.EffectDelivered}, confirmed(throttleBacklogMax)}, 64 << 10, 0},
	} {
		var pacer Pacer
		p := &pacer.throttle
		begin := time.Unix(1, 0)
		for range 100 {
			begin = begin.Add(4 * time.Millisecond)
			p.pause(c.bytes, begin)
		}
		for i := range c.events {
			pacer.Observe(c.events[i : i+1])
		}
		if got := p.pause(c.bytes, begin.Add(4*time.Millisecond)); got.Round(time.Microsecond) != c.want {
			t.Errorf("%s: not read for %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNobodyIsLeftUnreadForLong(t *testing.T) {
	p := throttle{since: time.Unix(1, 0), due: time.Unix(1, 0)}
	p.backlog.Store(throttleBacklogMax)
	if got := p.pause(1<<30, time.Unix(2, 0)); got != throttlePauseMax {
		t.Errorf("not read for %v", got)
	}
}

func TestAClientThatWritesOnWhileItIsNotReadKeepsAQuarterOfItsSpeed(t *testing.T) {
	const speed, read = 32 << 20, 64 << 10
	begin := time.Unix(1, 0)
	p := throttle{speed: speed, since: begin, due: begin}
	p.backlog.Store(throttleBacklogMax)
	now := begin
	for range speed / read { // the client always has data waiting
		now = now.Add(p.pause(read, now))
	}
	if took := now.Sub(begin).Round(time.Millisecond); took != 4*time.Second {
		t.Errorf("what it writes in a second was read in %v", took)
	}
}

func TestShortPausesArePutOffUntilEnoughWasPublished(t *testing.T) {
	var p throttle
	for _, c := range []struct {
		pause     time.Duration
		published uint64
		want      bool
	}{
		{throttlePauseMax - 1, 1, false}, {throttlePauseMax, 2, true},
		{throttlePauseMin, 9, false}, {throttlePauseMin - 1, 10, false}, {throttlePauseMin, 10, true},
		{1, throttleBatchShort + 9, false}, {0, throttleBatchShort + 10, false}, {1, throttleBatchShort + 10, true},
	} {
		if p.takes(c.pause, c.published) != c.want {
			t.Errorf("%+v does not hold", c)
		}
	}
}
