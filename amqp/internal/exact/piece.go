package exact

import (
	"encoding/binary"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// KindPiece is the kind of a Piece. On channel 0, a broker sends an empty one to say that it takes them.
const KindPiece Kind = 20

// PieceID is the method id of a Piece.
const PieceID = wire.ID(class<<16 | uint32(KindPiece))

// PieceBytes is the most data of a Piece.
const PieceBytes = 512 << 10

// InterleavedBytes is the memory from which a sidecar passes on the bodies of a connection's interleaved messages in pieces
// of any size.
const InterleavedBytes = 256 << 10

// WholeBytesMax limits the incomplete messages that a sidecar holds for a session whose cluster takes no pieces. Nodes
// allow a connection as much by default.
const WholeBytesMax = 800 << 20

// Piece follows a basic.publish and its content header in place of the body. It adds to the channel's earlier pieces,
// and the broker counts it as stored, so that the client need not keep a large message whole.
type Piece struct {
	More bool // the message is not published yet; another Piece repeats its method and its header
	// Sections is empty outside a tunnel. The last piece has the sections before the body, with the header of a first
	// data section. The others have only that header.
	Sections []byte
	Data     []byte // the rest of the frame
}

// Kind implements Frame.
func (*Piece) Kind() Kind { return KindPiece }

func (x *Piece) code(c *Coder) {
	c.Flags(&x.More)
	c.Bytes(&x.Sections)
	if c.Decoding {
		x.Data = c.Buf
	} else {
		c.Buf = append(c.Buf, x.Data...)
	}
}

// AppendPiece is AppendOn for a Piece whose data is in several slices.
func AppendPiece(dst []byte, channel uint16, more bool, data [][]byte) []byte {
	c := Coder{Buf: binary.BigEndian.AppendUint32(wire.Begin(dst, wire.FrameMethod, channel), uint32(PieceID))}
	(&Piece{More: more}).code(&c)
	for _, part := range data {
		c.Buf = append(c.Buf, part...)
	}
	return wire.End(c.Buf, len(dst))
}
