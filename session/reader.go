package session

import (
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Read returns a reader of the stream that a core.EffectReading names.
func (s *Session) Read(e *Event) Reader {
	r := e.Reading()
	if r.Offset == core.NoTurn {
		return Idle{}
	}
	source := &followed{session: s, channel: r.Channel, consumer: r.Consumer, next: r.Offset, seeks: r.NotBefore != 0}
	matching := filter(r.Arguments, func(keys []message.FilterKey) Reader {
		source.Reader = s.group.o.Read(s.group.id, r.Stream, r.Offset, r.NotBefore, keys)
		return source
	})
	return passing{tapped{matching, s, r.Channel, r.Queue}, source}
}

// Note is like Progress for the rest of a stream consumer's news. It sets the note's session.
func (s *Session) Note(x *entry.ReaderNote) {
	if feature.StreamPositions.In(s.group.o.Level(s.home.Group)) {
		x.Ref = s.ref(x.Channel)
		_ = s.submitRelaxed(entry.Append(nil, x), 1, !x.Last)
	}
}

// Idle is a Reader that never has a message.
type Idle struct{}

// Next implements Reader.
func (Idle) Next(int) ([]message.Numbered, error) { return nil, nil }

// Await implements Reader.
func (Idle) Await(func()) bool { return true }

// Close implements Reader.
func (Idle) Close() error { return nil }

// Passed returns an offset before which a reader has returned or filtered out every message. Without it, the position of a
// reader with a rare filter would stay behind, until retention overtakes it.
func Passed(r Reader) uint64 {
	if p, ok := r.(interface{ Passed() uint64 }); ok {
		return p.Passed()
	}
	return 0
}

// passing is a Reader that may filter the messages of a source.
type passing struct {
	Reader
	source *followed
}

func (p passing) Passed() uint64 { return p.source.next }

// followed is a Reader that reports the messages which were deleted before it got to them.
type followed struct {
	Reader
	session  *Session
	channel  uint16
	consumer string
	next     uint64
	seeks    bool // it skips the messages before a time
}

func (f *followed) Next(limit int) ([]message.Numbered, error) {
	list, err := f.Reader.Next(limit)
	if len(list) == 0 {
		return list, err
	}
	end := list[len(list)-1].Offset + 1
	var found uint64
	for i := range list {
		found += max(list[i].Skipped, 1)
	}
	if missed := (end - f.next - found) % core.OffsetJump; missed > 0 && !f.seeks {
		f.session.Note(&entry.ReaderNote{Ref: entry.Ref{Channel: f.channel}, Tag: f.consumer, Missed: missed})
	}
	f.next, f.seeks = end, false
	return list, err
}
