package frontend

import "github.com/understudy-mq/understudy/amqp/endpoint"

// LinkTag is the tag of every link's consumer. Each link has its own channel, so it is unique there.
const LinkTag = "link"

// Remote is the session of a front end that runs in a sidecar. Its events have whole messages, to which the node has
// added the broker's headers. Its lookups take a round trip, and can last as long as an outage.
type Remote interface {
	endpoint.Session
	// ExcusesSilence reports whether the client may miss its heartbeats at present.
	ExcusesSilence() bool
	// Sent says that the front end has handled so many more bytes of the records in its events, and how many bytes
	// now wait for the client's windows. It reports whether those stall the deliveries, until a later call.
	Sent(handled, waiting int) (stalled bool)
	// Piece replaces Fragment. It can wait until the sidecar has room for the message.
	Piece(channel uint16, p Piece)
	// TakesPieces reports whether a channel's next piece may be smaller than session.PieceBytes.
	TakesPieces(channel uint16) bool
	// Recheck makes a channel's reader ask its node again whether it is at the end of its stream.
	Recheck(channel uint16)
	// Fetches reports whether a channel's reader does not know that yet.
	Fetches(channel uint16) bool
}

// Piece is a part of the body of a large message, other than the last.
type Piece struct {
	Lead, Data []byte // Lead is the header of the body's first section, if that is a data section
	Before     uint64 // the bytes of the earlier pieces
	Rest       uint64 // an upper bound of the bytes from this piece on
}
