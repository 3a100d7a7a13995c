package endpoint

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

func TestOnlyWhoPublishesFasterThanOthersConsumeIsSlowed(t *testing.T) {
	confirmed := func(waiting uint32) session.Event {
		return session.Event{Kind: core.EffectConfirmed, Count: 1, Messages: waiting}
	}
	for _, c := range []struct {
		name   string
		events []session.Event
		octets int
		want   time.Duration // of 4 ms
	}{
		{"nobody consumes, or all is read at once", []session.Event{confirmed(0)}, 64 << 10, 0},
		{"a few wait", []session.Event{confirmed(promptMessages)}, 64 << 10, 0},
		{"more do", []session.Event{confirmed(promptMessages + slowMessages/4)}, 64 << 10, time.Millisecond},
		{"many do", []session.Event{confirmed(promptMessages + slowMessages)}, 64 << 10, 4 * time.Millisecond},
		{"the queue is meant to be long", []session.Event{confirmed(buffered + 1)}, 64 << 10, 0},
		{"the client is slow itself", []session.Event{confirmed(buffered)}, 4 << 10, 0},
		{"it consumes too", []session.Event{{Kind: core.EffectDelivered}, confirmed(buffered)}, 64 << 10, 0},
	} {
		var p throttle
		begin := time.Unix(1, 0)
		for range 100 {
			begin = begin.Add(4 * time.Millisecond)
			p.pause(c.octets, begin)
		}
		for i := range c.events {
			p.heed(c.events[i : i+1])
		}
		if got := p.pause(c.octets, begin.Add(4*time.Millisecond)); got.Round(time.Microsecond) != c.want {
			t.Errorf("%s: not read for %v, want %v", c.name, got, c.want)
		}
	}
}

func TestNobodyIsLeftUnreadForLong(t *testing.T) {
	p := throttle{since: time.Unix(1, 0), due: time.Unix(1, 0)}
	p.waiting.Store(buffered)
	if got := p.pause(1<<30, time.Unix(2, 0)); got != pauseMax {
		t.Errorf("not read for %v", got)
	}
}

func TestAClientThatWritesOnWhileItIsNotReadKeepsAQuarterOfItsSpeed(t *testing.T) {
	const speed, read = 32 << 20, 64 << 10
	begin := time.Unix(1, 0)
	p := throttle{speed: speed, since: begin, due: begin}
	p.waiting.Store(buffered)
	now := begin
	for range speed / read { // its socket is always full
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
		{pauseMax - 1, 1, false}, {pauseMax, 2, true},
		{pauseMin, 9, false}, {pauseMin - 1, 10, false}, {pauseMin, 10, true},
		{1, pauseEvery + 9, false}, {0, pauseEvery + 10, false}, {1, pauseEvery + 10, true},
	} {
		if p.takes(c.pause, c.published) != c.want {
			t.Errorf("%+v does not hold", c)
		}
	}
}
