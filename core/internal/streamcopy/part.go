package streamcopy

import (
	"bytes"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
)

// PieceBytes is the size of the pieces in which a large body is sent.
const PieceBytes = 512 << 10

// Section is the number of a Part among the items of an entry.CopyState.
const Section = 25

// End is the next offset of the stream with a queue id.
type End struct {
	Queue uint32
	Next  uint64
}

// Segment describes one segment of a stream in a copy of a moving vhost. It is zero if there is no such copy.
type Segment struct {
	Staged      uint64 // the copy's count of received bytes
	Stream      uint64 // the stream's number in its group; 0 if the copy has no such stream
	Name        string
	Floor       uint64 // the stream's first offset
	First, Next uint64
	Bytes       uint64
}

// Part continues a stream in the new copy of a moving vhost, within one segment.
type Part struct {
	// Staged is the Segment.Staged of the new copy for which the part was made. A part that arrives later is ignored,
	// because it could bring a deleted stream back.
	Staged              uint64
	Queue               uint32
	Gone                bool   // the stream was deleted
	Floor, First, Bytes uint64 // as in the origin's Segment
	Messages            []Message
}

// Message is a message of a Part.
type Message struct {
	Offset  uint64
	Stamp   int64
	Pieces  []message.Part // the beginning of a large body, which the new copy has received as contents
	Content []byte         // the record; a view when decoded
	After   int            // when decoded, the bytes of input that follow Content
}

// Code encodes or decodes the part.
func (x *Part) Code(c *codec.Coder) {
	c.U64(&x.Staged)
	c.U32(&x.Queue)
	c.Bool(&x.Gone)
	c.U64(&x.Floor)
	c.U64(&x.First)
	c.U64(&x.Bytes)
	codec.Each(c, &x.Messages, func(m *Message) {
		c.U64(&m.Offset)
		c.I64(&m.Stamp)
		c.Parts(&m.Pieces)
		if c.Encoding {
			c.Bytes(&m.Content)
			return
		}
		m.Content = c.View()
		m.After = len(c.Buf)
	})
}

// State returns the part as the state of an entry.CopyState, whose cursors are zero.
func (x *Part) State() []byte {
	c := codec.Coder{Buf: []byte{Section}, Encoding: true}
	x.Code(&c)
	return c.Buf
}

// Add appends a stored message. It returns the contents of the message's Pieces, which the new copy must receive first.
func (x *Part) Add(m message.Numbered, stamp int64) (pieces [][]byte, err error) {
	added := Message{Offset: m.Offset, Stamp: stamp}
	pieces, added.Content, err = Split(m)
	for i, piece := range pieces {
		// A piece has no location in the origin's log, so it is named by one that no log reaches.
		name := 1<<62 | xxhash.Sum64(fmt.Append(nil, x.Queue, m.Offset, i))>>2
		added.Pieces = append(added.Pieces, message.Part{Loc: message.Loc(name), Size: uint32(len(piece))})
	}
	x.Messages = append(x.Messages, added)
	return pieces, err
}

// Split divides a stored message into the leading pieces of its body, and a record with the rest.
func Split(m message.Numbered) (pieces [][]byte, content []byte, err error) {
	var record message.Record
	if err := message.ParseRecord(m.Record, &record); err != nil {
		return nil, nil, err
	}
	record.Properties = withoutOffset(record.Properties, m.Offset)
	body := record.Body
	for ; len(body) > PieceBytes; body = body[PieceBytes:] {
		pieces = append(pieces, body[:PieceBytes])
	}
	return pieces, append(message.AppendRecord(nil, &record), body...), nil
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
