package core

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// This file turns a salvaged vhost into the items of a restore.

// restorePieceBytes is the size of the pieces in which a restore sends a large body.
const restorePieceBytes = 512 << 10

// SalvageStore reads the contents of a salvaged vhost's messages.
type SalvageStore interface {
	Content(group uint64, loc message.Loc, size uint32) ([]byte, error)
	// Stream visits the stored messages of a stream whose offsets are at least from and below to.
	Stream(group, stream, from, to uint64, visit func(x message.Numbered, stamp int64) error) error
}

// itemWriter encodes the items of a restore. It does nothing after its first error.
type itemWriter struct {
	*Salvage
	store SalvageStore
	emit  func(item []byte, messages int) error
	coder rowCoder
	err   error
}

// Items calls emit with each item of the restore, in order, and with the number of messages that the
// item adds. An item is valid only during the call. entry.RestorePart carries consecutive items.
func (s *Salvage) Items(store SalvageStore, emit func(item []byte, messages int) error) error {
	w := &itemWriter{Salvage: s, store: store, emit: emit, coder: rowCoder{encoding: true}}
	s.settleTransit()
	w.writeTopology()
	w.writeMessages()
	for _, x := range s.others {
		x.Content = w.read(x.group, x.content.Loc, x.content.Size)
		w.writeParts(x.group, x.content.Parts)
		w.write(x.restoreItem, 1)
	}
	for i := range s.streams {
		w.writeStream(&s.streams[i])
	}
	w.write(commandItem(&s.limits, reportAccess{}), 0) // after the queues, which may exceed their limit
	w.write(restoreItem{Kind: itemEnd}, 0)
	return w.err
}

func (w *itemWriter) write(x restoreItem, messages int) {
	if w.err != nil {
		return
	}
	w.coder.buf = w.coder.buf[:0]
	x.code(&w.coder)
	w.err = w.emit(w.coder.buf, messages)
}

func (w *itemWriter) read(group uint64, loc message.Loc, size uint32) (content []byte) {
	if w.err == nil {
		content, w.err = w.store.Content(group, loc, size)
	}
	return content
}

func (w *itemWriter) writeTopology() {
	for _, x := range w.topology {
		w.write(x, 0)
	}
	for _, q := range w.queues {
		if q.left() {
			continue
		}
		w.write(q.declare, 0)
		if q.paused {
			w.write(commandItem(&entry.QueuePause{Name: q.name, Paused: true}, reportAccess{}), 0)
		}
	}
	for _, x := range w.bindings {
		w.write(x, 0)
	}
}

// writeMessages writes the messages of all queues in the order of their numbers, which is the order
// within each queue and priority. A message that several queues have is written once.
func (w *itemWriter) writeMessages() {
	slices.SortFunc(w.messages, func(a, b salvagedMessage) int { return cmp.Compare(a.number, b.number) })
	for rest := w.messages; len(rest) > 0 && w.err == nil; {
		first, n := rest[0], 1
		for n < len(rest) && rest[n].number == first.number {
			n++
		}
		w.writeParts(uint64(first.group), w.parts[first.number])
		w.writePlacements(w.read(uint64(first.group), first.loc, first.size), rest[:n])
		rest = rest[n:]
	}
}

func (w *itemWriter) writePlacements(record []byte, list []salvagedMessage) {
	item, size := restoreItem{Kind: itemMessage, Content: record}, 0
	for i, x := range list {
		item.Placements = append(item.Placements, placement{x.queue.name, []byte(x.history)})
		item.More = i+1 < len(list)
		size += len(x.history)
		if !item.More || len(item.Placements) == restorePlacementsMax || size >= restorePieceBytes {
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
		w.write(restoreItem{Kind: itemPiece, Content: rest}, 0)
	}
}

// writePieces writes the beginning of a body as pieces, and returns the rest, which fits one piece.
func (w *itemWriter) writePieces(body []byte) (rest []byte) {
	for ; len(body) > restorePieceBytes; body = body[restorePieceBytes:] {
		w.write(restoreItem{Kind: itemPiece, Content: body[:restorePieceBytes]}, 0)
	}
	return body
}

// writeStream writes a stream's segments with their messages. If the store is missing some messages,
// the next one begins a segment, and so keeps its offset.
func (w *itemWriter) writeStream(s *salvagedStream) {
	next := uint64(0)
	begin := func(first, size uint64) {
		w.write(restoreItem{Kind: itemSegment, Name: s.name, Offset: first, Bytes: size}, 0)
		next = first
	}
	for _, x := range s.segments {
		if w.err != nil {
			return
		}
		size := x.Bytes
		err := w.store.Stream(s.group, s.number, x.First, x.Next, func(m message.Numbered, stamp int64) error {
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
	if open := s.segments[len(s.segments)-1]; next != open.Next {
		begin(open.Next, 0)
	}
}

func (w *itemWriter) writeStreamed(s *salvagedStream, m message.Numbered, stamp int64) {
	var record message.Record
	if err := message.ParseRecord(m.Record, &record); err != nil {
		w.err = cmp.Or(w.err, fmt.Errorf("offset %d of stream '%s': %w", m.Offset, s.name, err))
		return
	}
	if s.ages && !w.Expire {
		stamp = 0
	}
	record.Properties = withoutOffset(record.Properties, m.Offset)
	last := w.writePieces(record.Body)
	content := append(message.AppendRecord(nil, &record), last...)
	w.write(restoreItem{Kind: itemStreamed, Name: s.name, Offset: m.Offset, Stamp: stamp, Content: content}, 1)
}

// withoutOffset removes the header that the store has appended to a stream's message, and will append
// again.
func withoutOffset(properties []byte, offset uint64) []byte {
	p, err := message.ParseProperties(properties)
	if err != nil {
		return properties
	}
	p.Headers = bytes.TrimSuffix(p.Headers, message.AppendTable(nil, message.Table{{Key: message.HeaderOffset, Value: int64(offset)}}))
	return message.AppendProperties(nil, &p)
}
