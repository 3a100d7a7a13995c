package amqp10

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Append encodes any value that Parse returns, and int and uint. The elements of an Array must have
// one type and the same descriptors, as parsed elements do. Other values are the caller's bug, and
// panic.
func Append(dst []byte, value any) []byte {
	switch x := value.(type) {
	case nil:
		return append(dst, codeNull)
	case bool:
		return AppendBool(dst, x)
	case string:
		return appendSized(dst, codeString8, codeString32, x)
	case Symbol:
		return appendSized(dst, codeSymbol8, codeSymbol32, x)
	case Binary:
		return appendSized(dst, codeBinary8, codeBinary32, x)
	case Described:
		return Append(Append(append(dst, codeDescribed), x.Descriptor), x.Value)
	case List:
		if len(x) == 0 {
			return append(dst, codeList0)
		}
		return appendElement(append(dst, codeList32), value)
	case Map:
		return appendElement(append(dst, codeMap32), value)
	case Array:
		return appendElement(append(dst, codeArray32), value)
	}
	return appendNumber(dst, value)
}

// AppendBool encodes a boolean.
func AppendBool(dst []byte, x bool) []byte {
	if x {
		return append(dst, codeTrue)
	}
	return append(dst, codeFalse)
}

// AppendUint encodes a uint in as few octets as it takes.
func AppendUint(dst []byte, x uint32) []byte {
	switch {
	case x == 0:
		return append(dst, codeUint0)
	case x < 256:
		return append(dst, codeSmallUint, byte(x))
	}
	return binary.BigEndian.AppendUint32(append(dst, codeUint), x)
}

// AppendUlong encodes a ulong in as few octets as it takes.
func AppendUlong(dst []byte, x uint64) []byte {
	switch {
	case x == 0:
		return append(dst, codeUlong0)
	case x < 256:
		return append(dst, codeSmallUlong, byte(x))
	}
	return binary.BigEndian.AppendUint64(append(dst, codeUlong), x)
}

// AppendString encodes a string.
func AppendString[T ~string | ~[]byte](dst []byte, x T) []byte {
	return appendSized(dst, codeString8, codeString32, x)
}

// AppendSymbol encodes a symbol.
func AppendSymbol(dst []byte, x string) []byte { return appendSized(dst, codeSymbol8, codeSymbol32, x) }

// AppendNull encodes null.
func AppendNull(dst []byte) []byte { return append(dst, codeNull) }

// AppendUbyte encodes a ubyte.
func AppendUbyte(dst []byte, x uint8) []byte { return append(dst, codeUbyte, x) }

// AppendSection encodes a section of a message.
func AppendSection(dst []byte, s Section, value any) []byte {
	return Append(dst, Described{Descriptor: uint64(s), Value: value})
}

// BeginSection starts a section whose value is a list or a map. Pass the returned offset to Finish.
func BeginSection(dst []byte, s Section) (_ []byte, at int) {
	c := byte(codeMap32)
	if s == SectionHeader || s == SectionProperties {
		c = codeList32
	}
	return Begin(append(dst, codeDescribed, codeSmallUlong, byte(s)), c)
}

func appendSized[T ~string | ~[]byte](dst []byte, short, long byte, x T) []byte {
	if len(x) < 256 {
		return append(append(dst, short, byte(len(x))), x...)
	}
	return appendSized32(append(dst, long), x)
}

func appendNumber(dst []byte, value any) []byte {
	switch x := value.(type) {
	case uint32:
		return AppendUint(dst, x)
	case uint64:
		return AppendUlong(dst, x)
	case int:
		return appendNumber(dst, int64(x))
	case uint:
		return AppendUlong(dst, uint64(x))
	}
	c, b := fixed(value)
	return append(append(dst, c), b...)
}

// fixed returns the constructor and the bytes of a fixed-width value.
func fixed(value any) (c byte, b []byte) {
	switch x := value.(type) {
	case uint8:
		return codeUbyte, []byte{x}
	case int8:
		return codeByte, []byte{byte(x)}
	case uint16:
		return codeUshort, binary.BigEndian.AppendUint16(nil, x)
	case int16:
		return codeShort, binary.BigEndian.AppendUint16(nil, uint16(x))
	case uint32:
		return codeUint, binary.BigEndian.AppendUint32(nil, x)
	case int32:
		return codeInt, binary.BigEndian.AppendUint32(nil, uint32(x))
	case uint64:
		return codeUlong, binary.BigEndian.AppendUint64(nil, x)
	case int64:
		return codeLong, binary.BigEndian.AppendUint64(nil, uint64(x))
	case float32:
		return codeFloat, binary.BigEndian.AppendUint32(nil, math.Float32bits(x))
	case float64:
		return codeDouble, binary.BigEndian.AppendUint64(nil, math.Float64bits(x))
	case Timestamp:
		return codeTimestamp, binary.BigEndian.AppendUint64(nil, uint64(x))
	case Char:
		return codeChar, binary.BigEndian.AppendUint32(nil, uint32(x))
	case UUID:
		return codeUUID, x[:]
	case Decimal:
		return map[int]byte{4: codeDecimal32, 8: codeDecimal64, 16: codeDecimal128}[len(x)], x
	}
	panic(fmt.Sprintf("amqp10: %T has no encoding", value))
}

// Begin starts a list, map or array with four-byte size and count fields. Pass the returned offset
// to Finish.
func Begin(dst []byte, c byte) (_ []byte, at int) {
	return append(dst, c, 0, 0, 0, 0, 0, 0, 0, 0), len(dst) + 1
}

// Finish fills in the size and count of a value that Begin started.
func Finish(dst []byte, at, count int) []byte {
	binary.BigEndian.PutUint32(dst[at:], uint32(len(dst)-at-4))
	binary.BigEndian.PutUint32(dst[at+4:], uint32(count))
	return dst
}
