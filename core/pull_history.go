package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/message"
)

// history is everything that a queue knows of a message besides its content. It travels with a
// pulled message, so its encoding is part of the log's format.
type history struct {
	Redelivered bool
	Failures    uint16
	Releases    uint32
	Rank        uint8
	Expires     int64 // stamp, 0 for never
	Remarks     []byte
	Annotations *annotation.Data // may be nil
	Attempts    uint32           // delivery attempts, if the message is traced
	tracing

	Scheduled bool // only in a restore: the message waits if its record has a delivery time
}

func (h *history) code(c *codec.Coder) {
	annotated := h.Annotations != nil
	traced := h.Trace != ""
	c.Bools(&h.Redelivered, &annotated, &traced, &h.Scheduled)
	c.U16(&h.Failures)
	c.U32(&h.Releases)
	c.U8(&h.Rank)
	c.I64(&h.Expires)
	c.Bytes(&h.Remarks)
	if annotated {
		if !c.Encoding {
			h.Annotations = &annotation.Data{}
		}
		h.Annotations.Code(c)
	}
	if traced {
		c.U32(&h.Attempts)
		h.tracing.code(c)
	}
}

// readHistory decodes a history, and reports whether it is well formed.
func readHistory(b []byte) (h history, ok bool) {
	c := codec.Coder{Buf: b}
	h.code(&c)
	a := h.Annotations
	validDeaths := a == nil || !a.Moved || (len(a.Deaths) > 0 && int(a.FirstReason) < len(annotation.ReasonNames))
	return h, c.Err == nil && len(c.Buf) == 0 && validDeaths
}

// appendHistory encodes the history of a message of the queue.
func (q *queue) appendHistory(dst []byte, r *ready.Ref) []byte {
	h := q.historyOf(r)
	return h.append(dst)
}

func (q *queue) historyOf(r *ready.Ref) history {
	v := q.vhost
	h := history{
		Redelivered: v.redelivered(r) || q.predatesLoss(r),
		Failures:    uint16(r.Flags >> countShift),
		Rank:        uint8(q.rankOf(r)),
		Expires:     q.expiresAt(r),
	}
	if t := v.annotationsOf(r.Number); t != nil && r.Flags&flagSideData != 0 {
		h.Annotations = t.Data
	}
	if t := v.remarks.of[r.Number]; t != nil && r.Flags&flagSideData != 0 {
		h.Remarks = t.in(q.ID)
		if at, ok := t.searchReleases(q.ID); ok {
			h.Releases = t.Releases[at].Count
		}
	}
	if t := v.tracedBy(r.Number); t != nil {
		h.Attempts = t.attempt(q.ID)
		h.tracing = tracing{t.Trace, t.Origin}
	}
	return h
}

func (h *history) append(dst []byte) []byte {
	c := codec.Coder{Buf: dst, Encoding: true}
	h.code(&c)
	return c.Buf
}

// historyBytes is about the size of a message's history.
func (v *vhost) historyBytes(number uint64) int {
	n := v.remarks.of[number].size()
	if t := v.annotationsOf(number); t != nil {
		n += t.Size()
	}
	return n
}

// restore gives r, a message that is about to enter a queue, its history and its parts.
func (m *Machine) restore(q *queue, r *ready.Ref, h *history, parts []message.Part) {
	v := q.vhost
	r.Flags = uint32(h.Failures)<<countShift | q.laneOf(rank{priority: h.Rank, lowest: h.Rank == 0})<<priorityShift
	if h.Redelivered {
		r.Flags |= flagRedelivered
	}
	with := sideData{parts: parts, annotations: h.Annotations}
	if h.Trace != "" {
		with.tracing = &h.tracing
	}
	m.putSideData(v, r, 1, with)
	if t := v.tracedBy(r.Number); t != nil && h.Attempts > 0 {
		t.Attempts = []attempts{{q.ID, h.Attempts}}
	}
	if len(h.Remarks) == 0 && h.Releases == 0 {
		return
	}
	m.layMore(v, r, sideData{remarked: true})
	t := v.remarks.of[r.Number]
	if len(h.Remarks) > 0 {
		t.say(q.ID, h.Remarks)
	}
	if h.Releases > 0 {
		t.Releases = []releases{{q.ID, h.Releases}}
	}
}
