package session

import (
	"encoding"
	"hash"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
)

// TakesPieces reports whether KeepPieces has an effect. It is safe from any goroutine.
func (x *Exact) TakesPieces() bool {
	s := x.session
	return feature.KeptPieces.In(s.group.o.Level(s.home.Group))
}

// KeepPieces makes a channel's pieces so far outlast a resume. The next node passes the result to RestorePieces. Its
// checksums would otherwise cover only the rest of the message, and it would not recognise a resend.
func (x *Exact) KeepPieces(channel uint16) (checksum, identity []byte) {
	s := x.session
	s.add(&entry.KeepPieces{Ref: entry.Ref{Channel: channel}})
	if s.dedup != nil && s.dedup.bodies[channel] != nil {
		checksum = stateOf(s.dedup.bodies[channel])
	}
	if s.resends != nil && s.resends.bodies[channel] != nil {
		identity = stateOf(s.resends.bodies[channel])
	}
	return checksum, identity
}

// RestorePieces continues the hashes of KeepPieces.
func (x *Exact) RestorePieces(channel uint16, checksum, identity []byte) {
	s := x.session
	if s.dedup != nil && len(checksum) > 0 {
		s.dedup.addPiece(channel, nil)
		restore(s.dedup.bodies[channel], checksum)
	}
	if s.resends != nil && len(identity) > 0 {
		restore(s.resends.addBody(channel), identity)
	}
}

func stateOf(h hash.Hash) []byte {
	state, _ := h.(encoding.BinaryMarshaler).MarshalBinary() // these hashes never fail
	return state
}

func restore(h hash.Hash, state []byte) {
	_ = h.(encoding.BinaryUnmarshaler).UnmarshalBinary(state) // a wrong checksum can only duplicate the message
}
