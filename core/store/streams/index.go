package streams

import (
	"slices"
	"sort"

	"github.com/understudy-mq/understudy/core/message"
)

// index divides the start of a file into spans of blocks, so that a reader can find an offset or a time, and skip what its
// filter does not want. It is only in memory. The writer extends an index that covers its whole file. Otherwise, as after a
// restart, readers extend it from the blocks' headers, and a filter adds the keys of each span that it reads.
type index struct {
	marks  []mark
	marked int64 // the position at which the last span ends
	newest int64 // the highest timestamp of the spans
}

// mark describes a span, which ends where the next begins.
type mark struct {
	offset uint64 // of its first message
	at     int64
	stamp  int64 // the highest timestamp up to and including its first block

	// A filter skips a span by these two alone. They must come from blocks with a valid checksum, or damage could hide messages.
	keys *keySet // of its messages, or nil if unknown; spans share equal sets, so a set never changes
	next uint64  // the offset after its last message, if keys is set
}

// markBytes is the size at which a span is complete.
const markBytes = 256 << 10

// clone returns a copy of f with an index of its own.
func (f *file) clone() *file {
	c := *f
	c.marks = slices.Clone(f.marks)
	return &c
}

// addHead extends the index over the block at its end, whose messages are unknown.
func (x *index) addHead(h *head) {
	x.newest = max(x.newest, h.stamp)
	if x.isComplete() {
		x.marks = append(x.marks, mark{offset: h.first, at: x.marked, stamp: x.newest})
	}
	x.marks[len(x.marks)-1].keys = nil
	x.marked += headBytes + int64(h.length)
}

// addBlocks extends the index over blocks that have just been written at its end.
func (x *index) addBlocks(b []byte) {
	for len(b) >= headBytes {
		h, _ := readHead(b)
		earlier := &noKeys
		if !x.isComplete() {
			earlier = x.marks[len(x.marks)-1].keys
		}
		x.addHead(&h)
		if earlier != nil {
			keys := *earlier
			keys.addMessages(b[headBytes:][:h.length])
			x.setKeys(len(x.marks)-1, keys, earlier, h.first+uint64(h.count))
		}
		b = b[headBytes+int(h.length):]
	}
}

// isComplete reports whether the next block begins a new span.
func (x *index) isComplete() bool {
	return len(x.marks) == 0 || x.marked-x.marks[len(x.marks)-1].at >= markBytes
}

// setKeys records the keys and the end of span i. It shares the set of the previous span or the set like, if one is equal.
func (x *index) setKeys(i int, keys keySet, like *keySet, next uint64) {
	m := &x.marks[i]
	m.next = next
	switch previous := x.marks[max(i-1, 0)].keys; {
	case previous != nil && *previous == keys:
		m.keys = previous
	case *like == keys:
		m.keys = like
	default:
		m.keys = new(keys)
	}
}

// cut ends the index at a position.
func (x *index) cut(at int64) {
	x.marks = slices.DeleteFunc(x.marks, func(m mark) bool { return m.at >= at })
	if x.marked > at && len(x.marks) > 0 {
		x.marks[len(x.marks)-1].keys = nil // a filter would otherwise skip beyond the cut
	}
	x.marked = min(x.marked, at)
}

// last returns the number of the last span for which early holds, or -1. It must hold for all spans before such a one.
func (x *index) last(early func(*mark) bool) int {
	return sort.Search(len(x.marks), func(i int) bool { return !early(&x.marks[i]) }) - 1
}

// endOf returns the position at which span i ends.
func (x *index) endOf(i int) int64 {
	if i+1 < len(x.marks) {
		return x.marks[i+1].at
	}
	return x.marked
}

// keySet is a Bloom filter. With 100 keys, it seems to have about one in 60 of the others too.
type keySet [16]uint64

var noKeys keySet

// bitsOf returns the three bits that stand for a key in a keySet.
func bitsOf(key message.FilterKey) [3]uint64 {
	const mask = uint64(len(keySet{}))*64 - 1
	mixed := (uint64(key) + 1) * 0x9e3779b97f4a7c15
	return [3]uint64{mixed >> 54 & mask, mixed >> 44 & mask, mixed >> 34 & mask}
}

// mayHave reports false only if the set lacks the key.
func (s *keySet) mayHave(key message.FilterKey) bool {
	for _, bit := range bitsOf(key) {
		if s[bit/64]&(1<<(bit%64)) == 0 {
			return false
		}
	}
	return true
}

// addMessages adds the keys of a block's messages. A malformed one has every key, so that no filter hides it.
func (s *keySet) addMessages(payload []byte) {
	var parsed message.Record
	for len(payload) > 0 {
		record, rest, ok := take(payload)
		if !ok || message.ParseRecord(record, &parsed) != nil {
			for i := range s {
				s[i] = ^uint64(0)
			}
			return
		}
		for _, bit := range bitsOf(parsed.FilterKey()) {
			s[bit/64] |= 1 << (bit % 64)
		}
		payload = rest
	}
}

// keysOf returns the keys of consecutive blocks, and the offset after them. ok is false unless all are intact.
func keysOf(blocks []byte) (keys keySet, next uint64, ok bool) {
	b, err := span(blocks)
	for err == nil && len(blocks) > 0 {
		h, _ := readHead(blocks)
		keys.addMessages(blocks[headBytes:][:h.length])
		blocks = blocks[headBytes+int(h.length):]
	}
	return keys, b.next, err == nil
}
