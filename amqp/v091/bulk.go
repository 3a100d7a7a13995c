package v091

import "github.com/understudy-mq/understudy/amqp/v091/wire"

// bulk hands the big frames of a big body at the start of b on as one fragment, from where they
// lie, and answers how many octets they were. The frame that ends a body, and any that something
// may be wrong with, is left to go the way of all frames.
func (r *receiver) bulk(number uint16, b []byte) (n int) {
	if r.phase != running || int(number) >= len(r.channels) {
		return 0
	}
	ch := r.channels[number]
	if ch == nil || ch.state == closed || ch.state == refused || r.shared.failed.has(number) || len(ch.blocked) > 0 {
		return 0
	}
	a := &ch.content
	if a.state != awaitBody || a.size <= fragmentBytes {
		return 0
	}
	room := min(uint64(fragmentBytes-len(a.body)), a.size-a.received-1, assemblies*r.opts.MaxMessageBytes-r.content.bytes)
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
		a.fragmented = true
		a.body = a.body[:0]
	}
	return n
}
