package rawlink

import (
	"encoding/binary"
	"errors"
)

// The AMQP 1.0 descriptor codes that this package uses.
const (
	open, begin, attach, flow, transfer, disposition, detach, end, closing = 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18
	saslMechanisms, saslInit, saslOutcome                                  = 0x40, 0x41, 0x44
	source, target, accepted, header, data                                 = 0x28, 0x29, 0x24, 0x70, 0x75
)

var null = []byte{0x40}

func boolean(b bool) []byte {
	if b {
		return []byte{0x41}
	}
	return []byte{0x42}
}

func uint32Of(v uint32) []byte { return binary.BigEndian.AppendUint32([]byte{0x70}, v) }
func ubyte(v byte) []byte      { return []byte{0x50, v} }
func text(s string) []byte     { return append([]byte{0xa1, byte(len(s))}, s...) }
func symbol(s string) []byte   { return append([]byte{0xa3, byte(len(s))}, s...) }
func binaryOf(s string) []byte { return append([]byte{0xa0, byte(len(s))}, s...) }

// composite appends a described list.
func composite(dst []byte, descriptor byte, fields ...[]byte) []byte {
	size := 4
	for _, f := range fields {
		size += len(f)
	}
	dst = append(dst, 0x00, 0x53, descriptor, 0xd0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(size))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(fields)))
	for _, f := range fields {
		dst = append(dst, f...)
	}
	return dst
}

var errShort = errors.New("a value that is cut off")

// split returns the first value's code, its octets without size fields, and the remaining bytes.
func split(b []byte) (code byte, value, rest []byte, err error) {
	if len(b) == 0 {
		return 0, nil, nil, errShort
	}
	code, b = b[0], b[1:]
	size := uint64(0)
	switch code >> 4 {
	case 0x0: // described: the descriptor is a value too
		if code != 0 {
			return 0, nil, nil, errors.New("an unknown type")
		}
		_, _, after, err := split(b)
		if err != nil {
			return 0, nil, nil, err
		}
		_, _, rest, err := split(after)
		return code, b[:len(b)-len(rest)], rest, err
	case 0x4:
	case 0x5:
		size = 1
	case 0x6:
		size = 2
	case 0x7:
		size = 4
	case 0x8:
		size = 8
	case 0x9:
		size = 16
	case 0xa, 0xc, 0xe:
		if len(b) < 1 {
			return 0, nil, nil, errShort
		}
		size, b = uint64(b[0]), b[1:]
	case 0xb, 0xd, 0xf:
		if len(b) < 4 {
			return 0, nil, nil, errShort
		}
		size = uint64(binary.BigEndian.Uint32(b))
		b = b[4:]
	}
	if uint64(len(b)) < size {
		return 0, nil, nil, errShort
	}
	return code, b[:size], b[size:], nil
}

// fields are the items of a composite that have not been read.
type fields struct{ rest []byte }

// fieldsOf reads a described list.
func fieldsOf(b []byte) (descriptor byte, f fields, rest []byte, err error) {
	if len(b) < 4 || b[0] != 0x00 || b[1] != 0x53 {
		return 0, f, nil, errors.New("a value without a small descriptor")
	}
	code, value, rest, err := split(b[3:])
	switch {
	case err != nil:
		return 0, f, nil, err
	case code == 0xc0 && len(value) >= 1:
		f.rest = value[1:]
	case code == 0xd0 && len(value) >= 4:
		f.rest = value[4:]
	case code != 0x45:
		f.rest = value // a section's binary
	}
	return b[2], f, rest, nil
}

// next is the next field's code and octets; null for those that are left out.
func (f *fields) next() (code byte, value []byte) {
	if len(f.rest) == 0 {
		return 0x40, nil
	}
	code, value, rest, err := split(f.rest)
	if err != nil {
		rest = nil
	}
	f.rest = rest
	return code, value
}

func (f *fields) skip(n int) {
	for range n {
		f.next()
	}
}

// number reads an unsigned field, 0 where it has none.
func (f *fields) number() (n uint32, ok bool) {
	code, value := f.next()
	for _, b := range value {
		n = n<<8 | uint32(b)
	}
	return n, code != 0x40
}
