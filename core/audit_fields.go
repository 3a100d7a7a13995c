//go:build assertions

package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/internal/sizes"
)

// This file checks the invariants on the fields of the central types that concern links between
// objects, counters and caches. audit.go checks those about messages and deliveries, and
// coretest.Driver checks the fingerprint.

func (a *audit) machineFields() {
	m := a.m
	a.must(slices.IsSortedFunc(m.nodes, func(x, y *node) int { return cmp.Compare(x.Node, y.Node) }), "nodes are not in order")
	a.must(m.lastUsed == nil || m.session[m.lastUsed.ID] == m.lastUsed, "the cached session is gone")
	for name, v := range m.vhost {
		a.must(v.Name == name && !v.Deleted && slices.Contains(m.vhosts, v), "the name %s finds the wrong vhost", name)
	}
	var behind []*vhost
	for _, v := range m.vhosts {
		a.must(v.Vhost <= m.header.Vhosts, "vhost %d is above the counter", v.Vhost)
		a.must(v.Busy <= m.busy, "vhost %d is busy beyond the group's bound", v.Vhost)
		if len(v.deferred) > 0 {
			behind = append(behind, v)
		}
	}
	a.must(slices.Equal(m.behind, behind), "View.behind does not have exactly the vhosts with deferred commands")
}

func (a *audit) vhostFields(v *vhost) {
	a.deferredLines(v)
	a.delayedCounts(v)
	a.sizes(v)
	a.sessionCounts(v)
	a.must(v.lastQueue == nil || !v.lastQueue.gone, "the cached queue is gone")
	a.must(v.lastConsumer == nil || !v.lastConsumer.gone, "the cached consumer is gone")
	a.must(v.lastExchange == nil || !v.lastExchange.gone, "the cached exchange is gone")
	taps := 0
	for _, b := range v.bindings {
		taps += count(b.Source == ExchangeTrace)
		same(a, count(b.queue != nil)+count(b.exchange != nil), 1, "destinations of binding %q", b.identity)
		a.must(b.source.from[b.atFrom] == b, "binding %q is not in its place at its source", b.identity)
		a.must((*b.toList())[b.atTo] == b, "binding %q is not in its place at its destination", b.identity)
	}
	for _, x := range v.exchanges {
		a.positions(x)
	}
	same(a, v.taps, taps, "bindings of the firehose")
	argumentBytes := 0
	for q := range v.queues.all() {
		a.queueFields(q)
		if len(q.Arguments) > largeArguments {
			argumentBytes += len(q.Arguments)
		}
	}
	same(a, v.argumentBytes, argumentBytes, "bytes of large arguments")
}

func (a *audit) positions(x *exchange) {
	owners := 0
	for _, b := range x.from {
		if !x.hasRing() || b.Position == route.Idle {
			continue
		}
		a.must(b.Position > 0 && b.Position <= x.LastPosition, "binding %q has the position %d", b.identity, b.Position)
		if x.Type == route.ConsistentHash {
			a.must(x.owners[b.dest()] == b, "binding %q does not own its destination's buckets", b.identity)
			owners++
		}
	}
	same(a, len(x.owners), owners, "owners of the buckets of %s", x.Name)
}

func (a *audit) deferredLines(v *vhost) {
	same(a, len(v.lines), len(v.deferred), "lines of deferred commands")
	for i, id := range v.deferred {
		l := v.lines[id]
		if len(l) == 0 {
			a.must(false, "a line of deferred commands is empty")
			return
		}
		session := l[0].Session
		a.must(session == id && (i == 0 || v.deferred[i-1] < id), "the line of session %d is out of order", session)
		inOrder := slices.IsSortedFunc(l, func(x, y *deferredCommand) int { return cmp.Compare(x.Place, y.Place) })
		a.must(inOrder, "the deferred commands of session %d are out of order", session)
	}
}

// packedDelayed checks the copy of a packed message: its queue lists it, and it is not the first that is due.
func (a *audit) packedDelayed(x *delayed) {
	x.initTimer()
	x.timer.At = x.deadline()
	heap := &x.vhost.delays
	a.must(heap.Len() > 0 && heap.Earliest().Before(&x.timer), "delayed %d is due first, but has no timer", x.ID)
	if q := x.vhost.queue[x.Queue]; q != nil {
		a.must(q.delayed.packed.Get(x.ID) != nil, "queue %s does not list delayed %d", q.Name, x.ID)
	}
}

func (a *audit) sizes(v *vhost) {
	var counted sizes.Stored
	for q := range v.queues.all() {
		counted.AddQueued(q.bytes)
		if q.stream != nil {
			counted.AddQueued(q.stream.bytes)
		}
	}
	for s := range v.sessions.all() {
		for _, h := range s.channels {
			h.flight.Each(func(_ uint64, r *ledger.Record) { counted.AddQueued(v.sizeOf(&r.Ref)) })
			counted.AddGathered(h.PartBytes)
			for i := range h.Pending {
				counted.AddGathered(h.Pending[i].storedBytes())
			}
		}
	}
	v.eachDelayed(func(x *delayed) { x.countBytes(&counted, 1) })
	same(a, fmt.Sprint(v.sizes), fmt.Sprint(counted), "stored bytes")
}

func (a *audit) delayedCounts(v *vhost) {
	at := map[string]int{}
	total := 0
	restored := 0
	inQueue := map[uint32]int{}
	scheduled := map[uint32]scheduledSum{}
	v.eachDelayed(func(x *delayed) {
		inQueue[x.Queue]++
		sum := scheduled[x.Queue]
		sum.add(x, 1)
		scheduled[x.Queue] = sum
		a.must(x.ID <= v.Delayed, "delayed %d is above the counter", x.ID)
		if x.Queue == 0 && x.Died == 0 {
			at[x.Exchange]++
			total++
		}
		if x.Restored {
			restored++
		}
	})
	for q := range v.queues.all() {
		same(a, q.delayed.len(), inQueue[q.ID], "delayed messages of %s", q.Name)
		same(a, q.scheduled(), scheduled[q.ID], "scheduled messages of %s", q.Name)
	}
	a.must(maps.Equal(v.delayedAt, at), "messages at delayed exchanges are %v, counted %v", v.delayedAt, at)
	same(a, v.delayedTotal, total, "messages at delayed exchanges")
	same(a, v.delayedRestored, restored, "restored messages at delayed exchanges")
}

func (a *audit) sessionCounts(v *vhost) {
	reporting := 0
	migrating := 0
	noLocal := 0
	clients := map[string]int{}
	v.sessions.each(func(s *session) {
		reporting += count(s.reports())
		migrating += count(isMigration(s.Connection))
		if s.subscriber != nil {
			noLocal += s.subscriber.noLocal
		}
		if s.isConnection() {
			clients[s.ClientID]++
		}
	})
	for q := range v.queues.all() {
		noLocal += count(q.set.NoLocal != "")
	}
	same(a, v.reporting, reporting, "sessions that publish reports")
	same(a, v.migrating, migrating, "sessions of a migration")
	same(a, v.noLocal, noLocal, "no-local queues and subscriptions")
	a.must(maps.EqualFunc(v.clients, clients, func(use clientUse, n int) bool { return use.connections == n }),
		"connections by client id are %v, counted %v", v.clients, clients)
}

func (a *audit) queueFields(q *queue) {
	v := q.vhost
	a.must(q.ID <= v.Queues, "queue %s is above the counter", q.Name)
	a.must(!q.waiting, "queue %s still waits to be served", q.Name)
	a.must(q.Owner == 0 || a.m.session[q.Owner] != nil, "queue %s has lost its owner", q.Name)
	heldBack := 0
	for _, x := range q.delayed.objects() {
		heldBack += count(x.overBudget)
	}
	same(a, int(q.heldBack), heldBack, "dead letters of %s that are over budget", q.Name)
	for c := range q.consumers.all() {
		a.must(c.queue == q && c.Queue == q.ID && v.consumer[c.Number] == c, "consumer %s is not linked to %s", c.Tag, q.Name)
		a.must(listsConsumer(c.channel.consumers, c), "consumer %s is not listed by its channel", c.Tag)
		a.must(c.Number <= v.Consumers, "consumer %s is above the counter", c.Tag)
		a.must(c.Turn <= q.Turns, "consumer %s has a turn that %s has not assigned", c.Tag, q.Name)
		a.must(!c.owing, "consumer %s still waits for its redeliveries", c.Tag)
	}
}

func (a *audit) sessionFields(s *session) {
	a.must(s.ID <= a.m.header.Sessions, "session %d is above the counter", s.ID)
	a.must(s.attached() || s.Incarnation == 0, "session %d is detached, but has an incarnation", s.ID)
	a.must(s.attached() || s.named() || s.vhost.tearingDown(), "session %d is anonymous and detached", s.ID)
	a.must(s.lastUsed == nil || slices.Contains(s.channels, s.lastUsed), "session %d caches a channel that is gone", s.ID)
	for _, h := range s.channels {
		a.channelFields(s, h)
	}
	if s.exact() && !s.vhost.partial() {
		a.transcript(s.transcript)
	}
}

func (a *audit) transcript(t *transcript) {
	a.must(!t.open && t.unsealedEffects+t.unsealedBytes == 0, "the transcript of session %d is not sealed", t.Session)
	last := t.forgotten()
	var counted transcript
	for _, p := range t.pages {
		a.must(p.First == last+1 && p.Session == t.session.ID, "page %d of session %d is out of place", p.First, t.Session)
		same(a, p.bodies, partsBytes(p.Contents), "bodies of page %d of session %d", p.First, t.Session)
		counted.count(p, 1)
		last = p.last()
	}
	same(a, t.Last, last, "last effect of session %d", t.Session)
	same(a, t.bytes, counted.bytes, "bytes in the transcript of session %d", t.Session)
	same(a, t.bodies, counted.bodies, "bodies in the transcript of session %d", t.Session)
}

func (a *audit) channelFields(s *session, h *channel) {
	a.must(h.session == s && h.Session == s.ID, "channel %d.%d is not linked to its session", s.ID, h.Number)
	a.must(!h.Parked || (h.Dead && h.Resumed), "channel %d.%d is parked, but not dead and resumed", s.ID, h.Number)
	a.must(h.Written <= h.LastTag, "channel %d.%d has written beyond its last tag", s.ID, h.Number)
	byTag := map[string]*consumer{}
	for _, c := range h.consumers {
		a.must(c.channel == h && c.Session == s.ID && c.Channel == h.Number, "consumer %s is not linked to its channel", c.Tag)
		a.must(listsConsumer(c.queue.consumers.list, c), "consumer %s is not listed by its queue", c.Tag)
		if !c.Claim {
			byTag[c.Tag] = c
		}
	}
	a.must(maps.Equal(h.byTag, byTag), "channel %d.%d finds the wrong consumers by tag", s.ID, h.Number)
	if h.resentTimes == nil {
		return
	}
	times := map[uint64]int{}
	for _, x := range h.Resent {
		times[x.Tag]++
	}
	for tag, n := range h.resentTimes {
		same(a, n, times[tag], "channel %d.%d: redeliveries of %d", s.ID, h.Number, tag)
		delete(times, tag)
	}
	same(a, len(times), 0, "channel %d.%d: redelivered tags that are not counted", s.ID, h.Number)
}

// listsConsumer reports whether c is in a list that is sorted by number.
func listsConsumer(list []*consumer, c *consumer) bool {
	at, found := slices.BinarySearchFunc(list, c, func(x, y *consumer) int { return cmp.Compare(x.Number, y.Number) })
	return found && list[at] == c
}
