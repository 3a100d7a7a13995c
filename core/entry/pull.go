package entry

import "encoding/binary"

// The commands that move messages between the fragments of a vhost. They
// belong to no session, and may be repeated, delayed or lost. Vhost is the vhost's number in the
// group that applies the command. A fragment is named by its group.
const (
	KindPullOffer Kind = iota + 170
	KindPullPart
	KindPullAccept
	kindPullEnd
)

type (
	// PullOffer is applied by the fragment that sends messages to fragment To. It deletes those that
	// To has received, up to the sequence number Received. If none is left in transit, it then sets
	// the wanted messages aside for To, provided that Offers is the number of offers that it has
	// applied for To so far.
	PullOffer struct {
		Vhost    uint32
		To       uint64
		Received uint64
		Offers   uint64
		Wants    []byte // built with AppendWant
	}
	// Pulled identifies a message in transit between fragments. The destination ignores it unless
	// After is the last sequence number that it has received from fragment From.
	Pulled struct {
		Vhost           uint32
		From            uint64
		After, Sequence uint64
	}
	// PullPart is applied by the destination. It carries a piece of a large message's body, ahead of
	// the PullAccept. Index counts the pieces from 0.
	PullPart struct {
		Pulled
		Index uint32
		Piece []byte
	}
	// PullAccept enqueues a message that comes from another fragment, or drops it if the queue has
	// been deleted.
	PullAccept struct {
		Pulled
		Queue   uint32
		Parts   uint32 // the number of its PullParts
		History []byte // core.InTransit.History
		Record  []byte
	}
)

// Carrier is a command that carries message content to another fragment: a PullPart or a
// PullAccept.
type Carrier interface {
	Command
	// SetContent sets the bytes that the command carries: a message's record, or a part of a large
	// body.
	SetContent([]byte)
}

// SetContent implements Carrier.
func (x *PullPart) SetContent(b []byte)   { x.Piece = b }
func (x *PullAccept) SetContent(b []byte) { x.Record = b }

// Kind implements Command.
func (*PullOffer) Kind() Kind  { return KindPullOffer }
func (*PullPart) Kind() Kind   { return KindPullPart }
func (*PullAccept) Kind() Kind { return KindPullAccept }

func (x *PullOffer) code(c *coder) {
	c.u32(&x.Vhost)
	c.u64(&x.To)
	c.u64(&x.Received)
	c.u64(&x.Offers)
	c.bytes(&x.Wants)
}

func (x *Pulled) code(c *coder) {
	c.u32(&x.Vhost)
	c.u64(&x.From)
	c.u64(&x.After)
	c.u64(&x.Sequence)
}

func (x *PullPart) code(c *coder) {
	x.Pulled.code(c)
	c.u32(&x.Index)
	c.bytes(&x.Piece)
}

func (x *PullAccept) code(c *coder) {
	x.Pulled.code(c)
	c.u32(&x.Queue)
	c.u32(&x.Parts)
	c.bytes(&x.History)
	c.bytes(&x.Record)
}

// Want asks for up to Count messages of a queue.
type Want struct {
	Origin, Destination uint32 // the queue's ids in the two fragments
	Count               uint32
	// Again also requests messages that the sending fragment has itself fetched from others for its
	// own consumers.
	Again bool
}

// WantBytes is the size of an encoded Want.
const WantBytes = 13

// AppendWant adds a Want to PullOffer.Wants.
func AppendWant(dst []byte, w Want) []byte {
	dst, _ = binary.Append(dst, binary.BigEndian, w) // cannot fail: a Want has a fixed size
	return dst
}

// ReadWant decodes the first WantBytes of b.
func ReadWant(b []byte) Want {
	u32 := binary.BigEndian.Uint32
	return Want{Origin: u32(b), Destination: u32(b[4:]), Count: u32(b[8:]), Again: b[12] != 0}
}
