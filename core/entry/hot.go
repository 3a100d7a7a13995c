package entry

import (
	"encoding/binary"
	"math"
)

// PublisherBytesMax is the longest name of a publisher.
const PublisherBytesMax = 128

// The flags of an encoded Publish. Most publishes have none.
const (
	publishMandatory = 1 << iota
	publishInPieces
	publishDedupID
	publishSequence
	publishFirst // version 0.1.0 knows neither this flag nor the following
	publishTrace
	publishQueue
	publishTopic // needs feature.Subscribers

	plainFlags = publishMandatory | publishTopic // of the fast paths, if Retain and Receipt are zero
)

// TraceBytesMax bounds a Publish's Trace.
const TraceBytesMax = 64

// head encodes or decodes all fields of a Publish except its record.
func (x *Publish) head(c *coder) {
	x.Ref.code(c)
	flags := uint8(0)
	if c.encoding {
		flags = x.flags()
	}
	c.u8(&flags)
	if !c.encoding {
		x.Mandatory = flags&publishMandatory != 0
		x.Fragmented = flags&publishInPieces != 0
		x.First = flags&publishFirst != 0
		x.DedupID = nil
		x.Publisher = nil
		x.Sequence = 0
		x.Trace = nil
		x.Queue = nil
		x.Lifetime = 0
		x.Retain = false
		x.Receipt = 0
		x.Presettled = false
	}
	if flags&publishDedupID != 0 {
		c.bytes(&x.DedupID)
	}
	if flags&publishSequence != 0 {
		c.bytes(&x.Publisher)
		c.u64(&x.Sequence)
	}
	if flags&publishTrace != 0 {
		c.bytes(&x.Trace)
	}
	if flags&publishQueue != 0 {
		x.codeQueue(c)
	}
	if flags&publishTopic != 0 {
		c.boolean(&x.Retain)
		c.u32((*uint32)(&x.Receipt))
		x.Presettled = !x.Retain && x.Receipt == 0 // no flag is left, and every release reads this form
	}
}

// codeQueue codes Queue and Lifetime. No flag is left for Lifetime, so an empty name announces it.
func (x *Publish) codeQueue(c *coder) {
	if c.encoding && x.Lifetime != 0 {
		c.bytes(new([]byte))
	} else {
		c.bytes(&x.Queue)
		if len(x.Queue) > 0 {
			return
		}
	}
	c.u64(&x.Lifetime)
	c.bytes(&x.Queue)
}

// PublisherOrdered, as the Publisher of a publish with a DedupID, makes the channel fail instead of
// nacking or returning the message, so that no later one overtakes it. Without
// feature.OrderedPublishes, the Publisher of such a publish is ignored.
const PublisherOrdered = "\x00"

// Ordered reports whether the channel is to be refused instead of nacking or returning the publish.
func (x *Publish) Ordered() bool {
	return len(x.DedupID) > 0 && string(x.Publisher) == PublisherOrdered
}

// SetChecksum adds the checksum of its message to a publish with a DedupID or a Sequence. No flag is left
// for it, so it takes the field that the publish does not use. Older feature levels ignore it beside a
// DedupID. Beside a Sequence it needs feature.ResendChecksums, and is appended to buffer.
func (x *Publish) SetChecksum(sum uint64, buffer []byte) {
	if len(x.DedupID) > 0 {
		x.Publisher = nil
		x.Sequence = sum
	} else {
		x.DedupID = binary.BigEndian.AppendUint64(buffer, sum)
	}
}

// Checksum is the inverse of SetChecksum. sum is 0 if there is none. numbered is set if Publisher and
// Sequence identify the publish.
func (x *Publish) Checksum() (sum uint64, numbered bool) {
	switch {
	case len(x.Publisher) == 0:
		return x.Sequence, false
	case len(x.DedupID) == 8 && x.Sequence > 0:
		return binary.BigEndian.Uint64(x.DedupID), true
	}
	return 0, false
}

// Marked reports whether the publish has a deduplication id, publisher or sequence number.
func (x *Publish) Marked() bool { return len(x.DedupID) > 0 || len(x.Publisher) > 0 || x.Sequence > 0 }

// SetNackless marks a publish of a subscriber session whose client has no negative acknowledgement. A full queue then takes the
// message from no other queue, but still prevents its confirm. No flag is left, and such a session has no other use for First.
func (x *Publish) SetNackless() { x.First = true }

// Nackless reports whether SetNackless was called, for a publish of a subscriber session.
func (x *Publish) Nackless() bool { return x.First }

func (x *Publish) flags() (flags uint8) {
	if x.Mandatory {
		flags |= publishMandatory
	}
	if x.Fragmented {
		flags |= publishInPieces
	}
	if x.First {
		flags |= publishFirst
	}
	if len(x.DedupID) > 0 {
		flags |= publishDedupID
	}
	if len(x.Publisher) > 0 || x.Sequence > 0 {
		flags |= publishSequence
	}
	if len(x.Trace) > 0 {
		flags |= publishTrace
	}
	if len(x.Queue) > 0 || x.Lifetime != 0 {
		flags |= publishQueue
	}
	if x.Retain || x.Receipt != 0 || x.Presettled {
		flags |= publishTopic
	}
	return flags
}

// The commands that come once per message have decoders and encoders of their own: through the
// Command interface the coder would escape to the heap.

// DecodePublish is Decode for a *Publish, without allocation.
func DecodePublish(b []byte, x *Publish) ([]byte, error) {
	if rest, ok := x.decodePlain(b); ok {
		return rest, nil
	}
	c := coder{buf: b[1:]}
	x.code(&c)
	return c.buf, c.err
}

// decodePlain is the fast path for a well-formed Publish without optional fields, except Presettled.
// It returns false for any other.
func (x *Publish) decodePlain(b []byte) (rest []byte, ok bool) {
	var n [5]uint64 // session, epoch, channel, flags, length
	at := 1
	for i := range n {
		switch {
		case at+1 >= len(b):
			return nil, false
		case b[at] < 0x80:
			n[i] = uint64(b[at])
			at++
		case i == 3: // flags are one byte, and this one has publishTopic
			if at+2 >= len(b) || b[at+1]|b[at+2] != 0 {
				return nil, false
			}
			n[i] = uint64(b[at])
			at += 3
		default:
			v, width := binary.Uvarint(b[at:])
			if width <= 0 {
				return nil, false
			}
			n[i] = v
			at += width
		}
	}
	if n[2] > math.MaxUint16 || n[3]&^plainFlags != 0 || n[4] == 0 || n[4] > uint64(len(b)-at) {
		return nil, false
	}
	end := at + int(n[4])
	*x = Publish{}
	x.Session = n[0]
	x.Epoch = n[1]
	x.Channel = uint16(n[2])
	x.Mandatory = n[3]&publishMandatory != 0
	x.Presettled = n[3]&publishTopic != 0
	x.Record = b[at:end:end]
	return b[end:], true
}

// DecodeSettle is Decode for a *Settle, without allocation.
func DecodeSettle(b []byte, x *Settle) ([]byte, error) {
	c := coder{buf: b[1:]}
	x.code(&c)
	return c.buf, c.err
}

// DecodeWritten is Decode for a *Written, without allocation.
func DecodeWritten(b []byte, x *Written) ([]byte, error) {
	c := coder{buf: b[1:]}
	x.code(&c)
	return c.buf, c.err
}

// AppendPublishHead encodes a Publish without its record, so that the caller can append the
// recordBytes bytes in place. It ignores x.Record.
func AppendPublishHead(dst []byte, x *Publish, recordBytes int) []byte {
	if flags := x.flags(); flags&^plainFlags == 0 && !x.Retain && x.Receipt == 0 {
		dst = binary.AppendUvarint(binary.AppendUvarint(append(dst, byte(KindPublish)), x.Session), x.Epoch)
		dst = append(binary.AppendUvarint(dst, uint64(x.Channel)), flags)
		if x.Presettled {
			dst = append(dst, 0, 0)
		}
		return binary.AppendUvarint(dst, uint64(recordBytes))
	}
	c := coder{buf: append(dst, byte(KindPublish)), encoding: true}
	x.head(&c)
	n := uint64(recordBytes)
	c.u64(&n)
	return c.buf
}

// AppendFragmentHead encodes a Fragment, a piece of a large body, without its data. The caller
// appends those pieceBytes bytes.
func AppendFragmentHead(dst []byte, ref Ref, pieceBytes int) []byte {
	c := coder{buf: append(dst, byte(KindFragment)), encoding: true}
	ref.code(&c)
	return binary.AppendUvarint(c.buf, uint64(pieceBytes))
}

// AppendSettle is Append for a *Settle, without allocation beyond dst's growth.
func AppendSettle(dst []byte, x *Settle) []byte {
	c := coder{buf: append(dst, byte(KindSettle)), encoding: true}
	x.code(&c)
	return c.buf
}
