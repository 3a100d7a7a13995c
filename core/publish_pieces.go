package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// partBytesMax limits the pieces of a large message that a channel holds until its publish.
const partBytesMax = 128 << 20

// applyPiece keeps a piece of a large message until its Publish arrives. loc is the location of the
// piece in the log.
func (m *Machine) applyPiece(x *entry.Fragment, loc message.Loc) {
	h := m.channelOf(&x.Ref)
	if h == nil {
		return
	}
	h.setPartBytes(h.PartBytes + uint64(len(x.Piece)))
	if h.PartBytes > partBytesMax {
		m.refuse(h, entry.KindFragment, CodePreconditionFailed, "the message exceeds the limit of 128 MiB: publish a smaller one")
		return
	}
	p := message.Part{Loc: loc, Size: uint32(len(x.Piece))}
	h.Parts = append(h.Parts, p)
	m.live.Add(uint64(p.Loc), p.Size)
	m.touch(h)
}

func (h *channel) setPartBytes(bytes uint64) {
	h.session.vhost.sizes.RemoveGathered(h.PartBytes)
	h.session.vhost.sizes.AddGathered(bytes)
	h.PartBytes = bytes
}

// takeParts removes the parts of a large message that a channel has collected. The caller takes
// over their references to the log.
func (h *channel) takeParts(cx *context) []message.Part {
	parts := h.Parts
	h.Parts = nil
	h.setPartBytes(0)
	h.KeptParts = 0
	cx.touch(h)
	return parts
}

// dropParts releases the pieces of a message that will not be completed.
func (h *channel) dropParts(cx *context) {
	if len(h.Parts) > 0 {
		cx.live.RemoveParts(h.takeParts(cx))
	}
}

func (m *Machine) applyKeepPieces(x *entry.KeepPieces) {
	if h := m.channelOf(&x.Ref); h != nil && h.session.exact() && m.has(feature.KeptPieces) {
		h.KeptParts = uint32(len(h.Parts))
		m.touch(h)
	}
}

// dropResentParts releases the pieces that the client of an exact session sends again after a resume.
func (h *channel) dropResentParts(cx *context) {
	if h.KeptParts == 0 {
		h.dropParts(cx)
		return
	}
	cx.live.RemoveParts(h.Parts[h.KeptParts:])
	h.Parts = h.Parts[:h.KeptParts]
	h.setPartBytes(uint64(partsBytes(h.Parts)))
}
