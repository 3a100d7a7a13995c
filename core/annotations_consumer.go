package core

import (
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// Remarks are annotations that a consumer adds to a message when it settles a delivery. They are
// visible in the consumer's queue, and in any queue that the message moves to from there.

// remarksMax limits the encoded size of a message's consumer annotations, in bytes. An addition
// that would exceed it is ignored.
const remarksMax = 16 << 10

type remarksRow struct {
	sideRow
	Said     []said     // one per queue
	Releases []releases // by queue
}

type said struct {
	Queue   uint32 // 0 for every queue
	Remarks []byte // an encoded table; immutable, because deliveries may be reading it
}

type remarks struct {
	meta
	remarksRow
	at int // in vhost.remarks
}

func (t *remarks) side() (*sideRow, *int) { return &t.sideRow, &t.at }

func (t *remarks) key(dst []byte) []byte {
	return codec.Key(dst, tableRemarks, uint64(t.Vhost), t.Number)
}

func (t *remarksRow) code(c *codec.Coder) {
	t.codeSide(c)
	n := uint64(len(t.Said))
	c.Count(&n)
	if !c.Encoding {
		t.Said = make([]said, n)
	}
	for i := range t.Said {
		c.U32(&t.Said[i].Queue)
		c.Bytes(&t.Said[i].Remarks)
	}
	t.codeReleases(c)
}

// in returns the message's consumer annotations in a queue, or nil.
func (t *remarks) in(queue uint32) (b []byte) {
	if t == nil {
		return nil
	}
	for _, x := range t.Said {
		if x.Queue == queue || (x.Queue == 0 && b == nil) {
			b = x.Remarks
		}
	}
	return b
}

// size returns the approximate size of the row in bytes; t may be nil.
func (t *remarks) size() (n int) {
	for i := 0; t != nil && i < len(t.Said); i++ {
		n += 8 + len(t.Said[i].Remarks)
	}
	return n
}

// say replaces the message's consumer annotations in a queue.
func (t *remarksRow) say(queue uint32, b []byte) {
	for i := range t.Said {
		if t.Said[i].Queue == queue {
			t.Said[i].Remarks = b
			return
		}
	}
	t.Said = append(t.Said, said{queue, b})
}

// remarkTable is the optional per-message table that stores consumers' annotations.
type remarkTable struct{}

// lay implements sideTable. A message derived from another inherits the consumer annotations that
// the original had in its queue.
func (remarkTable) lay(m *Machine, v *vhost, number uint64, refs uint32, x sideData) bool {
	row := remarksRow{sideRow: sideRow{v.Vhost, number, refs}}
	if b := v.remarks.of[x.of].in(x.queue); b != nil {
		row.say(0, b)
	} else if !x.remarked {
		return false
	}
	m.touch(v.remarks.add(&remarks{remarksRow: row}))
	return true
}

func (remarkTable) find(v *vhost, number uint64) sideObject { return v.remarks.find(number) }

// drop implements sideTable.
func (remarkTable) drop(m *Machine, v *vhost, number uint64) { v.remarks.drop(m, number) }

func (remarkTable) each(v *vhost, visit func(object)) { visitAll(v.remarks.list, visit) }

func (remarkTable) load(m *Machine, t codec.Table, c *codec.Coder) bool {
	if t != tableRemarks {
		return false
	}
	x := &remarks{meta: meta{stored: true}}
	x.code(c)
	if v := m.vhostOf(c, x.Vhost); v != nil {
		v.remarks.add(x)
	}
	return true
}

// remark merges a consumer's annotations b into those of a delivery's message.
func (m *Machine) remark(h *channel, tag uint64, b []byte) {
	v, r := h.session.vhost, *h.flight.Get(tag)
	all := message.AppendTable(nil, message.TableOf(v.remarks.of[r.Number].in(r.Queue)).Joined(message.TableOf(b)))
	m.steps += stepsObject + stepsByte*(len(all)+len(b))
	if len(all) > remarksMax || (m.has(feature.WorkBudget) && v.remarks.of[r.Number].size()+len(all) > m.budget.sideRow) {
		v.noteQueueLimit(&m.work.Limits.Annotations, "queue", r.Queue)
		return
	}
	m.layMore(v, &r.Ref, sideData{remarked: true})
	t := v.remarks.of[r.Number]
	t.say(r.Queue, all)
	m.touch(t)
	h.mark(&m.context, tag, flagSideData, 0)
}
