package core

import (
	"math"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/ledger"
	"github.com/understudy-mq/understudy/core/internal/ready"
	"github.com/understudy-mq/understudy/core/internal/system"
)

// The fingerprint is the wrapping sum of one hash per row, per ready message and per delivery in
// flight. A sum does not depend on order, so a change only subtracts the object's old hash and adds
// its new one.

// Odd constants with no structure (the first bits of the golden ratio and of xxhash's primes).
const (
	mixA = 0x9e3779b97f4a7c15
	mixB = 0xc2b2ae3d27d4eb4f
	mixC = 0x165667b19e3779f9
	mixD = 0xd6e8feb86659fd93
)

func mix(a, b uint64) uint64 {
	high, low := bits.Mul64(a^mixA, b^mixB)
	return high ^ low
}

// readyHash returns a ready message's contribution to the fingerprint. It ignores the record's log
// location.
func readyHash(q *queue, r *ready.Ref) uint64 { return refHash(q.Vhost, q.ID, r) }

// refHash returns a ready message's contribution to the fingerprint. It takes ids instead of
// objects, so that it works for a deleted queue.
func refHash(vhost, queue uint32, r *ready.Ref) uint64 {
	return mix(mix(r.Number, uint64(r.Size)<<32|uint64(r.Flags)), (uint64(vhost)<<32|uint64(queue))^mixC)
}

// noteHash returns the contribution to the fingerprint of a message's note in a queue.
func noteHash(q *queue, x *ready.Note) uint64 {
	hash := mix(mix(x.Number, uint64(x.Expires)), mix(x.Body, (uint64(q.Vhost)<<32|uint64(q.ID))^mixD))
	if x.Membership == (ready.Membership{}) {
		return hash
	}
	return mix(hash, mix(x.Group, x.Turn))
}

// flightHash returns an unsettled delivery's contribution to the fingerprint.
func flightHash(h *channel, tag uint64, r *ledger.Record) uint64 {
	what := mix(r.Number, uint64(r.Size)<<32|uint64(r.Flags))
	where := mix(h.Session^mixC, tag)
	whom := mix(uint64(r.Queue)<<32|uint64(r.Consumer), uint64(h.Number)^mixD)
	return mix(mix(what, where), whom)
}

// rowHash returns an object's contribution to the fingerprint, which is 0 for deleted and local
// objects.
func (m *View) rowHash(o object) uint64 {
	t := o.state()
	if t.gone || t.local {
		return 0
	}
	m.coder = codec.Coder{Buf: o.key(m.coder.Buf[:0]), Encoding: true, Hashing: true}
	if h, ok := o.(*channel); ok && len(h.Pending)+len(h.Settled) > 0 {
		m.coder.Digest = h.digest()
	}
	o.code(&m.coder)
	t.weight = uint16(min(len(m.coder.Buf)/rowBytes, math.MaxUint16))
	return hashOfEncoded(m.coder.Buf)
}

// hashOfEncoded returns the hash of a row's key and value, which has no log locations.
func hashOfEncoded(row []byte) uint64 { return mix(xxhash.Sum64(row), mixD) }

// changed includes an object in the next checkpoint.
func (m *Machine) changed(o object) {
	if t := o.state(); !t.dirty {
		t.dirty = true
		m.dirty = append(m.dirty, o)
		m.dirtyMessages += messagesIn(o)
	}
}

// settleRows brings the fingerprint up to date at the end of an entry.
func (m *Machine) settleRows() {
	for _, o := range m.touched {
		t := o.state()
		hash := m.rowHash(o)
		m.fingerprint += hash - t.hash
		t.hash = hash
		t.touched = false
		m.changed(o)
		switch x := o.(type) {
		case *queue:
			m.queuesChangedAt[x.changeSlot()] = m.index
			if !x.plain || x.Used != 0 || x.timer.Scheduled() || x.notes.Len() > 0 || x.Behind || x.scans != nil {
				m.schedule(x)
			}
			if p := x.vhost.pulls; p != nil {
				p.restock(x)
			}
		case *vhost:
			if x.pulls != nil {
				m.noteArrivals(x)
			}
		case *channel:
			if len(x.Runs) > 0 || x.timer.Scheduled() {
				m.schedule(x)
			}
		case *delayed:
			m.schedule(x)
		case *session:
			if x.named() {
				m.schedule(x)
			}
		case *storedMessage:
			m.schedule(x)
		case *window:
			m.schedule(x)
		case *streamState:
			m.schedule(x)
		case *exchange:
			x.changedAt = m.index
		case *binding:
			x.changedAt = m.index
		}
	}
	clear(m.touched)
	m.touched = m.touched[:0]
}

// Fingerprint is a hash of the replicated state: equal states have equal fingerprints, however they
// were reached. It is maintained incrementally and costs nothing to read.
func (m *View) Fingerprint() uint64 { return m.fingerprint }

// Recompute is Fingerprint from scratch, in time proportional to the state.
func (m *View) Recompute() uint64 {
	sum := uint64(0)
	m.each(func(o object) {
		if h, ok := o.(*channel); ok {
			h.gathered = gathered{}
		}
		sum += m.rowHash(o)
	})
	return sum + m.refHashes()
}

// refHashes returns the sum of the hashes of ready messages and deliveries in flight.
func (m *View) refHashes() uint64 {
	sum := uint64(0)
	for _, v := range m.vhosts {
		for q := range v.queues.all() {
			q.ready.Each(func(r ready.Ref) { sum += readyHash(q, &r) })
			q.notes.Each(func(x ready.Note) { sum += noteHash(q, &x) })
		}
		for _, x := range v.pendingPurges {
			x.list.Each(func(r ready.Ref) { sum += refHash(v.Vhost, x.Queue, &r) })
		}
	}
	m.sessions.each(func(s *session) {
		for _, h := range s.channels {
			h.flight.Each(func(tag uint64, r *ledger.Record) { sum += flightHash(h, tag, r) })
		}
	})
	return sum
}

// each visits every row of the state. For a packed row, it may pass a copy that is valid only during the visit.
func (m *View) each(visit func(object)) {
	m.eachUnpacked(visit)
	for _, v := range m.vhosts {
		v.eachPackedAnnotations(visit)
		v.eachDelayed(func(x *delayed) {
			if x.packed {
				visit(x)
			}
		})
	}
}

// eachUnpacked visits the objects of the state, except those of packed delayed messages.
func (m *View) eachUnpacked(visit func(object)) {
	visit(&m.header)
	visit(&m.local)
	visit(&m.link)
	for _, n := range m.nodes {
		visit(n)
	}
	for _, v := range m.vhosts {
		visit(v)
		if v.pulls != nil {
			visit(v.pulls)
		}
		visitAll(v.exchanges, visit)
		v.queues.each(func(q *queue) { visit(q) })
		for q := range v.queues.all() {
			visitAll(q.consumers.live(), visit)
			q.eachOfStream(visit)
		}
		visitAll(v.bindings, visit)
		for _, s := range m.sides {
			s.each(v, visit)
		}
		visitAll(v.policies, visit)
		visitAll(v.parameters, visit)
		v.eachStored(func(x *storedMessage) { visit(x) })
		v.delayed.unpacked.each(func(x *delayed) { visit(x) })
		for _, list := range v.keys.lists() {
			list.each(func(k *storedKey) { visit(k) })
		}
		v.eachDeferred(func(x *deferredCommand) { visit(x) })
	}
	m.sessions.each(func(s *session) {
		visit(s)
		visitAll(s.channels, visit)
		visitAll(s.windows, visit)
		visitAll(s.publishers, visit)
		s.subscriber.each(visit)
		s.transcript.each(visit)
	})
	m.traced.each(func(t *traced) { visit(t) })
	system.EachRow(&m.systemTables, func(row system.Row) { visit(m.systemRows[row]) })
}

func visitAll[T object](list []T, visit func(object)) {
	for _, o := range list {
		visit(o)
	}
}

// raiseBasis makes every later Preview depend on the current entry. It is for a rare change that can alter
// an answer without touching the queue, exchange or binding that the command names.
func (m *Machine) raiseBasis() { m.basisFloor = m.index }
