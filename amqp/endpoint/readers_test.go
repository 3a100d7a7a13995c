package endpoint

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session"
)

// toyStream is a fake stream whose unread messages have the offsets from next to end.
type toyStream struct {
	next, end uint64
	wake      func()
	damaged   bool
}

func (s *toyStream) Next(limit int) (list []message.Numbered, err error) {
	if s.damaged {
		return nil, errors.New("damaged")
	}
	for ; s.next < s.end && len(list) < limit; s.next++ {
		list = append(list, message.Numbered{Offset: s.next})
	}
	return list, nil
}

func (s *toyStream) Await(wake func()) bool {
	s.wake = wake
	return s.next == s.end
}
func (s *toyStream) Close() error { return nil }

type streamSession struct {
	toySession
	stream *toyStream
}

func (s *streamSession) Read(*session.Event) session.Reader { return s.stream }

// reading starts a stream consumer with the given credit on channel 1.
func reading(r *Readers, name string, credit uint32, s *toyStream) {
	r.Change(&session.Event{Kind: core.EffectReading, Channel: 1, Name: name, Count: credit}, &streamSession{stream: s}, 5, nil)
}

// sends checks how many messages are sent now, and returns the tag of the last.
func sends(t *testing.T, r *Readers, want int) (last uint64) {
	t.Helper()
	n := 0
	for {
		events, more, _, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		for i := range events {
			if events[i].Tag <= last || !OfStream(events[i].Tag) {
				t.Fatalf("tag %d comes behind %d", events[i].Tag, last)
			}
			last = events[i].Tag
		}
		n += len(events)
		if !more {
			break
		}
	}
	if n != want {
		t.Fatalf("%d messages are sent, want %d", n, want)
	}
	return last
}

func TestAReaderGetsAsManyMessagesAsItsCreditAllows(t *testing.T) {
	woken := 0
	r, s := &Readers{wake: func() { woken++ }}, &toyStream{end: 100}
	if r.Any() {
		t.Error("there is none yet")
	}
	reading(r, "a", 10, s)
	last := sends(t, r, 10)
	settle := func(tag uint64, multiple, wantRead bool, wantQueues uint64) {
		t.Helper()
		if read, queues := r.Settle(entry.Accepted, 1, tag, multiple, false); read != wantRead || queues != wantQueues {
			t.Errorf("tag %d: %v, %d, want %v, %d", tag, read, queues, wantRead, wantQueues)
		}
	}
	settle(last-3, false, true, 0)
	settle(last-3, false, false, 0) // a tag that is already settled
	settle(last+1, false, false, 0) // a tag that was never sent
	sends(t, r, 1)
	settle(last-2, true, true, 5) // covers 8 deliveries, of which one is already settled
	sends(t, r, 7)
	settle(0, true, false, 0) // tag 0 settles everything
	last = sends(t, r, 10)
	if s.next != 28 || woken == 0 {
		t.Errorf("it is at %d, woken %d times", s.next, woken)
	}
	s.end = s.next
	settle(last, true, true, 5)
	sends(t, r, 0)
	s.end += 3
	sends(t, r, 0) // the stream has not woken the reader yet
	s.wake()
	sends(t, r, 3)
	r.Change(&session.Event{Kind: core.EffectReading, Channel: 1, Name: "a"}, nil, 0, nil)
	s.end += 3
	sends(t, r, 0)
	settle(last+1, false, true, 0) // a cancelled consumer's deliveries can still be settled
}

func TestAMultipleAckCoversEarlierQueueAndStreamDeliveries(t *testing.T) {
	r, s := &Readers{wake: func() {}}, &toyStream{end: 2}
	reading(r, "a", 2, s)
	first := sends(t, r, 2) - 1
	if read, queues := r.Settle(entry.Accepted, 1, first, true, false); !read || queues != 5 {
		t.Errorf("the first: %v, up to %d of queues, want those sent before the reader came, up to 5", read, queues)
	}
	first++
	sends(t, r, 0)
	r.Sent(1, 7)
	s.end++
	s.wake()
	second := sends(t, r, 1)
	r.Sent(1, 8)
	if read, queues := r.Settle(entry.Accepted, 1, 7, true, false); read || queues != 0 {
		t.Errorf("a queue's tag: %v, %d", read, queues)
	}
	if read, _ := r.Settle(entry.Accepted, 1, first, false, false); read {
		t.Error("what was sent before a queue's delivery is not settled with it")
	}
	if read, queues := r.Settle(entry.Accepted, 1, second, true, false); !read || queues != 7 {
		t.Errorf("a stream's tag: %v, up to %d of queues, want 7", read, queues)
	}
	r.Forget(1)
	if read, _ := r.Settle(entry.Accepted, 1, second, false, false); read {
		t.Error("a new channel has an old one's deliveries")
	}
}

func TestAReaderThatFailsIsNamedAndGetsNothingMore(t *testing.T) {
	r := &Readers{wake: func() {}}
	reading(r, "bad", 2, &toyStream{damaged: true})
	reading(r, "good", 2, &toyStream{end: 2})
	failures, good := 0, 0
	for more := true; more; {
		var events []session.Event
		var failed *session.Event
		var err error
		if events, more, failed, err = r.Next(); err != nil {
			failures++
			if failed.Name != "bad" || failed.Channel != 1 {
				t.Errorf("%s of channel %d has failed", failed.Name, failed.Channel)
			}
		}
		good += len(events)
	}
	if failures != 1 || good != 2 {
		t.Errorf("%d failures, %d messages", failures, good)
	}
}

// progress records the stream offsets that are reported to the state machine.
type progress struct {
	streamSession
	told []string
}

func (*progress) Note(*entry.ReaderNote) {}

func (p *progress) Progress(channel uint16, consumer string, offset uint64) {
	p.told = append(p.told, fmt.Sprintf("%s on %d at %d", consumer, channel, offset))
}

func TestProgressIsReportedUpToTheFirstUnsettledMessage(t *testing.T) {
	r, p := &Readers{wake: func() {}}, &progress{}
	reading(r, "a", 5, &toyStream{end: 100})
	last := sends(t, r, 5)
	wants := func(pending bool, want ...string) {
		t.Helper()
		if some := r.Report(false, p); some != pending || len(p.told) > 0 {
			t.Errorf("there is something to tell: %v, and %v was told unasked", some, p.told)
		}
		if r.Report(true, p) || !slices.Equal(p.told, want) {
			t.Errorf("told %v, want %v", p.told, want)
		}
		p.told = nil
	}
	wants(true)                                      // only the counts
	r.Settle(entry.Accepted, 1, last-3, false, true) // settles the second delivery
	wants(true)
	r.Settle(entry.Accepted, 1, last-2, true, true) // settles the first and third deliveries
	wants(true, "a on 1 at 3")
	wants(false)
	r.Settle(entry.Accepted, 1, 0, true, true)
	wants(true, "a on 1 at 5")
}

func TestATagOfAnEarlierConnectionIsSettledAndNeverUsedAgain(t *testing.T) {
	begin := func(stamp uint64) *Readers {
		r := &Readers{wake: func() {}}
		r.Change(&session.Event{
			Kind:        core.EffectReading,
			Channel:     1,
			Name:        "a",
			Count:       2000,
			Incarnation: stamp,
		}, &streamSession{stream: &toyStream{end: 2000}}, 0, nil)
		return r
	}
	const stamp = 1_800_000_000_000
	last := sends(t, begin(stamp), 2000)
	next := begin(stamp + 1)
	if first := sends(t, next, 2000) - 1999; first <= last || last >= 1<<53 {
		t.Errorf("tag %d was used on the connection before, up to %d", first, last)
	}
	for named, want := range map[bool]bool{true: true, false: false} {
		if read, queues := next.Settle(entry.Accepted, 1, last, true, named); read != want || queues != 0 {
			t.Errorf("in a named session %v: %v, %d", named, read, queues)
		}
		if read, _ := (&Readers{}).Settle(entry.Accepted, 1, last, false, named); read != want {
			t.Errorf("without a reader, in a named session %v: %v", named, read)
		}
	}
	if next.settledUpTo(next.named[readerKey{1, "a"}]) != 0 {
		t.Error("it has settled what was sent on this connection")
	}
}

func TestIdleReadersCostNothingWhileAnotherReads(t *testing.T) {
	r, p := &Readers{wake: func() {}}, &progress{}
	const n = 500
	dry := make([]toyStream, n)
	for i := range n {
		reading(r, fmt.Sprint("dry", i), 1, &dry[i])
		reading(r, fmt.Sprint("full", i), 1, &toyStream{end: 2})
	}
	last := sends(t, r, n)
	r.Report(true, p)
	if r.turns.len()+len(r.moved) != 0 {
		t.Fatalf("%d readers are queued and %d await a report, want none", r.turns.len(), len(r.moved))
	}
	r.Settle(entry.Accepted, 1, last, false, false)
	dry[7].end++
	dry[7].wake()
	if r.turns.len() != 2 || len(r.moved) != 1 {
		t.Errorf("%d readers are queued and %d await a report, want 2 and 1", r.turns.len(), len(r.moved))
	}
	sends(t, r, 2)
	r.Report(true, p)
	if !slices.Equal(p.told, []string{"full499 on 1 at 1"}) {
		t.Errorf("reported %v", p.told)
	}
}

// roomyTaker is a client that grants the same credit whatever it is sent.
type roomyTaker struct{ room int }

func (x *roomyTaker) Room() int              { return x.room }
func (*roomyTaker) Dry()                     {}
func (*roomyTaker) Owner() (Session, uint16) { return &progress{}, 1 }

func TestAReaderThatOnlyTheBrokersLimitStopsIsReported(t *testing.T) {
	var tally limits.Tally
	r := &Readers{wake: func() {}, log: tally.Recording(slog.New(slog.DiscardHandler))}
	reading(r, "with a prefetch", 3, &toyStream{end: 100})
	sends(t, r, 3)
	to := &roomyTaker{room: 10}
	e := &session.Event{Kind: core.EffectReading, Channel: 2, Name: "c", Text: "s", Count: 3}
	r.Change(e, &streamSession{stream: &toyStream{end: 100}}, 0, to)
	if events, _, _, _ := r.Next(); len(events) != 3 {
		t.Fatalf("%d messages are sent, want 3", len(events))
	}
	to.room = 0
	sends(t, r, 0)
	if got := tally.Reached(); len(got) > 0 {
		t.Errorf("the clients' own limits are reported: %v", got)
	}
	to.room = 10
	sends(t, r, 0)
	sends(t, r, 0)
	if got := tally.Reached()[limits.StreamUnsettled]; got.Count != 1 || got.Subject != "consumer 'c' of stream 's'" {
		t.Errorf("reported: %+v, want the consumer once", got)
	}
}
