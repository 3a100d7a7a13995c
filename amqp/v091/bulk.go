package v091

import (
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/session"
)

// bulk submits the large body frames at the start of b as one command, without copying them, and
// returns the bytes consumed. It leaves a body's last frame, and any frame that may be invalid, to
// the normal path.
func (r *receiver) bulk(number uint16, b []byte) (n int) {
	if r.phase != running || r.exact != nil || int(number) >= len(r.channels) {
		return 0
	}
	ch := r.channels[number]
	if ch == nil || ch.state == closed || ch.state == refused || r.shared.failed.has(number) || ch.withholds {
		return 0
	}
	a := &ch.content
	if a.state != awaitBody || a.size <= session.PieceBytes || a.rechecked {
		return 0
	}
	room := min(uint64(session.PieceBytes-len(a.body)), a.size-a.received-1, assemblies*r.opts.MaxMessageBytes-r.content.bytes)
	pieces := [][]byte{a.body}
	for {
		var f wire.Frame
		w, _ := wire.Parse(b[n:], uint32(min(room, uint64(r.payloadMax()))), &f)
		if w == 0 || f.Type != wire.FrameBody || f.Channel != number || len(f.Payload) < uncopiedFrameBytes {
			break
		}
		r.received(a, uint64(len(f.Payload)))
		pieces = append(pieces, f.Payload)
		n += w
		room -= uint64(len(f.Payload))
	}
	if n > 0 {
		r.session.FragmentOf(number, pieces)
		a.inPieces = true
		a.body = a.body[:0]
	}
	return n
}
