//go:build assertions

package core

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// Audit recomputes the redundant state (indexes, counts, references and deadlines) and returns any
// mismatch. It also fails if a consumer waits although it could be served. It must pass between any
// two entries, and changes nothing.
func (m *View) Audit() error {
	a := &audit{m: m}
	a.lists()
	a.machineFields()
	a.timers()
	a.liveness()
	a.dedup()
	a.traced()
	for _, v := range m.vhosts {
		a.vhost(v)
		a.topics(v)
		a.vhostFields(v)
	}
	m.sessions.each(func(s *session) {
		a.session(s)
		a.sessionFields(s)
	})
	return errors.Join(a.wrong...)
}

type audit struct {
	m     *View
	wrong []error
}

// same records an error if a maintained value differs from the recomputed one.
func same[T comparable](a *audit, got, counted T, format string, args ...any) {
	if got != counted {
		a.wrong = append(a.wrong, fmt.Errorf("%s: it is %v, counted %v", fmt.Sprintf(format, args...), got, counted))
	}
}

func (a *audit) must(good bool, format string, args ...any) {
	if !good {
		a.wrong = append(a.wrong, fmt.Errorf(format, args...))
	}
}

func (a *audit) lists() {
	m := a.m
	a.must(slices.IsSortedFunc(m.vhosts, func(x, y *vhost) int { return cmp.Compare(x.Vhost, y.Vhost) }), "vhosts are not in order")
	m.sessions.each(func(s *session) { a.must(m.session[s.ID] == s, "session %d is not found", s.ID) })
	same(a, m.sessions.len(), len(m.session), "sessions by id")
	inOrder(a, &m.sessions, func(s *session) uint64 { return s.ID }, "sessions")
	inOrder(a, &m.dedup.windows, func(w *window) uint64 { return w.Chunk }, "windows")
	for _, v := range m.vhosts {
		inOrder(a, &v.sessions, func(s *session) uint64 { return s.ID }, "sessions of a vhost")
		holds := 0
		v.eachDeferred(func(x *deferredCommand) { holds += count(x.Kind.holdsTimers()) })
		same(a, v.timerHolds, holds, "tasks that hold the timers of vhost %d", v.Vhost)
		a.excuses(v)
		purges := len(v.pendingPurges) > 0 && !v.staging()
		same(a, slices.Contains(m.draining, v), v.Deleted || purges, "vhost %d is to be drained", v.Vhost)
	}
}

// inOrder checks that a list of objects is sorted by number, counts its deleted objects correctly,
// and has a live object at each end.
func inOrder[T object](a *audit, s *series[T], number func(T) uint64, what string) {
	gone := 0
	for _, o := range s.list {
		gone += count(o.state().gone)
	}
	same(a, s.gone, gone, "%s that are gone", what)
	a.must(slices.IsSortedFunc(s.list, func(x, y T) int { return cmp.Compare(number(x), number(y)) }), "%s are not in order", what)
	a.must(len(s.list) == 0 || (!s.oldest().state().gone && !s.newest().state().gone), "%s begin or end with one that is gone", what)
}

// timers checks that each object's timer is set to its deadline.
func (a *audit) timers() {
	n := 0
	a.m.each(func(o object) {
		x, ok := o.(timed)
		if !ok {
			return
		}
		if d, ok := o.(*delayed); ok && d.packed && d.vhost.delayed.open[d.ID] == nil {
			a.packedDelayed(d)
			return
		}
		t := x.timing()
		same(a, t.At, x.deadline(), "timer of table %d, %d", t.Table, t.ID)
		if t.Scheduled() {
			n++
			h, _ := a.m.timersOf(x)
			a.must(h.Has(t), "timer of table %d, %d is not in its place", t.Table, t.ID)
		}
	})
	heaps := 0
	for _, v := range a.m.vhosts {
		n -= v.returns.Len() + v.timers.Len() + v.delays.Len()
		if v.suspended() {
			a.must(!v.delays.Proxy.Scheduled(), "the earliest delay of a suspended vhost is scheduled")
		} else {
			n += a.represented(&v.delays, &v.timers.Heap)
		}
		heaps += a.represented(&v.returns, &a.m.returns) + a.represented(&v.timers, &a.m.timers)
	}
	same(a, n, 0, "timers that are in no heap")
	same(a, a.m.returns.Len()+a.m.timers.Len(), heaps, "earliest timers of the vhosts")
}

// represented checks that the parent heap has a copy of a heap's earliest timer. It returns the
// number of such timers, 0 or 1.
func (a *audit) represented(own *vhostTimers, parent *timers) int {
	if own.Len() == 0 {
		return 0
	}
	want := *own.Earliest()
	if want.Table == tableDelayed {
		want.At = max(want.At, want.Owner.home().DelaysResume)
	}
	isCopy := own.Proxy.Owner == want.Owner && !own.Proxy.Before(&want) && !want.Before(&own.Proxy)
	a.must(isCopy && parent.Has(&own.Proxy), "the parent lacks the timer %d", want.ID)
	return 1
}

func (a *audit) liveness() {
	a.must(a.m.live.Matches(a.m.contents), "the counts of references to the log are wrong")
}

func (a *audit) dedup() {
	ids := 0
	publishers := 0
	windows := 0
	a.m.sessions.each(func(s *session) {
		for _, w := range s.windows {
			windows++
			ids += w.len()
			w.each(func(x digest) {
				_, ok := a.m.dedup.seen[x]
				a.must(ok, "session %d: an id of its window is not known", s.ID)
			})
		}
		publishers += len(s.publishers)
		a.must(slices.IsSortedFunc(s.publishers, func(x, y *publisher) int {
			return cmp.Compare(x.Name, y.Name)
		}), "publishers of session %d", s.ID)
	})
	same(a, len(a.m.dedup.seen), ids, "ids")
	same(a, a.m.dedup.publishers, publishers, "publishers")
	same(a, a.m.dedup.windows.len(), windows, "windows")
}

// traced checks that each traced message has a trace row for as long as it is referenced.
func (a *audit) traced() {
	inOrder(a, &a.m.traced, func(t *traced) uint64 { return t.Order }, "traced")
	a.must(a.m.traced.len() <= a.m.bounds.traced, "%d messages are traced, at most %d should be", a.m.traced.len(), a.m.bounds.traced)
	n := 0
	for _, v := range a.m.vhosts {
		refs := map[uint64]uint32{}
		v.eachReference(func(r ready.Ref) { refs[r.Number]++ })
		for number, t := range v.traced {
			n++
			same(a, t.Refs, refs[number], "references to traced #%d", number)
			a.must(t.vhost == v && t.Number == number && !t.gone, "traced #%d is not in its place", number)
		}
	}
	same(a, a.m.traced.len(), n, "traced by number")
}

// holders counts the references to a vhost's messages.
type holders struct {
	sideData map[uint32]map[uint64]uint32 // number of references, by side-table flag and message
	noted    map[uint32]map[uint64]bool   // messages with a note, by queue
	unacked  map[uint32]uint32            // by queue
	flying   map[uint32]uint64
}

func (a *audit) vhost(v *vhost) {
	a.indexes(v)
	h := &holders{
		sideData: map[uint32]map[uint64]uint32{flagInPieces: {}, flagSideData: {}},
		noted:    map[uint32]map[uint64]bool{}, unacked: map[uint32]uint32{}, flying: map[uint32]uint64{},
	}
	for q := range v.queues.all() {
		q.ready.Each(func(r ready.Ref) { h.hold(&r, q.ID) })
	}
	for _, x := range v.pendingPurges {
		x.list.Each(func(r ready.Ref) { h.hold(&r, x.Queue) })
	}
	inOrder(a, &v.delayed.unpacked, func(x *delayed) uint64 { return x.ID }, "delayed")
	toRead := 0
	v.eachDelayed(func(x *delayed) {
		toRead += count(x.isUnread())
		if x.Number != 0 {
			r := x.ref()
			h.hold(&r, x.Queue)
			a.must(v.queue[x.Queue] != nil || x.Died != 0 || x.To != 0, "delayed %d has lost its queue", x.ID)
		}
		a.must(!x.isUnread() || slices.Contains(v.unread, x), "dead letter %d is to be read, and nobody knows", x.ID)
	})
	a.m.sessions.each(func(s *session) {
		for _, c := range s.channels {
			if s.vhost != v {
				continue
			}
			c.flight.Each(func(_ uint64, r *ledger.Record) {
				h.hold(&r.Ref, r.Queue)
				if r.Flags&flagNoAck == 0 {
					h.unacked[r.Queue]++
					h.flying[r.Queue] += v.sizeOf(&r.Ref)
				}
			})
		}
	})
	same(a, v.toRead, toRead, "dead letters to be read")
	a.references(v, h)
	a.keys(v, h)
	for q := range v.queues.all() {
		a.queue(q, h)
	}
}

func (h *holders) hold(r *ready.Ref, queue uint32) {
	for flag, messages := range h.sideData {
		if r.Flags&flag != 0 {
			messages[r.Number]++
		}
	}
	if r.Flags&flagNoted != 0 {
		if h.noted[queue] == nil {
			h.noted[queue] = map[uint64]bool{}
		}
		h.noted[queue][r.Number] = true
	}
}

// references checks the reference counts of all optional per-message rows, and that every message
// that is flagged as having such a row has one.
func (a *audit) references(v *vhost, h *holders) {
	has := map[uint32]map[uint64]bool{flagInPieces: {}, flagSideData: {}}
	for _, s := range a.m.sides {
		i := 0
		s.each(v, func(o object) {
			row, at := o.(sideObject).side()
			same(a, *at, i, "place of row %x", o.key(nil))
			same(a, row.Refs, h.sideData[s.flag][row.Number], "references in row %x", o.key(nil))
			has[s.flag][row.Number] = true
			i++
		})
	}
	v.eachPackedAnnotations(func(o object) {
		row, _ := o.(sideObject).side()
		same(a, row.Refs, h.sideData[flagSideData][row.Number], "references in packed row %x", o.key(nil))
		a.must(row.Refs > 0, "packed row %x is unused", o.key(nil))
		has[flagSideData][row.Number] = true
	})
	for flag, messages := range h.sideData {
		for number := range messages {
			a.must(has[flag][number], "nothing lies beside #%d, whose flags %b say that there is", number, flag)
		}
	}
	same(a, len(v.contents.of), len(v.contents.list), "contents by number")
	same(a, len(v.annotations.of), len(v.annotations.list), "annotations by number")
	same(a, len(v.remarks.of), len(v.remarks.list), "remarks by number")
}

func (a *audit) indexes(v *vhost) {
	rejecting := 0
	deadLettering := 0
	streams := 0
	namedReaders := 0
	byHeaders := 0
	delaying := 0
	consumers := 0
	replies := 0
	ready, unacked := uint64(0), uint64(0)
	for q := range v.queues.all() {
		a.must(v.queue[q.ID] == q && v.queueByName[q.Name] == q, "queue %s is not found", q.Name)
		rejecting += count(q.rejects())
		deadLettering += count(q.set.DeadLetters)
		streams += count(q.stream != nil)
		for c := range q.consumers.all() {
			namedReaders += count(q.stream != nil && c.channel.session.named() && c.channel.session.attached())
		}
		consumers += q.consumers.len()
		replies += count(isReplies(q.Name))
		ready += uint64(q.ready.Len())
		unacked += uint64(q.Unacked)
		for i, b := range q.bindings {
			a.must(b.atTo == i && b.queue == q, "binding %q is not in its place", b.identity)
		}
	}
	for i, b := range v.bindings {
		a.must(b.at == i && v.binding[b.identity] == b, "binding %q is not in its place", b.identity)
		byHeaders += count(b.source.Type.String() == "headers")
	}
	a.must(slices.IsSortedFunc(v.exchanges, func(x, y *exchange) int { return cmp.Compare(x.Name, y.Name) }), "exchanges are not in order")
	for _, x := range v.exchanges {
		a.must(v.exchange[x.Name] == x, "exchange %s is not found", x.Name)
		delaying += count(x.Delayed)
	}
	same(a, len(v.queue), v.queues.len(), "queues by id")
	same(a, len(v.queueByName), v.queues.len(), "queues by name")
	same(a, len(v.exchange), len(v.exchanges), "exchanges by name")
	same(a, len(v.binding), len(v.bindings), "bindings by identity")
	same(a, len(v.consumer), consumers, "consumers by number")
	same(a, v.replies, replies, "queues of direct reply-to")
	same(a, v.rejecting, rejecting, "queues that reject")
	same(a, v.ready, ready, "ready messages")
	same(a, v.unacked, unacked, "unacknowledged messages")
	same(a, v.streams, streams, "streams")
	same(a, v.namedReaders, namedReaders, "named readers of streams")
	same(a, v.deadLettering, deadLettering, "queues that dead-letter")
	same(a, v.byHeaders, byHeaders, "bindings by headers")
	same(a, v.delaying, delaying, "exchanges that delay")
	inOrder(a, &v.queues, func(q *queue) uint64 { return uint64(q.ID) }, "queues")
	a.reportQueuesOf(v)
	a.ignoringOf(v)
	a.strandedOf(v)
	a.sessionsOf(v)
}

func (a *audit) strandedOf(v *vhost) {
	want := map[uint32]int{}
	v.eachDelayed(func(x *delayed) {
		if x.isStranded() {
			want[x.Queue]++
		}
	})
	a.must(maps.Equal(v.stranded, want), "the dead letters without a route are %v, counted %v", v.stranded, want)
}

func (a *audit) ignoringOf(v *vhost) {
	var want ignoring
	for q := range v.queues.all() {
		a.must(q.Paused == slices.Contains(v.pausedQueues, q), "the list of paused queues is wrong")
		if argument, _ := v.ignoredOf(q.set, message.TableOf(q.Arguments)); argument != "" {
			want.queues = append(want.queues, q)
		}
	}
	for _, x := range v.exchanges {
		if Builtin(v.exchangeSettings(x).Text(settings.ArgumentAlternate)).Writer == WrittenByBroker {
			want.exchanges = append(want.exchanges, x)
		}
	}
	a.must(slices.Equal(v.ignoring.queues, want.queues), "the list of queues with ignored arguments is wrong")
	a.must(slices.Equal(v.ignoring.exchanges, want.exchanges), "the list of exchanges with ignored arguments is wrong")
}

func (a *audit) reportQueuesOf(v *vhost) {
	var reportQueues []*queue
	for q := range v.queues.all() {
		if q.Holds != 0 {
			reportQueues = append(reportQueues, q)
		}
		reportBindings, withArguments := 0, 0
		for _, b := range q.bindings {
			reportBindings += count(Builtin(b.Source).Reports != 0)
			withArguments += count(len(b.Arguments) > 0)
		}
		same(a, int(q.bindingsWithArguments), withArguments, "bindings of %s with arguments", q.Name)
		same(a, int(q.reportBindings), reportBindings, "bindings of %s from exchanges of reports", q.Name)
		a.must(q.Holds&q.Shuns == 0, "%s holds reports that it shuns", q.Name)
	}
	a.must(slices.Equal(v.reportQueues, reportQueues), "the report queues are not the queues that hold reports")
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

func (a *audit) sessionsOf(v *vhost) {
	n := 0
	detached := 0
	kept, keptOf := 0, map[string]int{}
	named, detachedOf := map[string]uint32{}, map[string]int{}
	a.m.sessions.each(func(s *session) {
		if s.vhost != v {
			return
		}
		n++
		if s.named() {
			detached += count(!s.attached())
			kept += count(s.kept())
			if s.kept() {
				keptOf[s.principal()]++
			} else if !s.attached() {
				detachedOf[s.principal()]++
			}
			if s.parks() {
				named[s.principal()]++
				a.must(s.subscriber != nil || slices.Contains(v.namesakes[s.Key], s), "session %d is not among its namesakes", s.ID)
			}
			a.must(v.byKey[sessionKey{s.principal(), s.Key}] == s || v.tearingDown(), "session %d is not found by its key", s.ID)
		}
		owned, generated := []*queue(nil), []*queue(nil)
		for q := range v.queues.all() {
			if q.Owner == s.ID {
				owned = append(owned, q)
			}
			if q.Maker == s.ID {
				generated = append(generated, q)
			}
		}
		a.must(slices.Equal(s.exclusive, owned), "exclusive queues of session %d", s.ID)
		a.must(slices.Equal(s.generated, generated), "queues that session %d had named", s.ID)
	})
	same(a, v.sessions.len(), n, "sessions of the vhost")
	same(a, v.detached, detached, "detached sessions of the vhost")
	a.must(maps.Equal(v.detachedOf, detachedOf), "detached sessions by user are %v, counted %v", v.detachedOf, detachedOf)
	a.must(v.kept == kept && maps.Equal(v.keptOf, keptOf), "%d kept sessions by user are %v, counted %v", v.kept, v.keptOf, keptOf)
	a.must(maps.Equal(v.namedOf, named), "named sessions by user are %v, counted %v", v.namedOf, named)
}

// readers compares a stream's count of readers with its consumers.
func (a *audit) readers(q *queue) {
	if q.stream == nil {
		return
	}
	counted := map[uint64]int{}
	for c := range q.consumers.all() {
		counted[c.channel.session.Node]++
	}
	a.must(maps.Equal(q.stream.info().Readers, counted), "stream %s: readers by node are %v, counted %v", q.Name, q.stream.readers, counted)
}

func (a *audit) queue(q *queue, h *holders) {
	a.readers(q)
	n := 0
	pulled := 0
	bytes := uint64(0)
	bodies := uint64(0)
	for i := range q.ready.Count() {
		lane, last := q.ready.Lane(i), uint64(0)
		lane.Each(func(r ready.Ref) {
			a.must(r.Number > last && ready.LaneOf(&r) == i, "queue %s: #%d of priority %d comes behind #%d in lane %d",
				q.Name, r.Number, ready.LaneOf(&r), last, i)
			last = r.Number
			n++
			bytes += q.vhost.sizeOf(&r)
			if q.vhost.isPulled(&r) {
				pulled++
			} else {
				bodies += q.bodyOf(&r)
			}
		})
	}
	a.must(q.ready.Consistent(), "queue %s: its lanes in use are marked wrongly", q.Name)
	same(a, q.ready.Len(), n, "ready in %s", q.Name)
	same(a, q.bytes, bytes, "bytes of %s", q.Name)
	same(a, q.bodies, bodies, "bodies of %s", q.Name)
	same(a, q.Unacked, h.unacked[q.ID], "unacknowledged of %s", q.Name)
	same(a, q.flying, h.flying[q.ID], "bytes in flight of %s", q.Name)
	notes := 0
	q.notes.Each(func(x ready.Note) {
		notes++
		a.must(h.noted[q.ID][x.Number] || q.vhost.partial(), "queue %s: a note on #%d, which nobody holds", q.Name, x.Number)
	})
	a.must(notes == len(h.noted[q.ID]) || q.vhost.tearingDown() || q.vhost.partial(), "queue %s: notes are missing", q.Name)
	same(a, q.notes.Len(), notes, "number of notes of %s", q.Name)
	same(a, int(q.pulled), pulled, "pulled messages of %s", q.Name)
	if p := q.vhost.pulls; p != nil {
		same(a, int(q.stockedAt), slices.Index(p.stocked, q)+1, "place of %s among the stocked queues", q.Name)
		same(a, q.stockedAt != 0, n > 0, "%s is stocked", q.Name)
	}
	unread, inTransit := 0, 0
	for i, x := range q.delayed.objects() {
		unread += count(x.isUnread())
		inTransit += count(x.To != 0)
		a.must(x.atQueue == i && x.Queue == q.ID && !x.gone, "queue %s: delayed %d is not in its place", q.Name, x.ID)
	}
	same(a, int(q.unread), unread, "dead letters to be read in %s", q.Name)
	same(a, int(q.inTransit), inTransit, "messages of %s in transit", q.Name)
	a.groups(q)
	a.ring(q)
	a.service(q)
	a.stream(q)
}

// stream checks that the segments of a stream follow each other.
func (a *audit) stream(q *queue) {
	same(a, q.stream != nil, q.set.Stream, "queue %s is a stream", q.Name)
	if q.stream == nil {
		return
	}
	s := q.stream
	bytes := q.stream.Bytes
	n := q.stream.Next - q.stream.First
	at := uint64(0)
	for _, x := range s.closed {
		bytes += x.Bytes
		n += x.Next - x.First
		a.must(x.First >= at && !x.gone && x.Since <= x.Until && x.Next > x.First, "stream %s: segment %d", q.Name, x.First)
		at = x.Next
	}
	same(a, s.bytes, bytes, "bytes of stream %s", q.Name)
	same(a, s.count, n, "messages of stream %s", q.Name)
	a.must(s.First >= at && s.Next >= s.First && s.Block <= s.Next, "stream %s ends with %d, its newest segment begins with %d",
		q.Name, s.Next, s.First)
	same(a, s.Next > s.First, s.Since != 0, "stream %s has messages in its newest segment", q.Name)
	same(a, q.ready.Len(), 0, "ready in stream %s", q.Name)
	bound, lingering := 0, 0
	for _, p := range s.positions {
		bound += len(s.named[p.Name])
		lingering += count(p.Until != 0)
		holder := q.vhost.consumer[p.Active]
		waits := slices.ContainsFunc(s.named[p.Name], func(c *consumer) bool { return c.channel.session.attached() })
		a.must(p.Offset <= s.Next && !p.gone, "position %s is beyond its stream", p.Name)
		a.must(p.Active != 0 || !waits, "nobody has the turn at position %s", p.Name)
		arriving := q.vhost.Phase == entry.CopyArriving || q.vhost.Phase == entry.CopyDiscarded // the holder may not have arrived
		left := holder == nil || holder.positionName() != p.Name
		a.must(p.Active == 0 || (arriving && holder == nil) || (p.Until != 0) == left, "the turn at position %s is lost", p.Name)
	}
	same(a, len(s.lingering), lingering, "lingering turns of stream %s", q.Name)
	for c := range q.consumers.all() {
		bound -= count(c.Position != 0)
	}
	same(a, bound, 0, "readers of positions that are not consumers of stream %s", q.Name)
}

// ring checks the members and the order of a queue's round-robin list of consumers.
func (a *audit) ring(q *queue) {
	n, previous := 0, (*consumer)(nil)
	for c := q.first; c != nil; c = c.next {
		n++
		a.must(c.Turn != 0 && c.previous == previous && c.queue == q && !c.gone, "queue %s: ring at %s", q.Name, c.Tag)
		if previous != nil {
			a.must(cmp.Or(cmp.Compare(c.Priority, previous.Priority), cmp.Compare(previous.Turn, c.Turn)) < 0,
				"queue %s: %s comes behind %s", q.Name, c.Tag, previous.Tag)
		}
		previous = c
	}
	a.must(q.last == previous, "queue %s: last of the ring", q.Name)
	turns := 0
	active := q.Active == 0
	exclusive := q.exclusive == nil
	for c := range q.consumers.all() {
		turns += count(c.Turn != 0)
		active = active || c.Number == q.Active
		exclusive = exclusive || (c == q.exclusive && c.Exclusive)
		a.must(!c.Exclusive || q.exclusive == c, "queue %s: exclusive %s", q.Name, c.Tag)
		if c.suspended() && !q.vhost.partial() {
			a.suspended(c)
		}
		if c.Turn != 0 {
			a.must(c.available() && c.Owed == 0 && (!q.set.SingleActive || q.Active == c.Number),
				"queue %s: %s is in the ring", q.Name, c.Tag)
		}
	}
	same(a, n, turns, "ring of %s", q.Name)
	a.must(active && exclusive, "queue %s: active %d, exclusive %v", q.Name, q.Active, q.exclusive)
	if !q.vhost.partial() {
		same(a, q.Active != 0, q.set.SingleActive && q.consumers.len() > 0, "queue %s has an active consumer", q.Name)
	}
	inOrder(a, &q.consumers, func(c *consumer) uint64 { return uint64(c.Number) }, "consumers of "+q.Name)
}

// suspended checks that a consumer that has timed out withholds nothing from the others.
func (a *audit) suspended(c *consumer) {
	q := c.queue
	a.must(c.Turn == 0 && max(c.OldestTag, c.NewestTag) <= c.channel.Lapsed,
		"queue %s: suspended %s has a turn or a wrong tag", q.Name, c.Tag)
	if q.vhost.tearingDown() || c.Claim {
		return
	}
	a.must(c.InFlight == 0, "queue %s: suspended %s has deliveries", q.Name, c.Tag)
	a.must(q.Active != c.Number || !q.served(), "queue %s: suspended %s is active", q.Name, c.Tag)
}

// fenceHolds reports whether a fence or drain currently suspends deliveries.
func (m *View) fenceHolds() bool {
	if m.link.Role == RoleStandby {
		return m.link.SourceFence.Holds() || m.link.Rewound // a rewind drops the fence, and only the promotion follows
	}
	return m.link.Fence.Holds()
}

func (a *audit) session(s *session) {
	a.must(slices.IsSortedFunc(s.channels, func(x, y *channel) int {
		return cmp.Compare(x.Number, y.Number)
	}), "channels of session %d", s.ID)
	counted := holdings{flyingMax: a.m.flyingMaxOf(s)}
	for _, h := range s.channels {
		if !s.vhost.partial() {
			a.channel(h)
		}
		h.flight.Each(func(_ uint64, r *ledger.Record) {
			counted.flying++
			counted.noAck += int32(count(r.Flags&flagNoAck != 0))
			counted.reserved += int32(count(r.Flags&flagGathered != 0))
		})
		for i := range h.Pending {
			counted.pending += int32(h.Pending[i].weight())
		}
	}
	same(a, s.holdings, counted, "holdings of session %d", s.ID)
}

type tally struct {
	inFlight, owed, unwritten uint32
	bytes                     uint64
}

func (a *audit) channel(h *channel) {
	where := fmt.Sprintf("channel %d.%d", h.Session, h.Number)
	all := tally{}
	of := map[uint32]tally{}
	gets := uint32(0)
	h.flight.Each(func(tag uint64, r *ledger.Record) {
		x := of[r.Consumer]
		if r.Flags&flagAgain == 0 && tag > h.Written {
			x.unwritten++
			x.bytes += uint64(r.Size)
		}
		owed := uint32(count(r.Flags&flagOwed != 0))
		if r.Flags&flagNoAck == 0 {
			x.inFlight++
		}
		x.owed += owed
		if r.Consumer != 0 {
			all.inFlight += uint32(count(r.Flags&flagNoAck == 0))
			all.owed += owed
		} else {
			gets += owed
		}
		of[r.Consumer] = x
		if r.Flags&flagGathered != 0 && !h.session.vhost.tearingDown() {
			a.must(slices.ContainsFunc(h.Settled, func(x settled) bool {
				return x.First <= tag && tag <= x.Last
			}), "%s: %d is gathered for nothing", where, tag)
		}
	})
	for _, x := range h.Resent {
		if r := h.flight.Get(x.Tag); r != nil {
			t := of[r.Consumer]
			t.unwritten++
			t.bytes += uint64(r.Size)
			of[r.Consumer] = t
		}
	}
	same(a, h.InFlight, all.inFlight, "%s: in flight", where)
	same(a, h.Owed, all.owed, "%s: owed", where)
	same(a, h.OwedGets, gets, "%s: gets owed", where)
	same(a, h.flight.Last(), h.LastTag, "%s: last tag", where)
	size := uint64(0)
	for i := range h.Parts {
		size += uint64(h.Parts[i].Size)
	}
	same(a, h.PartBytes, size, "%s: bytes of pieces", where)
	a.must(int(h.KeptParts) <= len(h.Parts), "%s: more pieces are kept than exist", where)
	a.must(h.Tx || len(h.Pending)+len(h.Settled) == 0, "%s: a transaction is left", where)
	a.must(slices.IsSortedFunc(h.Runs, func(x, y run) int { return cmp.Compare(x.Tag, y.Tag) }), "%s: runs", where)
	a.must(slices.IsSortedFunc(h.consumers, func(x, y *consumer) int { return cmp.Compare(x.Number, y.Number) }), "%s: consumers", where)
	for _, c := range h.consumers {
		t := of[c.Number]
		same(a, c.InFlight, t.inFlight, "%s: in flight to %s", where, c.Tag)
		same(a, c.Owed, t.owed, "%s: owed to %s", where, c.Tag)
		if !c.windowed() {
			t.unwritten, t.bytes = 0, 0
		}
		if !c.Claim {
			same(a, c.Unwritten, t.unwritten, "%s: unwritten to %s", where, c.Tag)
			same(a, c.UnwrittenBytes, t.bytes, "%s: unwritten bytes to %s", where, c.Tag)
		}
	}
}

// partial reports whether a copy of a moving vhost may have only some of its messages and
// consumers.
func (v *vhost) partial() bool {
	return v.Phase == entry.CopyArriving || v.Phase == entry.CopyDiscarded
}
