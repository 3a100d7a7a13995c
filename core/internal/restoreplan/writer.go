package restoreplan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/streamcopy"
	"github.com/understudy-mq/understudy/core/message"
)

// pieceBytes is the size of the pieces in which a restore sends a large body.
const pieceBytes = streamcopy.PieceBytes

// Store reads the contents of a salvaged vhost's messages.
type Store interface {
	Content(group uint64, loc message.Loc, size uint32) ([]byte, error)
	// Stream visits the stored messages of a stream whose offsets are at least from and below to.
	Stream(group, stream, from, to uint64, visit func(x message.Numbered, stamp int64) error) error
}

// itemWriter encodes the items of a restore. It does nothing after its first error.
type itemWriter struct {
	*Plan
	store Store
	emit  func(item []byte, messages int) error
	coder codec.Coder
	err   error
}

// Items calls emit with each item of the restore, in order, and with the number of messages that the
// item adds. An item is valid only during the call. entry.RestorePart carries consecutive items.
func (s *Plan) Items(store Store, emit func(item []byte, messages int) error) error {
	w := &itemWriter{Plan: s, store: store, emit: emit, coder: codec.Coder{Encoding: true}}
	s.settleTransit()
	w.writeTopology()
	w.writeMessages()
	for _, x := range s.Others {
		x.Content = w.read(x.Group, x.Record.Loc, x.Record.Size)
		w.writeParts(x.Group, x.Parts)
		w.write(x.Item, 1)
	}
	for i := range s.Streams {
		w.writeStream(&s.Streams[i])
	}
	w.write(CommandItem(&s.Limits, 0, 0), 0) // after the queues, which may exceed their limit
	w.write(Item{Kind: ItemEnd}, 0)
	return w.err
}

func (w *itemWriter) write(x Item, messages int) {
	if w.err != nil {
		return
	}
	w.coder.Buf = w.coder.Buf[:0]
	x.Code(&w.coder)
	w.err = w.emit(w.coder.Buf, messages)
}

func (w *itemWriter) read(group uint64, loc message.Loc, size uint32) (content []byte) {
	if w.err == nil {
		content, w.err = w.store.Content(group, loc, size)
	}
	return content
}

func (w *itemWriter) writeTopology() {
	for _, x := range w.Topology {
		w.write(x, 0)
	}
	for _, q := range w.Queues {
		if q.left() {
			continue
		}
		w.write(q.Declare, 0)
		if q.Paused {
			w.write(CommandItem(&entry.QueuePause{Name: q.Name, Paused: true}, 0, 0), 0)
		}
	}
	for _, x := range w.Bindings {
		w.write(x, 0)
	}
}

// writeMessages writes the messages of all queues in the order of their numbers, which is the order
// within each queue and priority. A message that several queues have is written once.
func (w *itemWriter) writeMessages() {
	slices.SortFunc(w.Messages, func(a, b Message) int { return cmp.Compare(a.Number, b.Number) })
	for rest := w.Messages; len(rest) > 0 && w.err == nil; {
		first, n := rest[0], 1
		for n < len(rest) && rest[n].Number == first.Number {
			n++
		}
		w.writeParts(uint64(first.Group), w.Parts[first.Number])
		w.writePlacements(w.read(uint64(first.Group), first.Loc, first.Size), rest[:n])
		rest = rest[n:]
	}
}

func (w *itemWriter) writePlacements(record []byte, list []Message) {
	item, size := Item{Kind: ItemMessage, Content: record}, 0
	for i, x := range list {
		item.Placements = append(item.Placements, Placement{x.Queue.Name, []byte(x.History)})
		item.More = i+1 < len(list)
		size += len(x.History)
		if !item.More || len(item.Placements) == PlacementsMax || size >= pieceBytes {
			w.write(item, len(item.Placements))
			item.Placements = nil
			size = 0
		}
	}
}

// writeParts writes the stored parts of a large body as pieces of equal size.
func (w *itemWriter) writeParts(group uint64, parts []message.Part) {
	var rest []byte
	for _, x := range parts {
		rest = w.writePieces(append(rest, w.read(group, x.Loc, x.Size)...))
	}
	if len(rest) > 0 {
		w.write(Item{Kind: ItemPiece, Content: rest}, 0)
	}
}

// writePieces writes the beginning of a body as pieces, and returns the rest, which fits one piece.
func (w *itemWriter) writePieces(body []byte) (rest []byte) {
	for ; len(body) > pieceBytes; body = body[pieceBytes:] {
		w.write(Item{Kind: ItemPiece, Content: body[:pieceBytes]}, 0)
	}
	return body
}

// writeStream writes a stream's segments with their messages. If the store is missing some messages,
// the next one begins a segment, and so keeps its offset.
func (w *itemWriter) writeStream(s *Stream) {
	next := uint64(0)
	begin := func(first, size uint64) {
		w.write(Item{Kind: ItemSegment, Name: s.Name, Offset: first, Bytes: size}, 0)
		next = first
	}
	for _, x := range s.Segments {
		if w.err != nil {
			return
		}
		size := x.Bytes
		err := w.store.Stream(s.Group, s.Number, x.First, x.Next, func(m message.Numbered, stamp int64) error {
			if m.Offset != next || size > 0 {
				begin(m.Offset, size)
				size = 0
			}
			next++
			w.writeStreamed(s, m, stamp)
			return w.err
		})
		w.err = cmp.Or(w.err, err)
	}
	if open := s.Segments[len(s.Segments)-1]; next != open.Next {
		begin(open.Next, 0)
	}
	for _, p := range s.Positions {
		row := codec.Coder{Encoding: true}
		p.Code(&row)
		w.write(Item{Kind: ItemPosition, Name: s.Name, Content: row.Buf}, 0)
	}
}

func (w *itemWriter) writeStreamed(s *Stream, m message.Numbered, stamp int64) {
	pieces, content, err := streamcopy.Split(m)
	if err != nil {
		w.err = cmp.Or(w.err, fmt.Errorf("offset %d of stream '%s': %w", m.Offset, s.Name, err))
		return
	}
	if s.Ages && !w.Expire {
		stamp = 0
	}
	for _, piece := range pieces {
		w.write(Item{Kind: ItemPiece, Content: piece}, 0)
	}
	w.write(Item{Kind: ItemStreamed, Name: s.Name, Offset: m.Offset, Stamp: stamp, Content: content}, 1)
}
