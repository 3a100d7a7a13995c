package v091

import (
	"bytes"
	"errors"
	"slices"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// This file takes the large messages of an exact session in pieces. Between two pieces the channel has no incomplete
// message, and so no gap. The state machine keeps the data, and the progress what the next node must know of it.

// keptPieces describes the pieces of a channel's next large message.
type keptPieces struct {
	channel            uint16
	bytes              uint64
	checksum, identity []byte // from session.Exact.KeepPieces

	// These are for a tunnel.
	lead  []byte // the header of the first data section
	check []byte // from amqp10.Body.Save
}

func (k *keptPieces) code(c *exact.Coder) {
	exact.Small(c, &k.channel)
	c.Numbers(&k.bytes)
	for _, field := range [...]*[]byte{&k.checksum, &k.identity, &k.lead, &k.check} {
		c.Bytes(field)
	}
}

func (r *receiver) restorePieces(all []keptPieces) {
	r.exact.pieces = all
	for _, k := range all {
		r.content.bytes += k.bytes
		r.exact.session.RestorePieces(k.channel, k.checksum, k.identity)
	}
}

// takePieces removes and returns the description of a channel's pieces, which is empty if it has none.
func (r *receiver) takePieces(channel uint16) keptPieces {
	if r.exact == nil {
		return keptPieces{}
	}
	all := r.exact.pieces
	at := slices.IndexFunc(all, func(k keptPieces) bool { return k.channel == channel })
	if at < 0 {
		return keptPieces{channel: channel}
	}
	k := all[at]
	r.exact.pieces = slices.Delete(all, at, at+1)
	r.content.bytes -= k.bytes
	return k
}

// pieceFrame handles an exact.Piece.
func (r *receiver) pieceFrame(ch *channel, args []byte) *fault {
	const id = wire.IDBasicPublish
	a := &ch.content
	var p exact.Piece
	valid := exact.DecodeArguments(args, &p) && len(p.Data) <= session.PieceBytes && r.exact.session.TakesPieces()
	if !valid || a.state != awaitBody || a.received > 0 {
		return refuse(core.CodeUnexpectedFrame, id, "a piece must be well-formed, and follow its content header")
	}
	k := r.takePieces(ch.number)
	a.inPieces = k.bytes > 0
	k.bytes += uint64(len(p.Data))
	size := k.bytes + uint64(len(p.Sections))
	if size > a.size || (size < a.size && !p.More) {
		return refuse(core.CodeFrameError, id, "body has %d bytes, but the content header announced %d", size, a.size)
	}
	if r.tunnel != nil {
		if fault := r.checkTunnelledPiece(ch, &k, &p); fault != nil {
			return fault
		}
	} else if fault := r.checkIncomplete(k.bytes); fault != nil {
		return fault
	}
	switch {
	case p.More:
		r.keepPiece(k, p.Data)
		r.content.drop(a)
	case r.tunnel != nil:
		r.publishTunnelled(ch, &r.tunnel.single.record)
	default:
		a.size = k.bytes
		r.finishPublish(ch, p.Data)
	}
	return nil
}

// keepPiece submits a piece that is not the last. k includes it.
func (r *receiver) keepPiece(k keptPieces, data []byte) {
	if len(data) > 0 {
		r.session.Fragment(k.channel, data)
		k.checksum, k.identity = r.exact.session.KeepPieces(k.channel)
	}
	if k.bytes > 0 {
		r.exact.pieces = append(r.exact.pieces, k)
		r.content.bytes += k.bytes
	}
}

// checkTunnelledPiece continues the check of a message's sections. After the last piece, tunnel.single has the record.
func (r *receiver) checkTunnelledPiece(ch *channel, k *keptPieces, p *exact.Piece) *fault {
	lead := p.Sections
	if !p.More {
		m, fault := r.beginTunnelled(ch, p.Sections, true, true)
		if fault != nil {
			return fault
		}
		m.record.Body = p.Data
		lead = p.Sections[m.bodyAt:]
	}
	var check amqp10.Body
	err := errors.New("its pieces begin with different sections")
	if header, _, _ := amqp10.LoneData(lead); !ch.content.inPieces && header == len(lead) {
		err = check.Take(lead)
	} else if ch.content.inPieces && bytes.Equal(lead, k.lead) {
		err = check.Restore(k.check)
	}
	if err == nil {
		err = check.Take(p.Data)
	}
	if err == nil && !p.More {
		err = check.Whole()
	}
	if err != nil {
		return refuse(core.CodeSyntaxError, wire.IDBasicPublish, "malformed message in a tunnel: %v", err)
	}
	k.lead = bytes.Clone(lead)
	k.check = check.Save()
	return nil
}

// hasPieces reports whether a channel has kept pieces. The fragments of another message would be mixed with them.
func (r *receiver) hasPieces(channel uint16) bool {
	return r.exact != nil && slices.ContainsFunc(r.exact.pieces, func(k keptPieces) bool { return k.channel == channel })
}

func errAmidPieces() *fault {
	return refuse(core.CodeUnexpectedFrame, wire.IDBasicPublish, "a message of several frames follows the pieces of another")
}

// skipped is the state of a message that the node has refused in an exact session.
type skipped struct {
	content bool // its remaining frames are ignored
	more    bool // a further piece will repeat its header
}

// refuseMessage refuses one publish, and leaves it to the state machine whether the channel fails. That keeps a channel with
// resent input open, whose later publishes the node would otherwise drop uncounted.
func (r *receiver) refuseMessage(ch *channel, f *fault) {
	if !ch.skipped.more {
		r.closeChannel(ch.number, f)
	}
	ch.skipped = skipped{content: true}
}

// takes reports whether a frame belongs to the refused message.
// It is on every frame's way, and short enough to be inlined.
func (x *skipped) takes(f *wire.Frame) bool { return x.content && x.continues(f) }

func (x *skipped) continues(f *wire.Frame) bool {
	switch frameMethod(f) {
	case exact.NoteID:
		return false
	case exact.PieceID:
		var p exact.Piece
		*x = skipped{more: exact.DecodeArguments(f.Payload[4:], &p) && p.More}
		return true
	}
	x.content = f.Type != wire.FrameMethod
	return x.content
}
