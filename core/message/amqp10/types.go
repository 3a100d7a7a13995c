package amqp10

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The format codes of the AMQP 1.0 types.
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeFalse      = 0x42
	codeUint0      = 0x43
	codeUlong0     = 0x44
	codeList0      = 0x45
	codeUbyte      = 0x50
	codeByte       = 0x51
	codeSmallUint  = 0x52
	codeSmallUlong = 0x53
	codeSmallInt   = 0x54
	codeSmallLong  = 0x55
	codeBoolean    = 0x56
	codeUshort     = 0x60
	codeShort      = 0x61
	codeUint       = 0x70
	codeInt        = 0x71
	codeFloat      = 0x72
	codeChar       = 0x73
	codeDecimal32  = 0x74
	codeUlong      = 0x80
	codeLong       = 0x81
	codeDouble     = 0x82
	codeTimestamp  = 0x83
	codeDecimal64  = 0x84
	codeDecimal128 = 0x94
	codeUUID       = 0x98
	codeBinary8    = 0xa0
	codeString8    = 0xa1
	codeSymbol8    = 0xa3
	codeBinary32   = 0xb0
	codeString32   = 0xb1
	codeSymbol32   = 0xb3
	codeList8      = 0xc0
	codeMap8       = 0xc1
	codeList32     = 0xd0
	codeMap32      = 0xd1
	codeArray8     = 0xe0
	codeArray32    = 0xf0
)

// Bounds of a value.
const (
	depthMax = 32
	// emptiesMax limits zero-width array elements (null, true, the empty list): a value's arrays may
	// have this many more elements than the value has bytes.
	emptiesMax = 64
)

// ErrMalformed is wrapped by the errors for invalid values and messages.
var ErrMalformed = errors.New("malformed AMQP 1.0 value")

var errEmpties = malformed("an array has more elements than bytes")

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// known marks the valid format codes.
var known = func() (set [256]bool) {
	for _, c := range []byte{
		codeNull, codeTrue, codeFalse, codeUint0, codeUlong0, codeList0, codeUbyte, codeByte, codeSmallUint, codeSmallUlong,
		codeSmallInt, codeSmallLong, codeBoolean, codeUshort, codeShort, codeUint, codeInt, codeFloat, codeChar, codeDecimal32,
		codeUlong, codeLong, codeDouble, codeTimestamp, codeDecimal64, codeDecimal128, codeUUID, codeBinary8, codeString8,
		codeSymbol8, codeBinary32, codeString32, codeSymbol32, codeList8, codeMap8, codeList32, codeMap32, codeArray8, codeArray32,
	} {
		set[c] = true
	}
	return set
}()

// widths is the encoded length of each fixed-width type by format code, and 0 for other codes.
var widths = func() (list [256]uint8) {
	for c := range list {
		if prefix, size := sizes(byte(c)); known[c] && prefix == 0 {
			list[c] = uint8(1 + size)
		}
	}
	return list
}()

// simple returns the encoded length of a fixed-width value or short string at the start of b, or 0
// for anything else. This fast path covers most values in a message.
func simple(b []byte) int {
	if len(b) == 0 {
		return 0
	}
	n := int(widths[b[0]])
	if c := b[0]; len(b) > 1 && (c == codeBinary8 || c == codeString8 || c == codeSymbol8) {
		n = 2 + int(b[1])
	}
	if n > len(b) {
		return 0
	}
	return n
}

// sizes returns the length of the size field that follows constructor c, or the data's size if c
// has a fixed width.
func sizes(c byte) (prefix, size int) {
	switch c >> 4 {
	case 0x4:
		return 0, 0
	case 0x5:
		return 0, 1
	case 0x6:
		return 0, 2
	case 0x7:
		return 0, 4
	case 0x8:
		return 0, 8
	case 0x9:
		return 0, 16
	case 0xa, 0xc, 0xe:
		return 1, 0
	default:
		return 4, 0
	}
}

// content splits the data of a value with constructor c from the start of b.
func content(c byte, b []byte) (inner, rest []byte, err error) {
	if !known[c] {
		return nil, nil, malformed("unknown constructor 0x%02x", c)
	}
	prefix, size := sizes(c)
	if len(b) < prefix {
		return nil, nil, malformed("truncated size")
	}
	switch prefix {
	case 1:
		size = int(b[0])
	case 4:
		n := binary.BigEndian.Uint32(b)
		if uint64(n) > uint64(len(b)) {
			return nil, nil, malformed("the size is %d bytes, but only %d follow", n, len(b)-prefix)
		}
		size = int(n)
	}
	if b = b[prefix:]; len(b) < size {
		return nil, nil, malformed("the size is %d bytes, but only %d follow", size, len(b))
	}
	return b[:size], b[size:], nil
}

// Next splits the first value from b, and validates it recursively.
func Next(b []byte) (value, rest []byte, err error) {
	if n := simple(b); n > 0 {
		return b[:n], b[n:], nil
	}
	s := scanner{left: len(b) + emptiesMax}
	rest, err = s.value(b, 0)
	if err != nil {
		return nil, nil, err
	}
	return b[:len(b)-len(rest)], rest, nil
}

// scanner walks through a value; left is how many elements its arrays may still have.
type scanner struct{ left int }

func (s *scanner) value(b []byte, depth int) (rest []byte, err error) {
	c, b, err := s.constructor(b, depth)
	if err != nil {
		return nil, err
	}
	return s.inside(c, b, depth)
}

// constructor skips any descriptors and returns the format code.
func (s *scanner) constructor(b []byte, depth int) (c byte, rest []byte, err error) {
	if depth > depthMax {
		return 0, nil, malformed("nested more than %d levels deep", depthMax)
	}
	if len(b) == 0 {
		return 0, nil, malformed("a value is missing at the end")
	}
	if b[0] != codeDescribed {
		return b[0], b[1:], nil
	}
	if b, err = s.value(b[1:], depth+1); err != nil {
		return 0, nil, err
	}
	return s.constructor(b, depth+1)
}

// inside validates the data that follows constructor c.
func (s *scanner) inside(c byte, b []byte, depth int) (rest []byte, err error) {
	inner, rest, err := content(c, b)
	if err != nil || c < codeList8 {
		return rest, err
	}
	count, inner, err := counted(c, inner)
	if err != nil {
		return nil, err
	}
	if c == codeArray8 || c == codeArray32 {
		return rest, s.array(count, inner, depth)
	}
	if count%2 != 0 && (c == codeMap8 || c == codeMap32) {
		return nil, malformed("a map has an odd number of keys and values: %d", count)
	}
	for range count {
		if n := simple(inner); n > 0 {
			inner = inner[n:]
		} else if inner, err = s.value(inner, depth+1); err != nil {
			return nil, err
		}
	}
	return rest, spent(inner)
}

func (s *scanner) array(count int, inner []byte, depth int) error {
	s.left -= count
	if s.left < 0 {
		return errEmpties
	}
	c, inner, err := s.constructor(inner, depth+1)
	for range count {
		if err != nil {
			return err
		}
		inner, err = s.inside(c, inner, depth+1)
	}
	if err != nil {
		return err
	}
	return spent(inner)
}

func spent(inner []byte) error {
	if len(inner) > 0 {
		return malformed("%d extra bytes in a list, map or array", len(inner))
	}
	return nil
}

// counted splits the element count from the content of a list, map or array. An element of a list
// or map takes at least one byte.
func counted(c byte, inner []byte) (count int, rest []byte, err error) {
	width := 4
	if c>>4 == 0xc || c>>4 == 0xe {
		width = 1
	}
	if len(inner) < width {
		return 0, nil, malformed("truncated count")
	}
	n := uint64(inner[0])
	if width == 4 {
		n = uint64(binary.BigEndian.Uint32(inner))
	}
	rest = inner[width:]
	if n > uint64(len(rest))+emptiesMax || (c < codeArray8 && n > uint64(len(rest))) {
		if c >= codeArray8 {
			return 0, nil, errEmpties
		}
		return 0, nil, malformed("%d elements do not fit into %d bytes", n, len(rest))
	}
	return int(n), rest, nil
}
