package management

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/understudy-mq/understudy/core/message"
)

// termHash computes Erlang's portable hash, erlang:phash2, of the terms in which RabbitMQ keeps a
// field table. Each method adds one term. The outermost term must be a table that is not empty.
type termHash uint32

// goldenRatio is the constant of Bob Jenkins's hash lookup2, on which phash2 is based.
const goldenRatio = 0x9e3779b9

// Each kind of term is mixed with its own multiple of goldenRatio.
const (
	termSmall    uint32 = 1
	termListEnd  uint32 = 2
	termAtom     uint32 = 3
	termTuple    uint32 = 9
	termNegative uint32 = 10
	termPositive uint32 = 11
	termFloat    uint32 = 12
	termBinary   uint32 = 13
)

// table adds a list of {Key, Type, Value}.
func (h *termHash) table(t message.Table) {
	for _, f := range t {
		h.add(termTuple, 3, 0)
		h.bytes([]byte(f.Key))
		h.value(f.Value)
	}
	h.endList()
}

// value adds RabbitMQ's name for the type of a value, and then the value.
func (h *termHash) value(v any) {
	switch v := v.(type) {
	case nil:
		h.atom("void").atom("undefined")
	case bool:
		h.atom("bool").atom(strconv.FormatBool(v))
	case int8:
		h.atom("byte").integer(int64(v))
	case uint8:
		h.atom("unsignedbyte").integer(int64(v))
	case int16:
		h.atom("short").integer(int64(v))
	case uint16:
		h.atom("unsignedshort").integer(int64(v))
	case int32:
		h.atom("signedint").integer(int64(v))
	case uint32:
		h.atom("unsignedint").integer(int64(v))
	case int64:
		h.atom("long").integer(v)
	case message.Timestamp:
		h.atom("timestamp").unsigned(uint64(v))
	case float32:
		h.atom("float").float(float64(v))
	case float64:
		h.atom("double").float(v)
	case message.Decimal:
		h.atom("decimal").add(termTuple, 2, 0)
		h.unsigned(uint64(v.Scale))
		h.unsigned(uint64(v.Value) & math.MaxUint32)
	case string:
		h.atom("longstr").bytes([]byte(v))
	case []byte:
		h.atom("binary").bytes(v)
	case message.Table:
		h.atom("table").table(v)
	case []any:
		h.atom("array")
		for _, element := range v {
			h.add(termTuple, 2, 0)
			h.value(element)
		}
		h.endList()
	}
}

func (h *termHash) endList() { h.add(termListEnd, 2, 0) }

// atom adds the PJW hash of an atom's name, and returns h.
func (h *termHash) atom(name string) *termHash {
	var sum uint32
	for _, c := range []byte(name) {
		sum = sum<<4 + uint32(c)
		top := sum & 0xf0000000
		sum ^= top | top>>24
	}
	if *h == 0 {
		*h = termHash(sum)
	} else {
		h.add(termAtom, sum, 0)
	}
	return h
}

// smallRange bounds the integers that fit 28 bits, which are hashed differently from larger ones.
const smallRange = 1 << 27

func (h *termHash) integer(n int64) {
	switch {
	case n >= 0:
		h.unsigned(uint64(n))
	case n >= -smallRange:
		h.add(termSmall, uint32(-n), 0)
		h.add(termSmall, uint32(n), 0)
	default:
		h.add(termNegative, uint32(-n), uint32(-n>>32))
	}
}

func (h *termHash) unsigned(n uint64) {
	kind := termPositive
	if n < smallRange {
		kind = termSmall
	}
	h.add(kind, uint32(n), uint32(n>>32))
}

func (h *termHash) float(x float64) {
	var bits uint64
	if x != 0 { // negative zero has the hash of zero
		bits = math.Float64bits(x)
	}
	h.add(termFloat, uint32(bits>>32), uint32(bits))
}

// bytes adds a binary, in blocks of three 32-bit words.
func (h *termHash) bytes(data []byte) {
	*h += termHash(salt(termBinary))
	if len(data) == 0 {
		return
	}
	word := binary.LittleEndian.Uint32
	size := uint32(len(data))
	a := uint32(goldenRatio)
	b := uint32(goldenRatio)
	c := uint32(*h)
	var last [12]byte
	for ; len(data) >= len(last); data = data[len(last):] {
		a, b, c = jenkinsMix(a+word(data), b+word(data[4:]), c+word(data[8:]))
	}
	copy(last[:], data)
	_, _, c = jenkinsMix(a+word(last[:]), b+word(last[4:]), c+size+word(last[8:])<<8)
	*h = termHash(c)
}

func (h *termHash) add(kind, x, y uint32) {
	_, _, c := jenkinsMix(salt(kind)+x, salt(kind)+y, uint32(*h))
	*h = termHash(c)
}

func salt(kind uint32) uint32 { return kind * goldenRatio }

func jenkinsMix(a, b, c uint32) (uint32, uint32, uint32) {
	for _, shift := range [...][3]uint{{13, 8, 13}, {12, 16, 5}, {3, 10, 15}} {
		a = (a - b - c) ^ c>>shift[0]
		b = (b - c - a) ^ a<<shift[1]
		c = (c - a - b) ^ b>>shift[2]
	}
	return a, b, c
}
