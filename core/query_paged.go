package core

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
)

// Large listings are read in pages, because a query blocks the group's apply goroutine, and with it
// all confirms. query.go lists vhosts, policies and nodes in one call, because there are few.

// Place is the cursor of a paged listing. The zero Place is the start.
//
// An object that exists throughout the listing appears once, except that a binding may appear
// twice. Objects that are created or deleted meanwhile may be missing.
type Place struct {
	Of     Selection
	name   string // the last exchange listed
	id, in uint64 // the last object's number, or its parent's and its own; for bindings, how many remain
	tag    uint64 // the last delivery listed
	begun  bool
	ended  bool
}

// Ended reports whether the listing is complete.
func (p *Place) Ended() bool { return p.ended }

// Queues lists up to limit of a vhost's queues, the oldest first; none for a vhost that the group
// does not have.
func (m *View) Queues(vhost string, at *Place, limit int) []QueueInfo {
	return m.AppendQueues([]QueueInfo{}, vhost, at, limit)
}

// AppendQueues is Queues for a caller that reuses its list.
func (m *View) AppendQueues(list []QueueInfo, vhost string, at *Place, limit int) []QueueInfo {
	part := next(at, m.queuesOf(vhost, at), limit)
	list = slices.Grow(list, len(part))
	for _, q := range part {
		if !q.gone && !isReplies(q.Name) {
			list = append(list, q.info())
		}
	}
	return list
}

// QueueNames is like Queues, but returns only the names.
func (m *View) QueueNames(vhost string, at *Place, limit int) []string {
	part := next(at, m.queuesOf(vhost, at), limit)
	list := make([]string, 0, len(part))
	for _, q := range part {
		if !q.gone && !isReplies(q.Name) {
			list = append(list, q.Name)
		}
	}
	return list
}

// queuesOf returns the list of a vhost's selected queues, which may include deleted ones.
func (m *View) queuesOf(vhost string, at *Place) []*queue {
	switch v := m.vhost[vhost]; {
	case v == nil:
	case at.Of.Kind != OfQueue:
		return v.queues.list
	case v.queueByName[at.Of.Name] != nil:
		return []*queue{v.queueByName[at.Of.Name]}
	}
	return nil
}

// sessionsOf returns the list of a vhost's sessions, which may include ended ones.
func (m *View) sessionsOf(vhost string) []*session {
	if v := m.vhost[vhost]; v != nil {
		return v.sessions.list
	}
	return nil
}

// selects reports whether a listing includes a session.
func (p *Place) selects(s *session) bool { return p.Of.HasSession(s.Connection, s.User, s.Key) }

// Exchanges lists up to limit of a vhost's exchanges, by name; the default exchange is "".
func (m *View) Exchanges(vhost string, at *Place, limit int) (list []ExchangeInfo) {
	v := m.vhost[vhost]
	if v == nil || at.Of.Kind == OfExchange {
		if x, ok := m.Exchange(vhost, at.Of.Name); ok {
			list = append(list, x)
		}
		at.ended = true
		return list
	}
	if !at.begun {
		list = append(list, v.defaultExchangeInfo())
		at.begun = true
	}
	from, there := v.searchExchange(at.name)
	if there {
		from++
	}
	to := min(from+limit-len(list), len(v.exchanges))
	for _, x := range v.exchanges[from:to] {
		list = append(list, x.info(v))
		at.name = x.Name
	}
	at.ended = to == len(v.exchanges)
	return list
}

// Bindings lists up to limit of a vhost's bindings, in no order. It reads their list backwards, so
// that none is skipped when an unbind moves the last element into the gap.
func (m *View) Bindings(vhost string, at *Place, limit int) []BindingInfo {
	v := m.vhost[vhost]
	switch kind := at.Of.Kind; {
	case kind == OfQueue || kind == ToExchange:
		return m.BindingsTo(vhost, at.Of.Name, kind == OfQueue, at, limit)
	case kind == OfExchange || v == nil:
		return m.BindingsOf(vhost, at.Of.Name, at, limit)
	}
	return v.infos(v.bindings, at, limit)
}

// BindingsTo lists the bindings to a queue or an exchange, in pages like Bindings.
func (m *View) BindingsTo(vhost, destination string, toQueue bool, at *Place, limit int) []BindingInfo {
	v := m.vhost[vhost]
	switch {
	case v == nil:
	case toQueue && v.queueByName[destination] != nil:
		return v.infos(v.queueByName[destination].bindings, at, limit)
	case !toQueue && v.exchange[destination] != nil:
		return v.infos(v.exchange[destination].to, at, limit)
	}
	at.ended = true
	return nil
}

// BindingsOf lists the bindings whose source is an exchange, as Bindings does.
func (m *View) BindingsOf(vhost, source string, at *Place, limit int) []BindingInfo {
	v := m.vhost[vhost]
	if v == nil || v.exchange[source] == nil {
		at.ended = true
		return nil
	}
	return v.infos(v.exchange[source].from, at, limit)
}

// HasBindings reports whether an exchange is the source of any binding.
func (m *View) HasBindings(vhost, exchange string) bool {
	v := m.vhost[vhost]
	return v != nil && v.exchange[exchange] != nil && len(v.exchange[exchange].from) > 0
}

func (v *vhost) infos(bindings []*binding, at *Place, limit int) []BindingInfo {
	if !at.begun {
		at.id = uint64(len(bindings))
		at.begun = true
	}
	to := min(int(at.id), len(bindings))
	from := max(0, to-limit)
	list := make([]BindingInfo, 0, to-from)
	for _, b := range bindings[from:to] {
		list = append(list, b.info(v))
	}
	at.id = uint64(from)
	at.ended = from == 0
	return list
}

// Sessions lists a vhost's sessions by id. It examines up to limit of them.
func (m *View) Sessions(vhost string, at *Place, limit int) (list []SessionInfo) {
	for _, s := range next(at, m.sessionsOf(vhost), limit) {
		if !s.gone && !s.reports() && at.selects(s) {
			list = append(list, s.info())
		}
	}
	return list
}

// NamedSession describes the user's session with that key, and reports whether it exists.
func (m *View) NamedSession(vhost, user, key string) (SessionInfo, bool) {
	v := m.vhost[vhost]
	if v == nil || v.byKey[sessionKey{user, key}] == nil {
		return SessionInfo{}, false
	}
	return v.byKey[sessionKey{user, key}].info(), true
}

// Channels lists a vhost's open channels, by session and number. It examines up to limit sessions and channels.
func (m *View) Channels(vhost string, at *Place, limit int) (list []ChannelInfo) {
	var of SessionInfo
	within(at, m.sessionsOf(vhost), channelsOf(at.selects), limit, func(s *session, h *channel) {
		if h.Parked {
			return
		}
		if of.ID != s.ID {
			of = s.info()
		}
		list = append(list, ChannelInfo{
			Session:          of,
			Number:           h.Number,
			Confirm:          h.Confirm,
			Tx:               h.Tx,
			Prefetch:         h.Prefetch,
			GlobalPrefetch:   h.Limit,
			Unacknowledged:   h.flight.Len(),
			Consumers:        len(h.consumers),
			PendingPublishes: len(h.Pending),
			PendingSettles:   len(h.Settled),
		})
	})
	return list
}

// channelsOf returns a function that gives a client session's channels if it matches the predicate,
// and nil otherwise.
func channelsOf(are func(*session) bool) func(*session) []*channel {
	return func(s *session) []*channel {
		if s.gone || s.reports() || !are(s) {
			return nil
		}
		return s.channels
	}
}

// Consumers lists a vhost's consumers, oldest queue first, then oldest consumer first. It examines
// up to limit queues and consumers.
func (m *View) Consumers(vhost string, at *Place, limit int) []ConsumerInfo {
	var list []ConsumerInfo
	add := func(c *consumer) {
		if c.gone {
			return
		}
		q, s := c.queue, c.channel.session
		list = append(list, ConsumerInfo{
			Vhost:         q.vhost.Name,
			Queue:         q.Name,
			Tag:           c.Tag,
			User:          s.User,
			Connection:    s.Connection,
			Node:          s.Node,
			Session:       c.Session,
			Channel:       c.Channel,
			NoAck:         c.NoAck,
			Exclusive:     c.Exclusive,
			Active:        !q.set.SingleActive || q.Active == c.Number,
			Suspended:     c.suspended(),
			SingleActive:  q.set.SingleActive,
			Priority:      c.Priority,
			Prefetch:      c.Limit,
			InFlight:      c.InFlight,
			TimeoutMillis: q.vhost.header.timeoutOf(q, c),
			Arguments:     c.Arguments,
			Reading:       c.reading(),
		})
	}
	if at.Of.Kind != OfChannel {
		ofQueue := func(q *queue) []*consumer { return q.consumers.list }
		within(at, m.queuesOf(vhost, at), ofQueue, limit, func(_ *queue, c *consumer) { add(c) })
		return list
	}
	ofChannel := func(s *session) (sorted []*consumer) {
		if h := s.channel(at.Of.Channel); h != nil && !s.gone && at.selects(s) {
			sorted = slices.SortedFunc(slices.Values(h.consumers), func(a, b *consumer) int { return cmp.Compare(a.Number, b.Number) })
		}
		return sorted
	}
	within(at, m.sessionsOf(vhost), ofChannel, limit, func(_ *session, c *consumer) { add(c) })
	return list
}

// CountDemand counts a queue's consumers of priority 0 or higher, and those among them that have
// credit for another message. It visits up to limit consumers.
func (m *View) CountDemand(vhost, queue string, at *Place, limit int) (consumers, waiting int) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[queue] == nil {
		at.ended = true
		return 0, 0
	}
	for _, c := range next(at, v.queueByName[queue].consumers.list, limit) {
		if c.gone || c.Priority < 0 {
			continue
		}
		consumers++
		if c.Turn != 0 {
			waiting++
		}
	}
	return consumers, waiting
}

// Clients counts a node's consumers, and its open channels that have published, by protocol.
type Clients struct {
	PublishersOf, ConsumersOf [entry.Protocols]int
}

// CountClients adds a node's publishers and consumers to the totals. It examines up to limit of the
// group's sessions and channels.
func (m *View) CountClients(node uint64, to *Clients, at *Place, limit int) {
	within(at, m.sessions.list, channelsOf(func(s *session) bool { return s.Node == node }), limit, func(s *session, h *channel) {
		publishers := 0
		if h.publishes {
			publishers = 1
		}
		p := s.protocol()
		to.PublishersOf[p] += publishers
		to.ConsumersOf[p] += len(h.consumers)
	})
}

// listed is an element of a list that is sorted by a positive number.
type listed interface{ number() uint64 }

func (q *queue) number() uint64    { return uint64(q.ID) }
func (c *consumer) number() uint64 { return uint64(c.Number) }
func (s *session) number() uint64  { return s.ID }
func (h *channel) number() uint64  { return uint64(h.Number) }

// placeIn returns the index at which a number is, or would be, in a sorted list.
func placeIn[T listed](list []T, number uint64) (at int, there bool) {
	return slices.BinarySearchFunc(list, number, func(o T, number uint64) int { return cmp.Compare(o.number(), number) })
}

// elementsAfter returns the elements of a sorted list whose number is greater than last.
func elementsAfter[T listed](list []T, last uint64) []T {
	at, there := placeIn(list, last)
	if there {
		at++
	}
	return list[at:]
}

// next returns the next page of a list, and advances the cursor.
func next[T listed](at *Place, list []T, limit int) []T {
	rest := elementsAfter(list, at.id)
	part := rest[:min(limit, len(rest))]
	if len(part) > 0 {
		at.id = part[len(part)-1].number()
	}
	at.ended = len(part) == len(rest)
	return part
}

// within visits the next page of a two-level listing, such as the channels of sessions. The outer
// objects count towards the page's limit too, because many may be empty.
func within[O, T listed](at *Place, owners []O, has func(O) []T, limit int, visit func(O, T)) {
	from, _ := placeIn(owners, at.id)
	for _, o := range owners[from:] {
		if o.number() != at.id {
			limit--
			if limit < 0 {
				return
			}
			at.id = o.number()
			at.in = 0
		}
		for _, x := range elementsAfter(has(o), at.in) {
			limit--
			if limit < 0 {
				return
			}
			visit(o, x)
			at.in = x.number()
		}
	}
	at.ended = true
}

// placeFormat encodes a Place, because a node without a replica sends its queries to another node.
// The selection follows only if there is one.
const placeFormat, selectionFormat = "%q %d %d %d %t %t", " %d %q %d"

// MarshalBinary implements encoding.BinaryMarshaler.
func (p Place) MarshalBinary() ([]byte, error) {
	b := fmt.Appendf(nil, placeFormat, p.name, p.id, p.in, p.tag, p.begun, p.ended)
	if p.Of.Kind != OfAll {
		b = fmt.Appendf(b, selectionFormat, p.Of.Kind, p.Of.Name, p.Of.Channel)
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (p *Place) UnmarshalBinary(b []byte) error {
	text := bytes.NewReader(b)
	_, err := fmt.Fscanf(text, placeFormat, &p.name, &p.id, &p.in, &p.tag, &p.begun, &p.ended)
	if err == nil && text.Len() > 0 {
		_, err = fmt.Fscanf(text, selectionFormat, &p.Of.Kind, &p.Of.Name, &p.Of.Channel)
	}
	return err
}
