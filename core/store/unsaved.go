package store

import "time"

const (
	// messagesSlice is the number of changed messages whose rows are collected at once.
	messagesSlice = 4 << 10
	// referenceBytes is the approximate size of a reference in a row.
	referenceBytes = 16
	// writerWait is how long an entry waits for a checkpoint that has fallen behind. It is limited, because
	// entries must still be applied while the disk is full.
	writerWait = 50 * time.Millisecond
)

// limitUnsaved limits the memory of the changes since the last checkpoint, before each entry. The size of the
// log is no measure of that: a fanout or an expiry makes many changes from few bytes. A Round comes too late,
// because a replica that catches up applies thousands of entries in one.
func (g *Group) limitUnsaved() {
	g.takeReferences()
	p := &g.prepared
	if g.m.ChangedMessages() >= messagesSlice {
		g.prepareSlice(min(g.m.Changed(), 4*g.m.ChangedMessages()))
	}
	limit := max(g.db.o.MemTableBytes, batchBytes)
	if p.bytes+referenceBytes*(g.m.ReferencesAdded()-p.added) < limit {
		return
	}
	if p.bytes >= limit && g.job != nil {
		select {
		case <-g.job.finished:
		case <-time.After(writerWait):
		}
	}
	p.due = true
	g.Round()
}
