package pacing

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

func TestAcknowledgementsWaitOnlyWhileTheClientHasCreditEnough(t *testing.T) {
	type ack struct {
		o       entry.Outcome
		settled uint64
	}
	one := ack{entry.Accepted, 1}
	for _, c := range []struct {
		name      string
		prefetch  []uint64
		delivered uint64
		ack       ack
		urgent    bool
	}{
		{"no prefetch", nil, 1, one, false},
		{"the only delivery of prefetch 1", []uint64{1}, 1, one, true},
		{"few of many", []uint64{100}, 10, one, false},
		{"the first of many, all of which are out", []uint64{100}, 100, one, false},
		{"many settled at once", []uint64{100}, 100, ack{entry.Accepted, 80}, true},
		{"a quarter settled at once", []uint64{100}, 100, ack{entry.Accepted, 25}, true},
		{"few settled at once", []uint64{100}, 20, ack{entry.Accepted, 20}, false},
		{"the smallest prefetch counts", []uint64{100, 4, 50}, 5, one, true},
		{"a requeue does not wait", nil, 9, ack{entry.Released, 1}, true},
		{"nor does a rejection", nil, 9, ack{entry.Rejected, 1}, true},
		{"nor a failed delivery", nil, 9, ack{entry.Modified, 1}, true},
	} {
		var p Pacer
		for _, n := range c.prefetch {
			p.Prefetch(n)
		}
		p.Settled(c.ack.o, c.ack.settled, c.delivered)
		if got := p.EndBurst(epoch); got != c.urgent || p.EndBurst(epoch) {
			t.Errorf("%s: urgent %v", c.name, got)
		}
	}
}

func TestDelayedAcknowledgementsAreSubmittedInBatches(t *testing.T) {
	var p Pacer
	p.Prefetch(100)
	urgent := 0
	for tag := uint64(1); tag <= 1000; tag++ { // a client that settles each delivery as it comes
		p.Settled(entry.Accepted, 1, tag)
		if p.EndBurst(epoch) {
			urgent++
		}
	}
	if urgent != 1000/25 {
		t.Fatalf("%d of 1000 bursts were urgent", urgent)
	}
}

func TestTagsThatWereNeverSentCannotMakeTheClientWaitLonger(t *testing.T) {
	var p Pacer
	p.Prefetch(4)
	p.Settled(entry.Accepted, 1<<63, 1)
	p.EndBurst(epoch)
	if p.acks.settled > 1 {
		t.Fatalf("%d settled of 1 delivered", p.acks.settled)
	}
}

func TestAnAcknowledgementThatFreesAMessageGroupDoesNotWait(t *testing.T) {
	for _, kind := range []core.EffectKind{core.EffectDelivered, core.EffectGot} {
		for _, grouped := range []bool{false, true} {
			var p Pacer
			p.Prefetch(100)
			p.Observe([]session.Event{{Kind: kind, Grouped: grouped}})
			p.Settled(entry.Accepted, 1, 1)
			if urgent := p.EndBurst(epoch); urgent != grouped {
				t.Errorf("effect %d, with message groups %v: urgent %v", kind, grouped, urgent)
			}
		}
	}
}
