package ledger

import (
	"bytes"
	"iter"
	"math"
	"net"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/internal/invariant"
)

// chunkOverhead is about the memory of a chunk beyond its frames.
const chunkOverhead = 64

// Ledger is the input of one session. An offset counts the bytes of the log since the session was opened.
type Ledger struct {
	// The log has the frames from First up to End.
	//
	// Invariant: First <= End.
	First, End uint64

	// These are as in exact.Mark. The caller sets them.
	//
	// Invariant: Replicated <= Stored <= End, and Read <= End.
	Read, Stored, Replicated uint64

	Published uint64 // the end of the last content header or commit
	Declared  uint64 // the end of the last declare or bind
	Requested uint64 // the end of the application's last frame; only the node's notes follow

	// Pieces says that the node takes large messages in pieces. Otherwise they wait whole.
	Pieces bool

	sizes   *Sizes
	total   *atomic.Int64
	chunks  []chunk
	methods uint64 // the method frames before End

	// The last frames of the log, while they are still in the caller's buffer, and the methods before them.
	run        []byte
	runMethods uint64

	incomplete []message
	held       int    // the bytes of incomplete that total includes
	lastBegun  uint64 // the offset of the last basic.publish
	spans      []span
	channels   channels
}

// chunk has whole frames, and never changes.
type chunk struct {
	offset  uint64
	methods uint64 // the method frames before offset
	frames  []byte
}

func (x *chunk) end() uint64 { return x.offset + uint64(len(x.frames)) }

// span is the part of the log from a message's first piece to the end of its last. Until that has come, to is unended.
type span struct {
	channel  uint16
	from, to uint64
}

const unended = math.MaxUint64

// New returns an empty Ledger, which adds its memory to total.
func New(sizes *Sizes, total *atomic.Int64) Ledger {
	return Ledger{sizes: sizes, total: total, channels: channels{}}
}

// enter appends a frame of the application to the log. Unless it is owned, it must stay valid until flush.
func (l *Ledger) enter(f *frames.Frame, owned bool) {
	offset := l.End
	follows := cap(l.run) > len(l.run) && &l.run[:len(l.run)+1][len(l.run)] == &f.Raw[0]
	if follows {
		l.run = l.run[:len(l.run)+len(f.Raw)]
	} else {
		l.flush()
		l.run = f.Raw
		l.runMethods = l.methods
	}
	l.End += uint64(len(f.Raw))
	l.Requested = l.End
	if owned && !follows {
		l.keepRun(l.run)
	}
	if f.Type == wire.FrameHeader {
		l.Published = l.End
	} else if id := f.ID(); id != 0 {
		l.methods++
		l.noteMethod(f, id, offset)
	}
}

func (l *Ledger) noteMethod(f *frames.Frame, id wire.ID, offset uint64) {
	l.channels.noteInput(f.Channel, id, f.Arguments(), offset, l.First)
	switch exact.CountsAs(id) {
	case wire.IDBasicPublish:
		l.lastBegun = offset
	case exact.PieceID:
		l.notePiece(f)
	case wire.IDTxCommit:
		l.Published = l.End
	case wire.IDQueueDeclare, wire.IDQueueBind, wire.IDExchangeDeclare, wire.IDExchangeBind:
		l.Declared = l.End
	case wire.IDChannelClose, wire.IDChannelCloseOk:
		l.endSpan(f.Channel)
	}
}

func (l *Ledger) notePiece(f *frames.Frame) {
	var p exact.Piece
	exact.DecodeArguments(f.Arguments(), &p) // the node refuses a malformed one
	begun := slices.ContainsFunc(l.spans, func(x span) bool { return x.channel == f.Channel && x.to == unended })
	if !p.More {
		l.endSpan(f.Channel)
		return
	}
	if t := &l.channels[f.Channel].open; t.from == l.lastBegun { // only the last piece publishes
		t.from = 0
	}
	if !begun && len(p.Data) > 0 {
		l.spans = append(l.spans, span{f.Channel, l.lastBegun, unended})
	}
}

func (l *Ledger) endSpan(channel uint16) {
	for i := range l.spans {
		if x := &l.spans[i]; x.channel == channel && x.to == unended {
			x.to = l.End
		}
	}
}

// flush copies the frames that are still in the caller's buffer.
func (l *Ledger) flush() {
	if len(l.run) > 0 {
		l.keepRun(bytes.Clone(l.run))
	}
}

func (l *Ledger) keepRun(own []byte) {
	kept := l.First
	if n := len(l.chunks); n > 0 {
		kept = l.chunks[n-1].end()
	}
	invariant.Check(kept+uint64(len(own)) == l.End, "the input log has a gap or a repeat")
	l.chunks = append(l.chunks, chunk{l.End - uint64(len(own)), l.runMethods, own})
	l.total.Add(int64(len(own) + chunkOverhead))
	l.run = nil
}

// AddNotes appends a copy of a node's notes to the log.
func (l *Ledger) AddNotes(notes []byte) {
	l.End += uint64(len(notes))
	l.runMethods = l.methods
	l.keepRun(bytes.Clone(notes))
}

// after returns the chunks that end after an offset.
func (l *Ledger) after(offset uint64) []chunk {
	return l.chunks[sort.Search(len(l.chunks), func(i int) bool { return l.chunks[i].end() > offset }):]
}

// framesFrom yields the frames that begin at or after an offset, with their offsets.
func (l *Ledger) framesFrom(start uint64) iter.Seq2[uint64, *frames.Frame] {
	return func(yield func(uint64, *frames.Frame) bool) {
		for _, x := range l.after(start) {
			for at, f := range frames.Of(x.frames) {
				if offset := x.offset + uint64(at); offset >= start && !yield(offset, f) {
					return
				}
			}
		}
	}
}

// UnreadMethods returns an upper bound of the method frames after Read.
func (l *Ledger) UnreadMethods() uint64 {
	if rest := l.after(l.Read); len(rest) > 0 {
		return l.methods - rest[0].methods
	}
	return 0
}

// AppendFrom appends the frames from an offset on, until it has about limit bytes, and returns their end.
func (l *Ledger) AppendFrom(to net.Buffers, offset, limit uint64) (_ net.Buffers, end uint64) {
	invariant.Check(offset >= l.First, "a node needs input that the ledger has dropped")
	end = offset
	for _, x := range l.after(offset) {
		if end-offset >= limit {
			break
		}
		to = append(to, x.frames[end-x.offset:])
		end = x.end()
	}
	return to, end
}

// StartOf returns the offset from which the log must be kept, so that another session could get the messages that end
// after an offset.
func (l *Ledger) StartOf(offset uint64) uint64 {
	start := offset
	for _, x := range l.spans {
		if x.to > offset {
			start = min(start, x.from)
		}
	}
	return start
}

// DropBefore frees the chunks that end at or before an offset, and reports whether there were any. Only Discard and
// CopyPublishes may drop input that is not stored, because nothing else would count it.
func (l *Ledger) DropBefore(offset uint64) bool {
	if offset > l.Stored {
		panic("the ledger would drop input that no node has stored")
	}
	return l.drop(offset)
}

func (l *Ledger) drop(offset uint64) bool {
	n := 0
	first := l.First
	for ; n < len(l.chunks) && l.chunks[n].end() <= offset; n++ {
		l.First = l.chunks[n].end()
	}
	if n == 0 {
		return false
	}
	l.total.Add(-int64(l.First-first) - int64(n*chunkOverhead))
	clear(l.chunks[:n])
	l.chunks = l.chunks[n:]
	if len(l.chunks) == 0 {
		l.chunks = nil
	}
	l.spans = slices.DeleteFunc(l.spans, func(x span) bool { return x.to <= l.First })
	return true
}

// HasUnreplicated reports whether the log has publishes that a standby may lack.
func (l *Ledger) HasUnreplicated() bool { return l.Published > max(l.First, l.Replicated) }

// Discard empties the ledger, and returns the number of publishes that no node is known to have stored.
func (l *Ledger) Discard() (unstored uint64) {
	l.EndInput()
	unstored = l.Count(l.Stored)
	l.drop(l.End)
	l.Published = 0
	l.Declared = 0
	return unstored
}
