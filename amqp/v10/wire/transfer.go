package wire

import (
	"encoding/binary"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// Every message needs a transfer, so this file has fast paths for its usual form. Other forms use
// the generic field codec.

// plain reports whether x has only the usual fields, so that the fast path can encode it.
func (x *Transfer) plain() bool {
	return x.ReceiverSettleMode == nil && x.State == nil && !x.Resume && !x.Aborted && !x.Batchable &&
		x.DeliveryID.Set && x.MessageFormat.Set && x.DeliveryTag != nil && len(x.DeliveryTag) <= 32
}

// append is the fast path of appendFields for a transfer with only the usual fields.
func (x *Transfer) append(dst []byte) []byte {
	at := len(dst)
	dst = amqp10.AppendUint(append(dst, 0, smallUlong, byte(CodeTransfer), smallList, 0, 11), x.Handle)
	dst = amqp10.AppendUint(dst, x.DeliveryID.Value)
	dst = append(append(dst, binaryCodes[0], byte(len(x.DeliveryTag))), x.DeliveryTag...)
	dst = amqp10.AppendUint(dst, x.MessageFormat.Value)
	dst = append(dst, no, no, null, null, no, no, no)
	if x.Settled {
		dst[len(dst)-7] = yes
	}
	if x.More {
		dst[len(dst)-6] = yes
	}
	dst[at+4] = byte(len(dst) - at - 5)
	return dst
}

// AppendDelivery appends the transfer of a message of one frame, whose tag is a number.
func AppendDelivery(dst []byte, handle, id uint32, tag uint64, settled bool) []byte {
	const form = "\x00\x53\x14\xc0\x17\x05" + "\x70hhhh" + "\x70iiii" + "\xa0\x08tttttttt" + "\x43\x42"
	dst = append(dst, form...)
	b := (*[len(form)]byte)(dst[len(dst)-len(form):])
	binary.BigEndian.PutUint32(b[7:], handle)
	binary.BigEndian.PutUint32(b[12:], id)
	binary.BigEndian.PutUint64(b[18:], tag)
	if settled {
		b[27] = yes
	}
	return dst
}

// read decodes a transfer in its usual form. If it returns false, the caller must use the generic
// decoder.
func (x *Transfer) read(list []byte) bool {
	b, left := items(list)
	q := quick{b: b, left: left}
	handle := q.uint()
	*x = Transfer{}
	x.Handle, x.DeliveryID, x.DeliveryTag, x.MessageFormat, x.Settled, x.More = handle.Value,
		q.uint(), q.binary(), q.uint(), q.bool(), q.bool()
	for i := range min(5, q.left) { // rcv-settle-mode and state must be null, and the three flags unset
		if c := q.take(); c != null && (i < 2 || c != no) {
			return false
		}
	}
	return handle.Set && !q.odd && q.left == 0 && len(q.b) == 0
}

// quick is the fast-path decoder of a transfer frame's fields. It accepts only their most common
// encodings.
type quick struct {
	b    []byte
	left int
	odd  bool // a field had an unusual encoding
}

// take reads the next field's constructor, or returns null if the list has ended.
func (q *quick) take() byte {
	switch {
	case q.left == 0:
		return null
	case len(q.b) == 0:
		q.odd = true
		return null
	}
	c := q.b[0]
	q.b = q.b[1:]
	q.left--
	return c
}

// octets reads n octets.
func (q *quick) octets(n int) []byte {
	if len(q.b) < n {
		q.odd = true
		return nil
	}
	b := q.b[:n:n]
	q.b = q.b[n:]
	return b
}

func (q *quick) uint() Uint {
	switch q.take() {
	case null:
		return Uint{}
	case uintCodes[2]:
		if b := q.octets(4); b != nil {
			return Some(binary.BigEndian.Uint32(b))
		}
	case uintCodes[1]:
		if b := q.octets(1); b != nil {
			return Some(uint32(b[0]))
		}
	case uintCodes[0]:
		return Some(0)
	}
	q.odd = true
	return Uint{}
}

func (q *quick) binary() []byte {
	switch q.take() {
	case null:
		return nil
	case binaryCodes[0]:
		if size := q.octets(1); size != nil {
			return q.octets(int(size[0]))
		}
	}
	q.odd = true
	return nil
}

func (q *quick) bool() bool {
	switch q.take() {
	case yes:
		return true
	case no, null:
	default:
		q.odd = true
	}
	return false
}
