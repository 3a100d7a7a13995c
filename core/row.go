package core

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
)

// ErrRow means that a row cannot be decoded: the store is damaged or from another version.
var ErrRow = errors.New("malformed row")

// table is the first byte of a row's key. Rows load in key order, so a table comes before those
// that refer to it. The numbers are stored, and never reused.
type table byte

const (
	tableHeader table = iota + 1
	tableLocal
	tableNode
	tableVhost
	tableExchange
	tableQueue
	tableSession
	tableChannel
	tableConsumer
	tableBinding
	tableContent
	tableReady
	tableFlight
	tableNotes
	tableAnnotations
	tablePolicy
	tableDelayed
	tableWindow
	tablePublisher
)

// tableLink holds the state of replication between clusters. Tables 18 to 25 are reserved for
// sessions.
const (
	tableLink table = iota + 26
	tableRemarks
	tableTraced
	tableStream
	tableSegment
)

// object is a part of the state that is checkpointed and fingerprinted as one row.
type object interface {
	key(dst []byte) []byte
	code(c *rowCoder)
	state() *meta
}

// meta is the state machine's bookkeeping for an object. It is not replicated.
type meta struct {
	hash    uint64 // the row's current contribution to the fingerprint
	weight  uint16 // the work of hashing the row, in steps beyond stepsRow
	touched bool   // on Machine.touched: changed in this entry
	dirty   bool   // on Machine.dirty: changed since the last checkpoint
	stored  bool   // the row is in the last checkpoint
	gone    bool   // deleted
	packed  bool   // the row is also in a packed table; see annotations_packed.go
	local   bool   // local to this cluster, and outside the fingerprint
}

func (t *meta) state() *meta { return t }

func keyOf(dst []byte, t table, ids ...uint64) []byte {
	dst = append(dst, byte(t))
	for _, id := range ids {
		dst = binary.BigEndian.AppendUint64(dst, id)
	}
	return dst
}

// rowCoder walks the fields of a row in one order for both directions, so that a row's form is
// written down once.
type rowCoder struct {
	buf      []byte // the output so far, or when decoding the remaining input
	encoding bool
	hashing  bool      // encode for the fingerprint, which omits log locations
	gathered *gathered // the digest that replaces a channel's open transaction when hashing
	err      error

	borrowing bool // decoded byte slices refer to the input
}

func (c *rowCoder) fail(what string) {
	if c.err == nil {
		c.err = fmt.Errorf("%w: %s", ErrRow, what)
	}
	c.buf = nil
}

// tail reports whether to encode or decode the optional fields at the end of a row. They are
// encoded only if they are set.
func (c *rowCoder) tail(set bool) bool { return (c.encoding && set) || (!c.encoding && len(c.buf) > 0) }

func (c *rowCoder) u64(v *uint64) {
	if c.encoding {
		c.buf = binary.AppendUvarint(c.buf, *v)
		return
	}
	if len(c.buf) > 0 && c.buf[0] < 0x80 { // most numbers have one byte
		*v, c.buf = uint64(c.buf[0]), c.buf[1:]
		return
	}
	x, n := binary.Uvarint(c.buf)
	if n <= 0 {
		c.fail("invalid number")
		*v = 0
		return
	}
	*v, c.buf = x, c.buf[n:]
}

// Encoding must not write to any field, because a delivery may be reading shared annotation data.
func (c *rowCoder) i64(v *int64) {
	u := uint64(*v)
	c.u64(&u)
	if !c.encoding {
		*v = int64(u)
	}
}

func (c *rowCoder) u32(v *uint32) { narrow(c, v, 1<<32-1) }
func (c *rowCoder) u16(v *uint16) { narrow(c, v, 1<<16-1) }
func (c *rowCoder) u8(v *uint8)   { narrow(c, v, 1<<8-1) }

func narrow[T ~uint8 | uint16 | uint32](c *rowCoder, v *T, limit uint64) {
	u := uint64(*v)
	c.u64(&u)
	if u > limit {
		c.fail("number too large")
		return
	}
	if !c.encoding {
		*v = T(u)
	}
}

func (c *rowCoder) boolean(v *bool) {
	var u uint64
	if *v {
		u = 1
	}
	c.u64(&u)
	if !c.encoding {
		*v = u != 0
	}
}

// booleans codes several flags as one bit set. If only the first is set, the bytes equal those of a
// single boolean.
func (c *rowCoder) booleans(all ...*bool) {
	var u uint64
	for i, v := range all {
		if *v {
			u |= 1 << i
		}
	}
	c.u64(&u)
	if !c.encoding {
		for i, v := range all {
			*v = u>>i&1 != 0
		}
	}
}

func (c *rowCoder) str(v *string) {
	if c.encoding {
		c.buf = binary.AppendUvarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
		return
	}
	if text := c.view(); *v != string(text) { // a row that is reused often has the text already
		*v = string(text)
	}
}

// bytes encodes or decodes a byte slice. Unless the coder is borrowing, decoding copies it, because the
// input is the store's memory.
func (c *rowCoder) bytes(v *[]byte) {
	if c.encoding {
		c.buf = binary.AppendUvarint(c.buf, uint64(len(*v)))
		c.buf = append(c.buf, *v...)
		return
	}
	if *v = c.view(); !c.borrowing {
		*v = append([]byte(nil), *v...)
	}
}

func (c *rowCoder) view() []byte {
	var n uint64
	c.u64(&n)
	if n > uint64(len(c.buf)) {
		c.fail("invalid length")
		return nil
	}
	b := c.buf[:n]
	c.buf = c.buf[n:]
	return b
}

// count codes how many elements follow; each takes at least one octet.
func (c *rowCoder) count(n *uint64) {
	c.u64(n)
	if !c.encoding && *n > uint64(len(c.buf)) {
		c.fail("invalid count")
		*n = 0
	}
}

func (c *rowCoder) strs(v *[]string) {
	n := uint64(len(*v))
	c.count(&n)
	if !c.encoding && n > 0 {
		*v = make([]string, n)
	}
	for i := range *v {
		c.str(&(*v)[i])
	}
}

func (c *rowCoder) u64s(v *[]uint64) {
	n := uint64(len(*v))
	c.count(&n)
	if !c.encoding && n > 0 {
		*v = make([]uint64, n)
	}
	for i := range *v {
		c.u64(&(*v)[i])
	}
}

// parts encodes or decodes the parts of a large body. Hashing omits their log locations.
func (c *rowCoder) parts(v *[]message.Part) {
	n := uint64(len(*v))
	c.u64(&n)
	if !c.encoding {
		if n > uint64(len(c.buf)) { // each takes at least two octets
			c.fail("invalid count of message fragments")
			return
		}
		*v = make([]message.Part, n)
	}
	for i := range *v {
		p := &(*v)[i]
		c.u32(&p.Size)
		if !c.hashing {
			c.u64((*uint64)(&p.Loc))
		}
	}
	if n == 0 {
		*v = nil
	}
}
