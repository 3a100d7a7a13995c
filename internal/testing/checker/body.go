package checker

import (
	"encoding/binary"
	"hash/crc64"
	"math/rand/v2"
)

// HeaderBytes is the size of the id, producer and sequence number that precede a body's padding.
const HeaderBytes = 16 + 8 + 8

var table = crc64.MakeTable(crc64.ECMA)

// Body builds a message body of size bytes, at least HeaderBytes. The arguments determine every
// byte.
func Body(id ID, producer int, seq uint64, size int) []byte {
	body := make([]byte, max(size, HeaderBytes))
	copy(body, id[:])
	binary.BigEndian.PutUint64(body[16:], uint64(producer))
	binary.BigEndian.PutUint64(body[24:], seq)
	fill := rand.NewPCG(binary.BigEndian.Uint64(id[:]), seq)
	rest := body[HeaderBytes:]
	for len(rest) > 0 {
		var word [8]byte
		binary.LittleEndian.PutUint64(word[:], fill.Uint64())
		rest = rest[copy(rest, word[:]):]
	}
	return body
}

// BodyID returns the id in a body, or false if the body is too short to hold one.
func BodyID(body []byte) (ID, bool) {
	if len(body) < HeaderBytes {
		return ID{}, false
	}
	return ID(body[:16]), true
}

// Sum is the checksum by which bodies are compared.
func Sum(body []byte) uint64 { return crc64.Checksum(body, table) }
