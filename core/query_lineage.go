package core

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// unknownHistory starts the result of Lineage.Origin for a message that is older than every
// promotion that the group remembers.
const unknownHistory = "?"

// Lineage names the messages of a vhost or a stream across restores and promotions. Numbers alone
// do not: two restores of one backup assign the same ones. Every promotion moves the counters on by
// gapWide, so a number's distance from the counter tells which generation assigned it.
type Lineage struct {
	name              string
	next              uint64
	nextPulled        uint64 // the next number for a pulled message; 0 unless the vhost is fragmented
	present, previous entry.Generation
	continued         string // streamRow.Continued
}

// Lineage returns the Lineage of a stream (Kept.Stream), or of the vhost's queues if stream is 0.
// It returns false if there is no such vhost or stream. The result is valid until the next
// promotion.
func (m *View) Lineage(vhost string, stream uint64) (Lineage, bool) {
	v := m.vhost[vhost]
	if v == nil {
		return Lineage{}, false
	}
	l := Lineage{v.ID + "/" + strconv.FormatUint(stream, 36), v.Messages + 1, 0, m.link.Generation, m.link.SourceGeneration, ""}
	if v.pulls != nil {
		l.nextPulled = v.pulls.Pulled + 1
	}
	if stream == 0 {
		return l, true
	}
	q := v.queue[uint32(stream)]
	if q == nil || q.stream == nil {
		return Lineage{}, false
	}
	l.next = q.stream.Next
	l.continued = q.stream.Continued
	return l, true
}

// Origin returns a name for the message with a number or an offset that is unique across all
// restores and promotions. The name stays the same at a promotion, unless the message was stored in
// a promoted cluster and has outlived a promotion already.
func (l Lineage) Origin(number uint64) string {
	history, next := "", l.next
	if l.nextPulled != 0 && number < ready.High {
		next = l.nextPulled
	}
	switch age := (next-min(number, next))/gapWide + l.continuedAfter(number); age {
	case l.present.Number: // the message predates all promotions
	case 0:
		history = l.present.Cluster
	case 1:
		history = l.previous.Cluster
	default:
		history = unknownHistory + l.present.Cluster
	}
	return l.name + " " + history + " " + strconv.FormatUint(number, 10)
}

// continuedBytes is the longest streamRow.Continued. The messages from before its promotions have an unknown history.
const continuedBytes = 16 * 8

// continuedAfter counts the promotions without a jump that a stream's message has outlived.
func (l Lineage) continuedAfter(offset uint64) (count uint64) {
	for rest := l.continued; len(rest) >= 8; rest = rest[8:] {
		if offset < binary.BigEndian.Uint64([]byte(rest[:8])) {
			count++
		}
	}
	return count
}

// CompareOrigins reports whether two message names from Lineage.Origin belong to the same stream,
// and whether the messages may have been stored in the same generation.
func CompareOrigins(a, b string) (sameStream, sameHistory bool) {
	streamA, a, _ := strings.Cut(a, " ")
	streamB, b, _ := strings.Cut(b, " ")
	a, _, _ = strings.Cut(a, " ")
	b, _, _ = strings.Cut(b, " ")
	return streamA == streamB, a == b || strings.HasPrefix(a, unknownHistory) || strings.HasPrefix(b, unknownHistory)
}
