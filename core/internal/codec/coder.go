package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/understudy-mq/understudy/core/message"
)

// ErrRow means that a row cannot be decoded: the store is damaged or from another version.
var ErrRow = errors.New("malformed row")

// Table is the first byte of a row's key. Rows load in key order, so a table comes before those
// that refer to it. The numbers are stored, and never reused.
type Table byte

// Key appends the key of a row, which sorts by table and then by each id.
func Key(dst []byte, t Table, ids ...uint64) []byte {
	dst = append(dst, byte(t))
	for _, id := range ids {
		dst = binary.BigEndian.AppendUint64(dst, id)
	}
	return dst
}

// KeyOfNames builds a key from length-prefixed names, which is unambiguous for any bytes.
func KeyOfNames(dst []byte, t Table, names ...string) []byte {
	dst = append(dst, byte(t))
	for _, name := range names {
		dst = binary.AppendUvarint(dst, uint64(len(name)))
		dst = append(dst, name...)
	}
	return dst
}

// Coder walks the fields of a row in one order for both directions, so that a row's form is
// written down once.
type Coder struct {
	Buf      []byte // the output so far, or when decoding the remaining input
	Encoding bool
	Hashing  bool     // encode for the fingerprint, which omits log locations
	Digest   Digester // if set, a row that has a digest codes this in place of the data that it sums up
	Err      error

	Borrowing bool // decoded byte slices refer to the input
}

// Digester sums up data that is too large to be hashed after every change.
type Digester interface {
	AppendDigest(dst []byte) []byte
}

// Fail records the first error of a decoding, and drops the remaining input.
func (c *Coder) Fail(what string) {
	if c.Err == nil {
		c.Err = fmt.Errorf("%w: %s", ErrRow, what)
	}
	c.Buf = nil
}

// Tail reports whether to encode or decode the optional fields at the end of a row. They are
// encoded only if they are set.
func (c *Coder) Tail(set bool) bool { return (c.Encoding && set) || (!c.Encoding && len(c.Buf) > 0) }

// U64 codes an unsigned number.
func (c *Coder) U64(v *uint64) {
	if c.Encoding {
		c.Buf = binary.AppendUvarint(c.Buf, *v)
		return
	}
	if len(c.Buf) > 0 && c.Buf[0] < 0x80 { // most numbers have one byte
		*v, c.Buf = uint64(c.Buf[0]), c.Buf[1:]
		return
	}
	x, n := binary.Uvarint(c.Buf)
	if n <= 0 {
		c.Fail("invalid number")
		*v = 0
		return
	}
	*v, c.Buf = x, c.Buf[n:]
}

// I64 codes a signed number. Encoding must not write to any field, because a delivery may be reading
// shared annotation data.
func (c *Coder) I64(v *int64) {
	u := uint64(*v)
	c.U64(&u)
	if !c.Encoding {
		*v = int64(u)
	}
}

// U32 codes a number, and fails above 32 bits.
func (c *Coder) U32(v *uint32) {
	if u, decoded := c.narrow(uint64(*v), math.MaxUint32); decoded {
		*v = uint32(u)
	}
}

// U16 codes a number, and fails above 16 bits.
func (c *Coder) U16(v *uint16) {
	if u, decoded := c.narrow(uint64(*v), math.MaxUint16); decoded {
		*v = uint16(u)
	}
}

// U8 codes a number, and fails above 8 bits.
func (c *Coder) U8(v *uint8) {
	if u, decoded := c.narrow(uint64(*v), math.MaxUint8); decoded {
		*v = uint8(u)
	}
}

// narrow codes a number up to a limit, and returns it if it was decoded. It is not generic: inlined into another
// package, a generic call makes the Coder and the row escape to the heap.
func (c *Coder) narrow(u, limit uint64) (_ uint64, decoded bool) {
	c.U64(&u)
	if u > limit {
		c.Fail("number too large")
		return 0, false
	}
	return u, !c.Encoding
}

// Bool codes a flag.
func (c *Coder) Bool(v *bool) {
	var u uint64
	if *v {
		u = 1
	}
	c.U64(&u)
	if !c.Encoding {
		*v = u != 0
	}
}

// Bools codes several flags as one bit set. If only the first is set, the bytes equal those of a
// single boolean.
func (c *Coder) Bools(all ...*bool) {
	var u uint64
	for i, v := range all {
		if *v {
			u |= 1 << i
		}
	}
	c.U64(&u)
	if !c.Encoding {
		for i, v := range all {
			*v = u>>i&1 != 0
		}
	}
}

// Text codes a string.
func (c *Coder) Text(v *string) {
	if c.Encoding {
		c.Buf = binary.AppendUvarint(c.Buf, uint64(len(*v)))
		c.Buf = append(c.Buf, *v...)
		return
	}
	if text := c.View(); *v != string(text) { // a row that is reused often has the text already
		*v = string(text)
	}
}

// Bytes encodes or decodes a byte slice. Unless the coder is borrowing, decoding copies it, because the
// input is the store's memory.
func (c *Coder) Bytes(v *[]byte) {
	if c.Encoding {
		c.Buf = binary.AppendUvarint(c.Buf, uint64(len(*v)))
		c.Buf = append(c.Buf, *v...)
		return
	}
	if *v = c.View(); !c.Borrowing {
		*v = append([]byte(nil), *v...)
	}
}

// View decodes a byte slice that refers to the input.
func (c *Coder) View() []byte {
	var n uint64
	c.U64(&n)
	if n > uint64(len(c.Buf)) {
		c.Fail("invalid length")
		return nil
	}
	b := c.Buf[:n]
	c.Buf = c.Buf[n:]
	return b
}

// Count codes how many elements follow; each takes at least one octet.
func (c *Coder) Count(n *uint64) {
	c.U64(n)
	if !c.Encoding && *n > uint64(len(c.Buf)) {
		c.Fail("invalid count")
		*n = 0
	}
}

// Texts codes a list of strings.
func (c *Coder) Texts(v *[]string) {
	for i := range Len(c, v) {
		c.Text(&(*v)[i])
	}
}

// U64s codes a list of numbers.
func (c *Coder) U64s(v *[]uint64) {
	for i := range Len(c, v) {
		c.U64(&(*v)[i])
	}
}

// Parts encodes or decodes the parts of a large body. Hashing omits their log locations.
func (c *Coder) Parts(v *[]message.Part) {
	n := uint64(len(*v))
	c.U64(&n)
	if !c.Encoding {
		if n > uint64(len(c.Buf)) { // each takes at least two octets
			c.Fail("invalid count of message fragments")
			return
		}
		*v = make([]message.Part, n)
	}
	for i := range *v {
		p := &(*v)[i]
		c.U32(&p.Size)
		if !c.Hashing {
			c.U64((*uint64)(&p.Loc))
		}
	}
	if n == 0 {
		*v = nil
	}
}

// Len encodes or decodes the length of a list, and returns it. When decoding, it allocates the elements,
// which the caller then decodes. It leaves the list as it is if there are none.
func Len[S ~[]T, T any](c *Coder, list *S) int {
	n := uint64(len(*list))
	c.Count(&n)
	if !c.Encoding && n > 0 {
		*list = make(S, n)
	}
	return len(*list)
}

// Each encodes or decodes a list.
func Each[T any](c *Coder, list *[]T, code func(*T)) {
	for i := range Len(c, list) {
		code(&(*list)[i])
	}
}

// Allocated returns *p, which it allocates if that is nil.
func Allocated[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}
