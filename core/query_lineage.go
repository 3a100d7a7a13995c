package core

import (
	"cmp"
	"strconv"

	"github.com/understudy-mq/understudy/core/internal/lineage"
)

// Lineage names the messages of a vhost or a stream across restores and promotions.
type Lineage = lineage.Lineage

// CompareOrigins reports whether two results of Lineage.Origin belong to one stream, and may be from one generation.
func CompareOrigins(a, b string) (sameStream, sameHistory bool) { return lineage.CompareOrigins(a, b) }

// Lineage returns the Lineage of a stream (Kept.Stream), or of the vhost's queues if stream is 0.
// It returns false if there is no such vhost or stream. The result is valid until the next
// promotion.
func (m *View) Lineage(vhost string, stream uint64) (Lineage, bool) {
	v := m.vhost[vhost]
	if v == nil {
		return Lineage{}, false
	}
	l := Lineage{Name: v.ID + "/0", Next: v.Messages + 1}
	l.Present, l.Previous = m.link.Generation, m.link.SourceGeneration
	if v.pulls != nil {
		l.NextPulled = v.pulls.Pulled + 1
	}
	if stream == 0 {
		return l, true
	}
	q := v.queue[uint32(stream)]
	if q == nil || q.stream == nil {
		return Lineage{}, false
	}
	l.Name = v.ID + "/" + strconv.FormatUint(uint64(cmp.Or(q.stream.Home, v.Vhost))<<32|uint64(q.ID), 36)
	l.Next = q.stream.Next
	l.Continued = q.stream.Continued
	return l, true
}
