package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// A queue with message groups keeps its ready messages in lane 0, like any other. Each message's note
// has the digest of its key, and a grouping.Index, which is derived from the notes, chooses the next
// delivery. This file reports to the index every message that enters or leaves the lane, a delivery
// or a delayed retry.

// stepsGroup is the cost of one change of a message group, in steps of the work budget.
const stepsGroup = 16

// groupsRow is the part of a queue's row that only a queue with message groups uses.
type groupsRow struct {
	// GroupTurns is the last turn that a group has got. It starts at 1, and so marks the queue. The
	// arguments cannot, because older versions have stored and ignored them.
	GroupTurns uint64
	// GroupsAtLoss is the vhost's last message number at the latest possible loss of entries. Those may
	// have delivered any message up to it, because groups leave a queue in no fixed order.
	GroupsAtLoss uint64
}

func (x *groupsRow) code(c *codec.Coder) {
	c.U64(&x.GroupTurns)
	c.U64(&x.GroupsAtLoss)
}

// grouped reports whether the queue has message groups.
func (x *groupsRow) grouped() bool { return x.GroupTurns != 0 }

func (q *queue) groupOf(number uint64) uint64 {
	note, _ := q.notes.Get(number)
	return note.Group
}

// holderOf returns the holder of a group that has a delivery on a channel. consumer is 0 for a get.
func holderOf(h *channel, consumer uint32) grouping.Holder {
	if consumer == 0 {
		return grouping.Holder{Session: h.Session, Channel: h.Number}
	}
	return grouping.Holder{Session: h.Session, Consumer: consumer}
}

// storeTurn concludes a change of a group, and stores the group's new turn, if any.
func (q *queue) storeTurn(cx *context, x grouping.Turn) {
	cx.steps += stepsGroup
	if x.Former != 0 {
		q.noteTurn(cx, x.Former, 0)
	}
	if x.Message != 0 {
		q.noteTurn(cx, x.Message, x.Turn)
	}
}

func (q *queue) noteTurn(cx *context, number, turn uint64) {
	note := q.notes.SetTurn(number, turn)
	cx.fingerprint -= noteHash(q, &note)
	note.Turn = turn
	cx.fingerprint += noteHash(q, &note)
	cx.touchInline(q, &q.meta)
}

// enterGroup records that a message is ready. A requeued one waits until its consumer has given back the
// group's later messages, because new deliveries would overtake those.
func (q *queue) enterGroup(cx *context, r *ready.Ref) {
	q.storeTurn(cx, q.groups.Add(q.groupOf(r.Number), r.Number))
	if r.Flags&flagRedelivered != 0 {
		q.drainGroup(cx, r.Number)
	}
}

// leaveGroup records that a message is no longer ready, and flags it if a lost entry may have
// delivered it.
func (q *queue) leaveGroup(cx *context, r *ready.Ref) {
	q.storeTurn(cx, q.groups.Remove(q.groupOf(r.Number), r.Number))
	if q.predatesLoss(r) {
		r.Flags |= flagRedelivered
	}
}

// predatesLoss reports whether a lost entry may have delivered a ready message of a group.
func (q *queue) predatesLoss(r *ready.Ref) bool {
	return r.Number <= q.GroupsAtLoss
}

// holdGroup records an unsettled delivery that was imported with its vhost, or has a new consumer.
func (q *queue) holdGroup(cx *context, h *channel, r *ledger.Record) {
	q.storeTurn(cx, q.groups.Deliver(q.groupOf(r.Number), holderOf(h, r.Consumer), cx.header.Stamp))
	if q.followsRequeue(&r.Ref) {
		q.drainGroup(cx, r.Number)
	}
}

// releaseGroup records the end of a delivery that awaited its settlement.
func (q *queue) releaseGroup(cx *context, r *ready.Ref) {
	q.storeTurn(cx, q.groups.Settle(q.groupOf(r.Number), cx.header.Stamp))
	q.wait(cx)
}

// groupedQueue returns the queue with message groups in which a message waits for a retry, or nil. A
// dead letter or a scheduled message holds no group back.
func (x *delayed) groupedQueue() *queue {
	if q := x.vhost.queue[x.Queue]; q != nil && q.grouped() && x.Died == 0 && !x.Scheduled {
		return q
	}
	return nil
}

// delayGroup holds back the group of a message that begins to wait for a retry.
func (x *delayed) delayGroup(cx *context) {
	if q := x.groupedQueue(); q != nil {
		cx.steps += stepsGroup
		q.groups.Delay(q.groupOf(x.Number), cx.header.Stamp)
	}
}

// resumeGroup lets the group of a message continue when the message no longer waits for a retry.
func (x *delayed) resumeGroup(cx *context) {
	if q := x.groupedQueue(); q != nil {
		q.storeTurn(cx, q.groups.EndDelay(q.groupOf(x.Number), cx.header.Stamp))
		q.wait(cx)
	}
}

// dissolveGroups makes an ordinary queue of one whose notes are about to be deleted in slices.
func (q *queue) dissolveGroups(cx *context) {
	if !q.grouped() {
		return
	}
	q.groupsRow = groupsRow{}
	q.groups = nil
	q.vhost.configure(q)
	cx.touch(q)
}

// inWholeGroups narrows the deliveries that a consumer may adopt to the groups of which all match. The
// other groups would have two holders.
func (c *consumer) inWholeGroups(cx *context, match func(*ledger.Record) bool) func(*ledger.Record) bool {
	q := c.queue
	adopted := map[uint64]int{}
	c.channel.flight.Each(func(_ uint64, r *ledger.Record) {
		cx.steps += stepsVisit
		if match(r) {
			adopted[q.groupOf(r.Number)]++
		}
	})
	return func(r *ledger.Record) bool {
		key := q.groupOf(r.Number)
		return match(r) && adopted[key] >= q.groups.Info(key).Flying
	}
}

// loadHold adds a loaded delivery to its queue's message groups.
func (q *queue) loadHold(h *channel, tag uint64, r *ledger.Record) {
	since := q.vhost.header.Stamp
	if len(h.Runs) > 0 {
		since = h.Runs[h.runOf(tag)].Stamp
	}
	q.groups.Deliver(q.groupOf(r.Number), holderOf(h, r.Consumer), since)
}

// loadGroups finishes the message groups of a loaded vhost, which already have their deliveries.
func (v *vhost) loadGroups() error {
	if len(v.groupSources) == 0 {
		return nil
	}
	v.eachDelayedInQueue(func(x *delayed) {
		if q := x.groupedQueue(); q != nil {
			q.groups.Delay(q.groupOf(x.Number), v.header.Stamp)
		}
	})
	for q := range v.queues.all() {
		if q.grouped() && !q.loadReadyGroups() {
			return fmt.Errorf("%w: the keys of messages in %s are missing", ErrRow, v.named("queue", q.Name))
		}
	}
	return nil
}

// loadReadyGroups adds a loaded queue's ready messages to its groups, and reports whether all have a note.
func (q *queue) loadReadyGroups() (complete bool) {
	complete = true
	q.ready.Each(func(r ready.Ref) {
		note, found := q.notes.Get(r.Number)
		complete = complete && found
		q.groups.Load(note.Group, r.Number, note.Turn)
	})
	q.groups.Loaded()
	return complete
}
