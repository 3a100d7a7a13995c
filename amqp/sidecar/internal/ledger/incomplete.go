package ledger

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// The frames of several channels' messages may alternate. A message therefore waits here, and enters the log when it is
// complete. A large one enters in pieces. A node takes a publish at its last frame too, so the order is the same.

// refusedBytes is a size of the body that every node refuses at its content header.
const refusedBytes = 128<<20 + 1

// Sizes decide when an incomplete message enters the log.
type Sizes struct {
	Large int // a larger body enters in pieces of at least Piece
	Piece int
	Held  int // if more of several bodies waits, any body enters in pieces
	// A piece has at least so many times the size of the method and the header that it repeats.
	PerHead int
}

// DefaultSizes cut only the messages that a node stores in pieces anyway, unless many wait together.
var DefaultSizes = Sizes{Large: exact.PieceBytes, Piece: 64 << 10, Held: exact.InterleavedBytes, PerHead: 1}

// message is a publish whose last frame has not arrived.
type message struct {
	publish, header frames.Frame // header.Raw is nil until that has arrived
	body            []frames.Frame
	owned           int    // how many of publish, header and body are copies
	bytes           int    // of the payloads of body
	missing         uint64 // bytes of the body
	cut             bool   // a piece has entered the log
	shown           bool   // the header has
}

// Accept takes a frame of the application. The frame must stay valid until EndRead.
func (l *Ledger) Accept(f *frames.Frame) {
	at := slices.IndexFunc(l.incomplete, func(m message) bool { return m.publish.Channel == f.Channel })
	if at < 0 {
		if f.ID() == wire.IDBasicPublish && f.Channel != 0 {
			l.begin(f)
		} else {
			l.enter(f, false)
		}
		return
	}
	m := &l.incomplete[at]
	switch {
	case f.Type == wire.FrameHeader && m.header.Raw == nil:
		m.header = *f
		m.missing = f.BodySize()
	case f.Type == wire.FrameBody && m.header.Raw != nil:
		m.add(f)
	default: // a tunnel's piece, or an error that the node names
		l.enterHead(m)
		l.enter(f, false)
		l.remove(at)
		return
	}
	if m.missing == 0 || m.missing >= refusedBytes {
		l.complete(m)
		l.remove(at)
	}
}

func (l *Ledger) begin(publish *frames.Frame) {
	l.incomplete = slices.Grow(l.incomplete, 1)[:len(l.incomplete)+1]
	m := &l.incomplete[len(l.incomplete)-1]
	*m = message{publish: *publish, body: m.body}
}

// remove keeps the memory of the message's list of frames for the next one.
func (l *Ledger) remove(at int) {
	last := len(l.incomplete) - 1
	body := l.incomplete[at].body
	clear(body)
	l.incomplete[at] = l.incomplete[last]
	l.incomplete[last] = message{body: body[:0]}
	l.incomplete = l.incomplete[:last]
}

func (m *message) add(body *frames.Frame) {
	if len(body.Payload) > 0 {
		m.body = append(m.body, *body)
		m.bytes += len(body.Payload)
		m.missing -= min(m.missing, uint64(len(body.Payload)))
	}
}

func (l *Ledger) enterHead(m *message) {
	l.enter(&m.publish, false)
	if m.header.Raw != nil {
		l.enter(&m.header, false)
	}
}

func (l *Ledger) complete(m *message) {
	if m.cut {
		l.enterPieces(m)
		return
	}
	l.enterHead(m)
	for i := range m.body {
		l.enter(&m.body[i], i+2 < m.owned)
	}
}

// enterPieces moves the body so far into the log.
func (l *Ledger) enterPieces(m *message) {
	var data [][]byte
	size := 0
	for i := range m.body {
		for rest := m.body[i].Payload; len(rest) > 0; {
			if size == exact.PieceBytes {
				l.enterPiece(m, data, size, true)
				data, size = data[:0], 0
			}
			n := min(len(rest), exact.PieceBytes-size)
			data = append(data, rest[:n])
			size += n
			rest = rest[n:]
		}
	}
	l.enterPiece(m, data, size, m.missing > 0)
	clear(m.body)
	m.body = m.body[:0]
	m.bytes = 0
	m.owned = min(m.owned, 2)
	m.cut = true
}

func (l *Ledger) enterPiece(m *message, data [][]byte, size int, more bool) {
	const overhead = 16
	l.enterHead(m)
	piece := frames.First(exact.AppendPiece(make([]byte, 0, size+overhead), m.publish.Channel, more, data))
	l.enter(&piece, true)
	m.shown = true
}

// mayCut reports whether a message can enter in pieces. A tunnel cuts its own.
func (l *Ledger) mayCut(m *message) bool {
	return l.Pieces && m.missing > 0 && binary.BigEndian.Uint16(m.header.Payload) != exact.Class
}

func (l *Ledger) isLarge(m *message) bool {
	return m.missing > 0 && m.header.BodySize() > uint64(l.sizes.Large)
}

// EndRead moves the pieces that are large enough into the log, and copies the frames that Accept has got.
func (l *Ledger) EndRead() {
	held := 0
	for i := range l.incomplete {
		held += l.incomplete[i].bytes
	}
	crowded := held > l.sizes.Held && len(l.incomplete) > 1
	held = 0
	for i := range l.incomplete {
		m := &l.incomplete[i]
		head := len(m.publish.Raw) + len(m.header.Raw)
		due := (crowded && m.bytes > 0) || (l.isLarge(m) && m.bytes >= l.sizes.Piece)
		if due && l.mayCut(m) && m.bytes >= head*l.sizes.PerHead {
			l.enterPieces(m)
		}
		m.own()
		held += head + m.bytes
	}
	l.flush()
	l.total.Add(int64(held - l.held))
	l.held = held
}

// own copies the frames that are still in the caller's buffer.
func (m *message) own() {
	for ; m.owned < 2+len(m.body); m.owned++ {
		f := &m.publish
		if m.owned == 1 {
			f = &m.header
		} else if m.owned > 1 {
			f = &m.body[m.owned-2]
		}
		if f.Raw == nil {
			return
		}
		*f = frames.First(bytes.Clone(f.Raw))
	}
}

// ShowHeaders lets the node check the messages whose bodies are late. Their application may be waiting for a refusal.
// It stops once the log has window bytes beyond Read, because each header in the log is a second copy.
func (l *Ledger) ShowHeaders(window uint64) {
	for i := range l.incomplete {
		if m := &l.incomplete[i]; !m.shown && l.mayCut(m) && l.End-l.Read < window {
			l.enterPiece(m, nil, 0, true)
		}
	}
}

// EndInput drops the incomplete messages, which no node would publish, and returns their channels.
func (l *Ledger) EndInput() (channels []uint16) {
	for i := range l.incomplete {
		channels = append(channels, l.incomplete[i].publish.Channel)
	}
	l.incomplete = nil
	l.EndRead()
	return channels
}

// Held returns the bytes of the incomplete messages that are outside the log.
func (l *Ledger) Held() int { return l.held }

// Interleaved returns Held if several messages are incomplete, and otherwise 0.
func (l *Ledger) Interleaved() int {
	if len(l.incomplete) > 1 {
		return l.held
	}
	return 0
}

// Expected returns the bytes that the incomplete large messages still lack.
func (l *Ledger) Expected() (bytes uint64) {
	for i := range l.incomplete {
		if m := &l.incomplete[i]; l.isLarge(m) {
			bytes += m.missing
		}
	}
	return bytes
}
