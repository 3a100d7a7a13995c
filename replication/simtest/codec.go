package simtest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/understudy-mq/understudy/replication"
)

// The commands of the test state machine. Each is encoded as a kind byte and varints.
const (
	cmdNodeUp = iota + 1
	cmdNodeDown
	cmdLeaderUp
	cmdTick
	cmdValue  // records a value, which stays live until it is settled
	cmdSettle // settles the live content of all entries of at least a given size
	cmdBytes  // a large value, of which only the length is recorded
	cmdAttach
	cmdPromote
)

var errMalformed = errors.New("malformed test entry")

// Codec returns the entry encoding of the test state machine.
func Codec() replication.Codec {
	return replication.Codec{
		AppendHeader: func(dst []byte, stamp int64) []byte { return binary.BigEndian.AppendUint64(dst, uint64(stamp)) },
		AppendBatch: func(dst []byte, node, incarnation, seq uint64, commands []byte) []byte {
			return append(appendBatchHead(dst, node, incarnation, seq, len(commands)), commands...)
		},
		AppendBatchHead: appendBatchHead,
		NodeUp:          func(_, node, nonce uint64) []byte { return appendVarints([]byte{cmdNodeUp}, node, nonce) },
		NodeDown:        func(node, incarnation uint64) []byte { return appendVarints([]byte{cmdNodeDown}, node, incarnation) },
		LeaderUp:        func(node, term uint64) []byte { return appendVarints([]byte{cmdLeaderUp}, node, term) },
		Tick:            func() []byte { return []byte{cmdTick} },
		Hash:            hashEntry,
	}
}

func appendBatchHead(dst []byte, node, incarnation, seq uint64, bytes int) []byte {
	return appendVarints(dst, node, incarnation, seq, uint64(bytes))
}

// hashEntry returns an entry's contribution to the log's rolling hash.
func hashEntry(index, term uint64, data []byte) uint64 {
	const prime = 0x9e3779b97f4a7c15
	sum := uint64(crc32.Checksum(data, castagnoli))
	return ((index*prime^term)*prime ^ sum) * prime
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Replay wraps the primary's entry at position for a standby, which applies it only if it is the
// next in sequence.
func Replay(position uint64, inner []byte) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{replayMark}, position), inner...)
}

// replayMark is the first byte of a replayed entry. No timestamp begins with it.
const replayMark = 0xff

// Attach encodes the command that makes the state machine a standby, which replays its primary's
// entries after position.
func Attach(position uint64) []byte { return appendVarints([]byte{cmdAttach}, position) }

// Promote encodes the command that makes a standby an ordinary machine.
func Promote() []byte { return []byte{cmdPromote} }

// Value encodes a command that makes the test state machine record a value.
func Value(v uint64) []byte { return appendVarints([]byte{cmdValue}, v) }

// Settle encodes the command after which the test state machine needs no earlier entry's data from
// the log.
func Settle() []byte { return SettleFrom(0) }

// SettleFrom encodes a command that releases every log entry of which the test state machine still
// needs at least the given number of bytes. A Value counts as 8 bytes.
func SettleFrom(bytes uint64) []byte { return binary.AppendUvarint([]byte{cmdSettle}, bytes) }

// Bytes encodes a command of size bytes.
func Bytes(size int) []byte {
	b := binary.AppendUvarint([]byte{cmdBytes}, uint64(size))
	return append(b, make([]byte, size)...)
}

func appendVarints(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// decoder parses an entry of the test state machine.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.err = errMalformed
		d.b = nil
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.err = errMalformed
		d.b = nil
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) kind() byte {
	k := d.take(1)
	if len(k) == 0 {
		return 0
	}
	if k[0] < cmdNodeUp || k[0] > cmdPromote {
		d.err = fmt.Errorf("test command of unknown kind %d", k[0])
		d.b = nil
	}
	return k[0]
}
