package amqp10

import (
	"encoding/binary"
	"math"
	"unicode/utf8"
)

// Go values of AMQP's types: nil, bool, uint8 to uint64, int8 to int64, float32, float64, string
// and these.
type (
	// Symbol is an ASCII name.
	Symbol string
	// Binary is a sequence of bytes.
	Binary []byte
	// Timestamp is milliseconds since 1970.
	Timestamp int64
	// Char is a character of Unicode.
	Char rune
	// UUID is a universally unique identifier.
	UUID [16]byte
	// Decimal is an undecoded decimal number of 4, 8 or 16 bytes.
	Decimal []byte
	// List has values of any types.
	List []any
	// Map has pairs in the order in which they came.
	Map []Pair
	// Array has values of one type. An empty one from Parse keeps its element type for Append.
	Array []any
	// Described is a value with a descriptor, which is a uint64 or a Symbol.
	Described struct{ Descriptor, Value any }
)

// Pair is a key and a value of a Map.
type Pair struct{ Key, Value any }

// Get returns the value for a key, which may be stored as a string or a symbol.
func (m Map) Get(key string) (value any, ok bool) {
	for _, p := range m {
		if s, isText := Text(p.Key); isText && s == key {
			return p.Value, true
		}
	}
	return nil, false
}

// Text returns the text of a string or symbol.
func Text(value any) (text string, ok bool) {
	switch x := value.(type) {
	case string:
		return x, true
	case Symbol:
		return string(x), true
	}
	return "", false
}

// Parse makes a Go value of b, which has to be one value and nothing else.
func Parse(b []byte) (any, error) {
	_, rest, err := Next(b)
	if err == nil {
		err = spent(rest)
	}
	if err != nil {
		return nil, err
	}
	p := parser{b: b}
	value := p.value()
	return value, p.err
}

// parser decodes bytes that Next has validated.
type parser struct {
	b   []byte
	err error // set if a string is not valid UTF-8
}

func (p *parser) value() any { return p.described(p.constructor()) }

// described decodes the value after a constructor, and wraps it in the descriptors, of which the
// first is outermost.
func (p *parser) described(descriptors []any, c byte) any {
	value := p.inside(c)
	for i := len(descriptors) - 1; i >= 0; i-- {
		value = Described{descriptors[i], value}
	}
	return value
}

func (p *parser) constructor() (descriptors []any, c byte) {
	for {
		if c, p.b = p.b[0], p.b[1:]; c != codeDescribed {
			return descriptors, c
		}
		descriptors = append(descriptors, p.value())
	}
}

func (p *parser) inside(c byte) any {
	inner, rest, _ := content(c, p.b)
	p.b = rest
	if c < codeList8 {
		return p.scalar(c, inner)
	}
	count, inner, _ := counted(c, inner)
	within := parser{b: inner}
	defer func() {
		if within.err != nil {
			p.err = within.err
		}
	}()
	switch c {
	case codeMap8, codeMap32:
		m := make(Map, count/2)
		for i := range m {
			m[i].Key = within.value()
			m[i].Value = within.value()
		}
		return m
	case codeList8, codeList32:
		return List(within.values(count, within.value))
	}
	descriptors, element := within.constructor()
	if count == 0 {
		return emptyArray(inner)
	}
	return Array(within.values(count, func() any { return within.described(descriptors, element) }))
}

func (p *parser) values(count int, next func() any) []any {
	list := make([]any, count)
	for i := range list {
		list[i] = next()
	}
	return list
}

func (p *parser) scalar(c byte, b []byte) any {
	switch c {
	case codeNull:
		return nil
	case codeTrue, codeFalse:
		return c == codeTrue
	case codeBoolean:
		return b[0] != 0
	case codeList0:
		return List{}
	case codeBinary8, codeBinary32:
		return Binary(b)
	case codeSymbol8, codeSymbol32:
		return Symbol(b)
	case codeString8, codeString32:
		if !utf8.Valid(b) {
			p.err = malformed("a string is not UTF-8")
		}
		return string(b)
	case codeUUID:
		return UUID(b)
	case codeDecimal32, codeDecimal64, codeDecimal128:
		return Decimal(b)
	}
	return number(c, unsigned(b))
}

// unsigned reads an integer of any width.
func unsigned(b []byte) uint64 {
	switch len(b) {
	case 0:
		return 0
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(binary.BigEndian.Uint16(b))
	case 4:
		return uint64(binary.BigEndian.Uint32(b))
	}
	return binary.BigEndian.Uint64(b)
}

func number(c byte, n uint64) any {
	switch c {
	case codeUbyte:
		return uint8(n)
	case codeUshort:
		return uint16(n)
	case codeUint, codeSmallUint, codeUint0:
		return uint32(n)
	case codeUlong, codeSmallUlong, codeUlong0:
		return n
	case codeByte:
		return int8(n)
	case codeShort:
		return int16(n)
	case codeInt:
		return int32(n)
	case codeSmallInt:
		return int32(int8(n))
	case codeSmallLong:
		return int64(int8(n))
	case codeFloat:
		return math.Float32frombits(uint32(n))
	case codeDouble:
		return math.Float64frombits(n)
	case codeTimestamp:
		return Timestamp(n)
	case codeChar:
		return Char(n)
	}
	return int64(n)
}
