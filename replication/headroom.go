package replication

import "bytes"

// A large batch becomes a log entry in place. It is copied once, into a buffer with free space at
// the front (headroom) for the headers that the leader adds.

const (
	headroom = 2 * batchHeadBytes
	// inPlaceBytes is the batch size from which a separate entry is cheaper than a copy into a shared
	// one.
	inPlaceBytes = entryBytes * 7 / 8
)

// withHeadroom concatenates pieces in a new buffer, after the headroom. It returns the whole
// buffer, and the part that holds the pieces.
func withHeadroom(pieces ...[]byte) (roomy, commands []byte) {
	roomy = bytes.Join(append([][]byte{make([]byte, headroom)}, pieces...), nil) // unlike make, Join does not zero the memory
	return roomy, roomy[headroom:]
}

// inPlace reports whether a batch should become an entry without being copied.
func (c *Codec) inPlace(a *arrival) bool {
	return c.AppendBatchHead != nil && a.roomy != nil && len(a.commands) >= inPlaceBytes
}

// entryOf turns a batch into an entry by writing the headers into its headroom.
func (c *Codec) entryOf(a *arrival, header []byte) []byte {
	heads := c.AppendBatchHead(header, a.node, a.incarnation, a.seq, len(a.commands))
	data := a.roomy[headroom-len(heads):]
	copy(data, heads)
	return data
}
