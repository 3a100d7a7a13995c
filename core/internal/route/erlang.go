package route

import (
	"encoding/binary"
	"math"

	"github.com/understudy-mq/understudy/core/message"
)

// RabbitMQ's hashing exchanges depend on two functions of Erlang whose results never change: the
// portable hash phash2, and the random number generator exs1024. This file computes the same results.
// interop/differential/testdata/hashing.txt has the choices of a real broker.

// termHash is the state of phash2 after some terms. Each method adds a term, or the head of one.
type termHash uint32

// goldenRatio starts Jenkins's hash lookup2. Its multiples tell the types of terms apart.
const goldenRatio = 0x9e3779b9

// The multiples of goldenRatio for each type of term.
const (
	saltSmall    = 1
	saltNil      = 2
	saltAtom     = 3
	saltTuple    = 9
	saltNegative = 10
	saltPositive = 11
	saltFloat    = 12
	saltBinary   = 13
)

// sum returns the result of phash2, which has 27 bits.
func (h termHash) sum() uint32 { return uint32(h) & (1<<27 - 1) }

// jenkins is the mixing function of lookup2.
func jenkins(a, b, c uint32) (uint32, uint32, uint32) {
	for _, shift := range [...][3]uint8{{13, 8, 13}, {12, 16, 5}, {3, 10, 15}} {
		a = (a - b - c) ^ (c >> shift[0])
		b = (b - c - a) ^ (a << shift[1])
		c = (c - a - b) ^ (b >> shift[2])
	}
	return a, b, c
}

func (h termHash) words(first, second, salt uint32) termHash {
	_, _, c := jenkins(first+salt*goldenRatio, second+salt*goldenRatio, uint32(h))
	return termHash(c)
}

func (h termHash) binary(b []byte) termHash {
	salt := uint32(saltBinary)
	x, y, z := uint32(goldenRatio), uint32(goldenRatio), uint32(h)+salt*goldenRatio
	if len(b) == 0 {
		return termHash(z)
	}
	le, length := binary.LittleEndian, uint32(len(b))
	for ; len(b) >= 12; b = b[12:] {
		x, y, z = jenkins(x+le.Uint32(b), y+le.Uint32(b[4:]), z+le.Uint32(b[8:]))
	}
	var rest [12]byte
	copy(rest[:], b)
	_, _, z = jenkins(x+le.Uint32(rest[:]), y+le.Uint32(rest[4:]), z+le.Uint32(rest[8:])<<8+length)
	return termHash(z)
}

func (h termHash) atom(name string) termHash {
	var sum uint32 // Weinberger's hash, by which Erlang indexes its atoms
	for i := range len(name) {
		sum = sum<<4 + uint32(name[i])
		high := sum & 0xf0000000
		sum ^= high ^ high>>24
	}
	if h == 0 {
		return termHash(sum)
	}
	return h.words(sum, 0, saltAtom)
}

// endOfList adds the empty list, which also follows the elements of every other list.
func (h termHash) endOfList() termHash {
	if h == 0 {
		return 3468870702
	}
	return h.words(2, 0, saltNil)
}

func (h termHash) tuple(size uint32) termHash { return h.words(size, 0, saltTuple) }

// wordMagnitude bounds the magnitude of the integers that phash2 hashes as one word.
const wordMagnitude = 1 << 27

func (h termHash) unsigned(n uint64) termHash {
	if n < wordMagnitude {
		return h.words(uint32(n), 0, saltSmall)
	}
	return h.words(uint32(n), uint32(n>>32), saltPositive)
}

func (h termHash) integer(n int64) termHash {
	magnitude := -uint64(n)
	switch {
	case n >= 0:
		return h.unsigned(uint64(n))
	case magnitude <= wordMagnitude:
		return h.words(uint32(magnitude), 0, saltSmall).words(uint32(n), 0, saltSmall)
	}
	return h.words(uint32(magnitude), uint32(magnitude>>32), saltNegative)
}

func (h termHash) float(f float64) termHash {
	if f == 0 { // both zeros have one hash
		return h.words(0, 0, saltFloat)
	}
	bits := math.Float64bits(f)
	return h.words(uint32(bits>>32), uint32(bits), saltFloat)
}

// value adds the term into which RabbitMQ decodes a value of a table.
func (h termHash) value(value any) termHash {
	switch x := value.(type) {
	case string:
		return h.binary([]byte(x))
	case []byte:
		return h.binary(x)
	case bool:
		if x {
			return h.atom("true")
		}
		return h.atom("false")
	case float32:
		return h.float(float64(x))
	case float64:
		return h.float(x)
	case message.Timestamp:
		return h.unsigned(uint64(x))
	case message.Decimal:
		return h.tuple(2).unsigned(uint64(x.Scale)).unsigned(uint64(uint32(x.Value)))
	case []any:
		for _, item := range x {
			h = h.item(item)
		}
		return h.endOfList()
	case message.Table:
		for _, f := range x {
			h = h.field(f)
		}
		return h.endOfList()
	}
	if n, ok := message.Integer(value); ok {
		return h.integer(n)
	}
	return h.atom("undefined")
}

// item adds an element of an array, which RabbitMQ holds as a pair of its type and its value.
func (h termHash) item(value any) termHash {
	return h.tuple(2).atom(message.TypeName(value)).value(value)
}

// field adds a field of a table, which RabbitMQ holds as a triple of its key, type and value.
func (h termHash) field(f message.Field) termHash {
	return h.tuple(3).binary([]byte(f.Key)).atom(message.TypeName(f.Value)).value(f.Value)
}

// generator is xorshift1024*, seeded as by Erlang's rand:seed_s(exs1024, {Seed, Seed, Seed}).
type generator struct {
	state [16]uint64
	at    int
}

func (g *generator) seed(seed uint64) {
	const mask = 1<<21 - 1
	part := func(factor uint64) uint64 { return ((seed&mask + 1) * factor) & mask }
	x := part(2097131)<<43 | part(2097133)<<22 | part(2097143)<<1 | 1
	for i := len(g.state) - 1; i >= 0; i-- { // xorshift64* fills the state
		x ^= x >> 12
		x ^= x << 25
		x ^= x >> 27
		g.state[i] = x * 2685821657736338717
	}
}

// next returns a number from 0 to 1.
func (g *generator) next() float64 {
	a := g.state[g.at]
	g.at = (g.at + 1) % len(g.state)
	b := g.state[g.at]
	b ^= b << 31
	g.state[g.at] = a ^ a>>30 ^ b ^ b>>11
	return float64(g.state[g.at]*1181783497276652981) / (1 << 64)
}

// jump returns the bucket, below buckets, that the jump consistent hash of Lamping and Veach chooses
// for a seed. Each operation on floats is rounded by itself, so all machines get the same result.
func jump(seed uint64, buckets int) int {
	var g generator
	g.seed(seed)
	for bucket := 0; ; {
		next := float64(bucket+1) / g.next()
		if next >= float64(buckets) {
			return bucket
		}
		bucket = int(next)
	}
}
