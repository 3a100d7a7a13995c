package exact

import (
	"bytes"
	"encoding/binary"
)

// Coder walks the fields of a record in one order for both directions. The zero value encodes.
type Coder struct {
	Buf      []byte // the output so far, or the remaining input
	Decoding bool
	Failed   bool
}

// Decoder returns a Coder that reads b.
func Decoder(b []byte) *Coder { return &Coder{Buf: b, Decoding: true} }

func (c *Coder) fail() {
	c.Failed = true
	c.Buf = nil
}

// Numbers codes unsigned varints.
func (c *Coder) Numbers(all ...*uint64) {
	for _, v := range all {
		if !c.Decoding {
			c.Buf = binary.AppendUvarint(c.Buf, *v)
			continue
		}
		x, n := binary.Uvarint(c.Buf)
		if n <= 0 {
			c.fail()
			return
		}
		*v = x
		c.Buf = c.Buf[n:]
	}
}

// Small codes a number of a narrower type.
func Small[T ~uint8 | ~uint16 | ~uint32](c *Coder, v *T) {
	wide := uint64(*v)
	c.Numbers(&wide)
	if uint64(T(wide)) != wide {
		c.fail()
	} else if c.Decoding {
		*v = T(wide)
	}
}

// Flags codes booleans as the bits of one number, the first as the lowest.
func (c *Coder) Flags(all ...*bool) {
	var bits uint64
	for i, v := range all {
		if *v {
			bits |= 1 << i
		}
	}
	c.Numbers(&bits)
	for i := 0; c.Decoding && i < len(all); i++ {
		*all[i] = bits>>i&1 != 0
	}
}

// Bytes codes a length and the bytes. Decoding returns a view of the input.
func (c *Coder) Bytes(v *[]byte) {
	n := uint64(len(*v))
	c.Numbers(&n)
	switch {
	case !c.Decoding:
		c.Buf = append(c.Buf, *v...)
	case n > uint64(len(c.Buf)):
		c.fail()
	default:
		*v = c.Buf[:n:n]
		c.Buf = c.Buf[n:]
	}
}

// Text is Bytes for a string.
func (c *Coder) Text(v *string) {
	b := []byte(*v)
	c.Bytes(&b)
	if c.Decoding {
		*v = string(b)
	}
}

// List codes a count and the elements. Decoding reuses the list's memory.
func List[T any](c *Coder, list *[]T, code func(*T)) {
	n := uint64(len(*list))
	c.Numbers(&n)
	if c.Decoding {
		*list = (*list)[:0]
	}
	for i := uint64(0); i < n && !c.Failed; i++ {
		if c.Decoding {
			var zero T
			*list = append(*list, zero)
		}
		code(&(*list)[i])
	}
}

// Tail codes a record's last fields, which are left out if they are all zero.
func (c *Coder) Tail(code func()) {
	start := len(c.Buf)
	if c.Decoding && start == 0 {
		return
	}
	code()
	if !c.Decoding && len(bytes.TrimLeft(c.Buf[start:], "\x00")) == 0 {
		c.Buf = c.Buf[:start]
	}
}
