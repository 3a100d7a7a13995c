package core

import (
	"github.com/understudy-mq/understudy/core/internal/annotation"
	"github.com/understudy-mq/understudy/core/internal/groupkey"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// messageMeta is the priority, TTL, body size and keys that a queue needs to know of a message.
type messageMeta struct {
	rank
	ttl  int64 // milliseconds, or none if the message has no expiration
	due  int64 // the delivery time in Unix milliseconds, or 0
	body uint64
	key  *messageKey       // nil unless the message can be deduplicated
	keys *groupkey.Message // nil unless the vhost has message groups
}

// rank is a message's priority. lowest marks an explicit 0, which quorum queues distinguish from a
// missing priority.
type rank struct {
	priority uint8
	lowest   bool
}

func (x *messageMeta) read(props []byte, ranked bool) {
	if !message.HasAny(props, message.PropPriority|message.PropExpiration) {
		return
	}
	var expiration []byte
	x.priority, expiration = message.Marks(props)
	x.lowest = ranked && x.priority == 0 && message.HasAny(props, message.PropPriority)
	x.ttl = milliseconds(expiration)
}

// milliseconds parses an expiration property. The endpoint has already refused values that are not
// numbers.
func milliseconds(text []byte) int64 {
	if len(text) == 0 || len(text) > 15 {
		return none
	}
	n := int64(0)
	for _, c := range text {
		if c < '0' || c > '9' {
			return none
		}
		n = n*10 + int64(c-'0')
	}
	return min(n, expiryMax)
}

// enter adds a new message to a queue. It selects the priority lane, and records the expiry and
// body size if they are needed.
func (m *Machine) enter(q *queue, r ready.Ref, x *messageMeta) {
	if m.observer != nil {
		m.observer.entered(q, r, x.ttl)
	}
	q.counters.Published++
	if q.stream != nil {
		m.keep(q, &r)
		return
	}
	r.Flags |= q.laneOf(x.rank) << priorityShift
	if q.plain && x.ttl == none && x.due == 0 {
		q.enqueue(&m.context, r)
		return
	}
	ttl := q.ttlOf(x.ttl)
	keyed := x.key != nil && q.deduplicates()
	if ttl != none || q.set.MaxBytes != none || keyed || q.grouped() {
		note := ready.Note{Number: r.Number, Body: x.body}
		if ttl != none {
			note.Expires = max(m.header.Stamp+ttl, 1)
		}
		if q.grouped() {
			note.Group = q.groupFor(&m.context, x.keys)
		}
		q.addNote(&m.context, &r, note)
		if keyed {
			m.storeKey(q.vhost, storedKeyRow{Cache: q.ID, Number: r.Number, Expires: note.Expires, Digest: x.key.Digest})
		}
	}
	m.enqueueAt(q, r, x.due)
	if ttl == 0 {
		q.await(&m.context) // with a TTL of 0, the message is delivered now or never
	}
}

// ttlOf returns the TTL that a message has in the queue, or none. own is the message's own, or none.
func (q *queue) ttlOf(own int64) int64 {
	if q.set.TTL != none && (own == none || q.set.TTL < own) {
		return q.set.TTL
	}
	return own
}

// addNote attaches a note to a message that is about to enter a queue.
func (q *queue) addNote(cx *context, r *ready.Ref, note ready.Note) {
	r.Flags |= flagNoted
	cx.steps += stepsVisit
	q.notes.Add(&cx.queuePool, note)
	cx.fingerprint += noteHash(q, &note)
}

// dispose ends one reference to a message: it removes the queue's note and releases the content. q
// is nil if the queue was deleted.
func (m *Machine) dispose(v *vhost, q *queue, r *ready.Ref) {
	if r.Flags&flagNoted != 0 && q != nil {
		m.releaseKey(q, r)
		q.dropNote(&m.context, r)
	}
	m.dropContent(v, r)
}

func (q *queue) dropNote(cx *context, r *ready.Ref) {
	if note, ok := q.notes.Remove(&cx.queuePool, r.Number); ok {
		cx.fingerprint -= noteHash(q, &note)
		cx.touch(q)
	}
}

// bodyOf returns the size that a message counts towards x-max-length-bytes: that of its body if the
// queue recorded it, or else that of its record.
func (q *queue) bodyOf(r *ready.Ref) uint64 {
	if r.Flags&flagNoted != 0 {
		return q.notedBodyOf(r)
	}
	return uint64(r.Size)
}

// notedBodyOf stays a call, so that the compiler inlines bodyOf, which runs for every message.
//
//go:noinline
func (q *queue) notedBodyOf(r *ready.Ref) uint64 {
	if note, ok := q.notes.Get(r.Number); ok {
		return note.Body
	}
	return uint64(r.Size)
}

// expiresAt is when a message's time is up, 0 for never.
func (q *queue) expiresAt(r *ready.Ref) int64 {
	if r.Flags&flagNoted == 0 {
		return 0
	}
	note, _ := q.notes.Get(r.Number)
	return note.Expires
}

// freshen records the vhost's last message number before the current command, so that the messages
// that this command enqueues can be recognized.
func (v *vhost) freshen(cx *context) {
	if v.freshIn != cx.commands {
		v.freshIn = cx.commands
		v.fresh = v.Messages
	}
}

// isFresh reports whether a message came with the current command.
func (v *vhost) isFresh(cx *context, r *ready.Ref) bool {
	return v.freshIn == cx.commands && r.Number > v.fresh
}

// isExpired reports whether a message's TTL has passed. With spare, a message with a TTL of 0 that
// the current command enqueued may still be delivered.
func (q *queue) isExpired(cx *context, r *ready.Ref, spare bool) bool {
	at := q.expiresAt(r)
	if at == 0 || at > cx.header.Stamp {
		return false
	}
	return at < cx.header.Stamp || !spare || !q.vhost.isFresh(cx, r)
}

// expireLane removes expired messages from the head of a lane, and returns false if the work budget
// ran out. Expired messages after a live one stay until they reach the head, but are never
// delivered.
func (m *Machine) expireLane(q *queue, lane *ready.List, spare bool) bool {
	for q.notes.Len() > 0 && lane.Len() > 0 {
		r := lane.Head()
		if !q.isExpired(&m.context, &r, spare) {
			return true
		}
		// Paused letters could exhaust the memory, and one that expired after the horizon would pass earlier timers.
		waits := q.lettersPaused() || (m.horizon != 0 && q.expiresAt(&r) > m.horizon)
		if !m.mayExpire(q) || (waits && !spare) {
			return false
		}
		m.dueLeft--
		r = q.takeFrom(&m.context, lane)
		if q.vhost.pulls != nil {
			m.watchExpiry(q, &r)
		}
		m.deadLetter(q, &r, annotation.Expired)
	}
	return true
}

// mayExpire reports whether the work budget and the memory allow one more of a queue's messages to expire.
func (m *Machine) mayExpire(q *queue) bool {
	return m.dueLeft > 0 && !m.sliceSpent() && !m.awaitsReads(q) && !q.LettersMultiply
}

// mayTrim is like mayExpire, for a message beyond a length limit.
func (m *Machine) mayTrim(q *queue) bool {
	awaitsReads := m.awaitsReads(q) && m.has(feature.PausedGrowth)
	return !m.sliceSpent() && !awaitsReads && !q.lettersPaused()
}

// expire removes the expired messages from the head of each priority of a queue.
func (m *Machine) expire(q *queue) {
	if q.notes.Len() == 0 {
		return
	}
	m.expireLane(q, q.ready.Lane(0), false)
	for i := range q.ready.Count() - 1 { // including the lanes that those dead letters have added
		m.expireLane(q, q.ready.Lane(i+1), false)
	}
}

// ownReady counts the ready messages that did not come from another fragment. Length limits apply
// only to these, so that a pull never causes a message to be dropped.
func (q *queue) ownReady() int { return q.ready.Len() - int(q.pulled) }

// limitedLength returns the number of messages that count towards x-max-length.
func (q *queue) limitedLength() int64 {
	restored, _ := q.restoredExcess()
	return int64(q.ownReady()) + q.scheduled().count - int64(q.slack().Messages) - restored
}

// limitedBytes returns the size that counts towards x-max-length-bytes.
func (q *queue) limitedBytes() uint64 {
	bytes := q.bodies + uint64(q.scheduled().bodies)
	_, restored := q.restoredExcess()
	return bytes - min(bytes, q.slack().Bytes+restored)
}

// over reports whether the queue exceeds a length limit, and has a message to drop.
func (q *queue) over() bool {
	tooLong := q.excess() > 0 && (!q.Stretched || q.excess() > stretchMessagesMax)
	tooLarge := q.set.MaxBytes != none && q.limitedBytes() > uint64(q.set.MaxBytes)
	return (tooLong || tooLarge) && q.ownReady() > 0
}

// excess returns the number of messages beyond x-max-length. It is not positive if there are none.
func (q *queue) excess() int64 {
	if q.set.MaxLength == none {
		return 0
	}
	return q.limitedLength() - q.set.MaxLength
}

// trim drops the oldest messages of the lowest priority until the queue is within its limits. The
// work is bounded, because a new limit may require dropping very many.
func (m *Machine) trim(q *queue) {
	if q.Owner != 0 {
		q.setStretched(&m.context, q.excess() > 0 && q.waitsForBroker())
	}
	m.excuseOverflow(q)
	for old := 0; old < m.bounds.trims && q.over() && m.mayTrim(q); {
		r := q.takeOldestOwn(&m.context)
		if !q.vhost.isFresh(&m.context, &r) {
			old++
		}
		m.deadLetter(q, &r, annotation.MaxLength)
	}
}

// refuses reports whether the queue is full and its overflow mode rejects new messages. Messages that
// the broker is late to remove must not keep new ones out.
func (q *queue) refuses(body uint64) bool {
	return q.set.Overflow != settings.DropHead && q.full(body) && (!q.vhost.inBurst() || q.overdueLane() == nil)
}

// full reports whether a queue has no room for one more message.
func (q *queue) full(body uint64) bool {
	return (q.set.MaxLength != none && q.limitedLength() >= q.set.MaxLength) ||
		(q.set.MaxBytes != none && q.limitedBytes()+body > uint64(q.set.MaxBytes))
}

// abandonedExpiry is how many milliseconds a transient queue may stay unused after a node's
// restart. RabbitMQ would have deleted it at the restart.
const abandonedExpiry = 24 * 3600 * 1000

// expiresAbandoned reports whether abandonedExpiry applies.
func (v *vhost) expiresAbandoned() bool {
	return v.has(feature.AbandonedQueuesExpire) && !v.has(feature.UnusedQueuesStay)
}

// use records that a client has used a queue, which restarts or cancels its expiry.
func (q *queue) use(cx *context) {
	q.setOverstay(cx, 0)
	switch {
	case q.set.Expires != none:
		q.countDownFrom(cx, cx.header.Stamp)
	case q.Used != 0 && cx.has(feature.AbandonedQueuesExpire):
		q.Used = 0
		cx.touch(q)
	}
}

// spare restarts the countdown to an unused queue's deletion.
func (q *queue) spare(cx *context) {
	if q.set.Expires != none || (q.Used != 0 && cx.has(feature.AbandonedQueuesExpire)) {
		q.countDownFrom(cx, cx.header.Stamp)
	}
}

// doubt starts the expiry of a transient queue without consumers after a node's restart. Its client
// may never return, since RabbitMQ deletes such a queue at a restart.
func (q *queue) doubt(cx *context) {
	if !q.vhost.expiresAbandoned() || q.vhost.fragmented() {
		return
	}
	transient := !q.Durable && q.Owner == 0
	expiring := q.set.Expires != none || q.Used != 0
	if transient && !expiring && q.consumers.len() == 0 {
		q.countDownFrom(cx, cx.header.Stamp)
	}
}

// unusedFor returns how long the queue may stay unused before it is deleted, or none for no limit.
func (q *queue) unusedFor() int64 {
	switch {
	case q.consumers.len() > 0, q.keepsRestored(), q.awaitsRestored():
		return none
	case q.set.Expires == none && q.Used != 0 && q.vhost.expiresAbandoned():
		return abandonedExpiry
	}
	return q.set.Expires
}

func (q *queue) unusedTooLong() bool {
	wait := q.unusedFor()
	return wait != none && q.Used+wait <= q.vhost.header.Stamp
}

// deadline returns when the queue must next drop messages, continue its deliveries or be deleted.
func (q *queue) deadline() int64 {
	if q.vhost.suspended() {
		return 0
	}
	if (q.Behind && !q.lettersPaused()) || q.wantsRetained() {
		return 1
	}
	if (q.Behind && !q.LettersMultiply) || (q.trims && q.over() && !q.lettersPaused()) {
		return max(q.NextTurn, 1)
	}
	at := q.LettersResume
	sooner := func(x int64) {
		if x != 0 && (at == 0 || x < at) {
			at = x
		}
	}
	sooner(q.slack().Ends)
	if q.notes.Len() > 0 && !q.lettersPaused() {
		q.ready.Heads(func(r ready.Ref) { sooner(q.expiresAt(&r)) })
	}
	if wait := q.unusedFor(); wait != none {
		sooner(max(q.Used+wait, 1))
	}
	if at == 0 {
		return 0
	}
	return max(at, q.NextTurn)
}

// due continues deferred deliveries, deletes the queue if it has expired, or else drops overflowing
// and expired messages.
func (q *queue) due(m *Machine) {
	q.resumeLetters(&m.context)
	m.expireSlack(q)
	m.setNextTurn(q, 0)
	if !q.gone && q.unusedTooLong() && m.has(feature.FairTimers) {
		q.excuse(&m.context)
	}
	switch {
	case q.gone:
	case q.Behind:
		q.catchUp(&m.context)
	case q.unusedTooLong() && q.prolongsAlarm() && m.header.Stamp < q.Used+q.unusedFor()+graceMillis:
		m.dropDue(q)
		if q.overdueLane() == nil || q.set.DeadLetters { // otherwise the next Tick drops more
			m.setNextTurn(q, m.header.Stamp+shortCheckMillis)
		}
	case q.unusedTooLong() && m.has(feature.FairTimers) && !q.wantsRetained() && m.keepForLetters(q):
	case q.unusedTooLong():
		if m.deleteQueueLater(q) {
			q.spare(&m.context) // restart the expiry, so that the timer does not fire again during the deletion
		} else {
			m.deleteQueue(q)
		}
	default:
		m.dropDue(q)
	}
}

// dropDue drops a queue's overflowing and expired messages, and continues its deliveries.
func (m *Machine) dropDue(q *queue) {
	if q.trims {
		m.trim(q)
	}
	m.expire(q)
	if q.wantsRetained() {
		m.sendRetained(q)
	}
	q.wait(&m.context)
}

// reason is why a message left its queue without being accepted.

// expireHead removes expired messages until the next one to deliver is live. It returns false if
// the queue is empty or the work budget ran out.
func (m *Machine) expireHead(q *queue) bool {
	for q.ready.Len() > 0 {
		lane := q.ready.Top()
		if !m.expireLane(q, lane, true) {
			return false
		}
		if lane.Len() > 0 {
			return true
		}
	}
	return false
}
