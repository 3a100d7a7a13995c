package lineage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// Gap is how far the counters of messages jump at a promotion.
const Gap = 1 << 40

// unknownHistory starts the result of Lineage.Origin for a message that is older than every
// promotion that the group remembers.
const unknownHistory = "?"

// Lineage names the messages of a vhost or a stream across restores and promotions. Numbers alone
// do not: two restores of one backup assign the same ones. Every promotion moves the counters on by
// Gap, so a number's distance from the counter tells which generation assigned it.
type Lineage struct {
	Name              string
	Next              uint64
	NextPulled        uint64 // the next number for a pulled message; 0 unless the vhost is fragmented
	Present, Previous entry.Generation
	Continued         string // the next offset at each recent promotion that made no jump, 8 bytes each
}

// Origin returns a name for the message with a number or an offset that is unique across all
// restores and promotions. The name stays the same at a promotion, unless the message was stored in
// a promoted cluster and has outlived a promotion already.
func (l Lineage) Origin(number uint64) string {
	history, next := "", l.Next
	if l.NextPulled != 0 && number < ready.High {
		next = l.NextPulled
	}
	switch age := (next-min(number, next))/Gap + l.continuedAfter(number); age {
	case l.Present.Number: // the message predates all promotions
	case 0:
		history = l.Present.Cluster
	case 1:
		history = l.Previous.Cluster
	default:
		history = unknownHistory + l.Present.Cluster
	}
	return l.Name + " " + history + " " + strconv.FormatUint(number, 10)
}

// ContinuedBytes is the longest Lineage.Continued. The messages from before its promotions have an unknown history.
const ContinuedBytes = 16 * 8

// continuedAfter counts the promotions without a jump that a stream's message has outlived.
func (l Lineage) continuedAfter(offset uint64) (count uint64) {
	for rest := l.Continued; len(rest) >= 8; rest = rest[8:] {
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

// format is the encoding between nodes. The second part follows only if it is set, and 0.7.0 ignores it.
const format, restFormat = "%q %d %d %q %d %q", " %d %q"

// MarshalBinary implements encoding.BinaryMarshaler.
func (l Lineage) MarshalBinary() ([]byte, error) {
	b := fmt.Appendf(nil, format, l.Name, l.Next, l.Present.Number, l.Present.Cluster, l.Previous.Number, l.Previous.Cluster)
	if l.NextPulled != 0 || l.Continued != "" {
		b = fmt.Appendf(b, restFormat, l.NextPulled, l.Continued)
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (l *Lineage) UnmarshalBinary(b []byte) error {
	text := bytes.NewReader(b)
	_, err := fmt.Fscanf(text, format, &l.Name, &l.Next, &l.Present.Number, &l.Present.Cluster, &l.Previous.Number, &l.Previous.Cluster)
	if err == nil && text.Len() > 0 {
		_, err = fmt.Fscanf(text, restFormat, &l.NextPulled, &l.Continued)
	}
	return err
}
