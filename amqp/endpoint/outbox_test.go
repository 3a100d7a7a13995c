package endpoint

import (
	"bytes"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/session"
)

func event(kind core.EffectKind, octets int) session.Event {
	return session.Event{Kind: kind, Channel: 1, Content: core.Content{Record: bytes.Repeat([]byte("x"), octets)}}
}

func TestNoticesKeepTheirPlaceAmongEvents(t *testing.T) {
	o := NewOutbox()
	o.Notify("first")
	o.Push([]session.Event{event(core.EffectReply, 0), event(core.EffectReply, 0)})
	o.Notify("third")
	events, notices, last := o.Take(nil, nil)
	if want := []Notice{{0, "first"}, {2, "third"}}; len(events) != 2 || !slices.Equal(notices, want) || last {
		t.Errorf("%d events, notices %v, last %v", len(events), notices, last)
	}
}

func TestAClientIsNotReadWhileItTakesNoAnswers(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		o := NewOutbox()
		o.Push([]session.Event{event(core.EffectDelivered, answersBytes+1)})
		o.await() // must not block, because deliveries do not count towards the limit
		o.Push([]session.Event{event(core.EffectReturned, answersBytes+1)})
		read := false
		go func() {
			o.await()
			read = true
		}()
		synctest.Wait()
		if read {
			t.Error("it is read although its answers wait")
		}
		o.Take(nil, nil)
		synctest.Wait()
		if !read {
			t.Error("it is not read although its answers were taken")
		}
	})
}

func TestRecordsBeyondTheBoundAreDropped(t *testing.T) {
	o := NewOutbox()
	for range 6 {
		o.Push([]session.Event{event(core.EffectDelivered, 1<<20)})
	}
	events, _, _ := o.Take(nil, nil)
	kept := 0
	for _, e := range events {
		kept += len(e.Record)
	}
	if len(events) != 6 || kept != recordsKeptBytes {
		t.Errorf("%d events with %d bytes of records, want 6 with %d", len(events), kept, recordsKeptBytes)
	}
}

func BenchmarkOutbox(b *testing.B) {
	o := NewOutbox()
	events := make([]session.Event, 100)
	for i := range events {
		events[i] = event(core.EffectDelivered, 20)
	}
	var held []session.Event
	b.ReportAllocs()
	for range b.N {
		o.Push(events)
		held, _, _ = o.Take(held, nil)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/100, "ns/msg")
}

// An event may arrive at any moment while the writer decides to exit. Exactly one writer must take
// it, without the help of a later event.
func TestNoEventIsStrandedWhenAWriterExits(t *testing.T) {
	const events = 12
	replay.Test(t, func(t *testing.T) {
		o := NewOutbox()
		taken := 0
		o.writer = func() {
			for rests := false; !rests; rests = o.rest() {
				<-o.wake
				got, _, last := o.Take(nil, nil)
				taken += len(got)
				if last {
					return
				}
				if taken%4 == 1 { // the worst moment: after Take, before rest
					o.Push(make([]session.Event, 1))
				}
			}
		}
		o.resting.Store(true)
		defer o.close()
		for pushed := 0; pushed < events; pushed += 4 {
			for _, want := range []int{pushed + 2, pushed + 3, pushed + 4} {
				o.Push(make([]session.Event, 1))
				synctest.Wait()
				if taken != want || !o.resting.Load() {
					t.Fatalf("%d of %d events were taken; the writer has exited: %v", taken, want, o.resting.Load())
				}
			}
		}
	})
}

// With real concurrency, an event may arrive while an idle writing goroutine is inside Outbox.rest,
// deciding whether to exit. Exactly one writer must take the event.
func TestConcurrentEventsAreTakenByOneWriterAtATime(t *testing.T) {
	const events = 20_000
	replay.Test(t, func(t *testing.T) {
		o := NewOutbox()
		var taken, writers atomic.Int64
		o.writer = func() {
			for rests := false; !rests; rests = o.rest() {
				<-o.wake
				if writers.Add(1) > 1 {
					t.Error("two writers run at once")
				}
				got, _, last := o.Take(nil, nil)
				taken.Add(int64(len(got)))
				writers.Add(-1)
				if last {
					return
				}
			}
		}
		o.resting.Store(true)
		defer o.close()
		for range events {
			o.Push(make([]session.Event, 1))
		}
		synctest.Wait()
		if taken.Load() != events {
			t.Errorf("%d of %d events were taken", taken.Load(), events)
		}
	})
}
