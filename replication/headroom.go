package replication

import "bytes"

// A long batch becomes an entry where it lies: it is copied once, behind room for the heads that
// the leader puts in front of it.

const (
	headroom = 2 * batchHeadBytes
	// inPlaceBytes is the length from which on an entry of its own costs a batch less than a copy.
	inPlaceBytes = entryBytes * 7 / 8
)

// withHeadroom copies pieces into new memory, and answers all of that and the part that they are.
func withHeadroom(pieces ...[]byte) (roomy, commands []byte) {
	roomy = bytes.Join(append([][]byte{make([]byte, headroom)}, pieces...), nil) // unlike make, it does not clear the memory first
	return roomy, roomy[headroom:]
}

// inPlace says whether a batch is to become an entry where it lies.
func (c *Codec) inPlace(a *arrival) bool {
	return c.AppendBatchHead != nil && a.roomy != nil && len(a.commands) >= inPlaceBytes
}

// entryOf makes that entry.
func (c *Codec) entryOf(a *arrival, stamp int64) []byte {
	heads := c.AppendBatchHead(c.AppendHeader(make([]byte, 0, headroom), stamp), a.node, a.incarnation, a.seq, len(a.commands))
	data := a.roomy[headroom-len(heads):]
	copy(data, heads)
	return data
}
