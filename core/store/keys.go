package store

import (
	"encoding/binary"

	"github.com/understudy-mq/understudy/core/message"
)

// A key is the group (8 bytes, big endian), a family and the rest:
//
//	m <name>              metadata of the group (meta.go)
//	d <generation> s <key>   a row of the machine
//	d <generation> c <loc>   a content that was moved out of the log
//	d <generation> w <stream> <offset>   a message that this node has yet to write to a stream (owed.go)
//	s <stream> <offset>      a file with messages of a stream, on this node's disk
//
// All of a group's data carries a generation. A snapshot is staged under the next one, and
// installing it is a change of the current generation in one row: atomic and repeatable at any
// size.
const (
	familyMeta  = 'm'
	familyData  = 'd'
	familyFiles = 's'
	kindRow     = 's'
	kindContent = 'c'
	kindOwed    = 'w'

	rowPrefixBytes = 8 + 1 + 8 + 1
)

func metaKey(group uint64, name string) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, 9+len(name)), group)
	return append(append(k, familyMeta), name...)
}

// dataKey returns the key prefix of one version of a group's data. Each received snapshot starts a
// new version, called a generation.
func dataKey(group, generation uint64) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, rowPrefixBytes+8), group)
	return binary.BigEndian.AppendUint64(append(k, familyData), generation)
}

// dataEnd returns the exclusive upper bound of a group's data keys, including those of received
// snapshots.
func dataEnd(group uint64) []byte {
	k := binary.BigEndian.AppendUint64(make([]byte, 0, 9), group)
	return append(k, familyData+1)
}

func rowPrefix(group, generation uint64) []byte { return append(dataKey(group, generation), kindRow) }

func rowEnd(group, generation uint64) []byte { return append(dataKey(group, generation), kindRow+1) }

func contentKey(group, generation uint64, loc message.Loc) []byte {
	return binary.BigEndian.AppendUint64(append(dataKey(group, generation), kindContent), uint64(loc))
}

// withLoc changes a content's key into that of another content of the same generation.
func withLoc(key []byte, loc message.Loc) []byte {
	binary.BigEndian.PutUint64(key[rowPrefixBytes:], uint64(loc))
	return key
}

func contentKeys(group, generation uint64, r locRange) keyRange {
	return keyRange{contentKey(group, generation, r.from), contentKey(group, generation, r.to)}
}

// contentEnd returns the exclusive upper bound of the keys of evacuated contents, in one version of
// a group's data.
func contentEnd(group, generation uint64) []byte {
	return append(dataKey(group, generation), kindContent+1)
}

// contentLoc returns the log location that a content's key encodes.
func contentLoc(key []byte) message.Loc {
	return message.Loc(binary.BigEndian.Uint64(key[rowPrefixBytes:]))
}

// filesPrefix returns the key prefix of the rows about a group's stream files.
func filesPrefix(group uint64) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 9+16), group), familyFiles)
}

func filesEnd(group uint64) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 9), group), familyFiles+1)
}
