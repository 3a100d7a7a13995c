package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/internal/effect"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/topic"
)

// Limits of one subscriber session.
const (
	subscriptionsMax     = 10_000
	subscriptionBytesMax = 2 << 20 // of all names and keys
	subscribedQueuesMax  = 100     // per channel; each shared subscription has a queue
)

type subscriptionRow struct {
	Session uint64
	entry.Subscription
	retainedScan
}

type subscription struct {
	meta
	subscriptionRow
}

func (x *subscription) key(dst []byte) []byte {
	return append(codec.Key(dst, tableSubscription, x.Session), x.Name...)
}

func (x *subscriptionRow) code(c *codec.Coder) {
	c.U64(&x.Session)
	effect.CodeSubscription(c, &x.Subscription)
	c.U32(&x.Into)
	c.Text(&x.Next)
	c.U64(&x.Newest)
}

func subscriptionBytes(x *entry.Subscription) int {
	return len(x.Name) + len(x.Exchange) + len(x.Queue) + len(x.Key)
}

func searchSubscription(list []*subscription, name string) (at int, ok bool) {
	return slices.BinarySearchFunc(list, name, func(x *subscription, name string) int { return cmp.Compare(x.Name, name) })
}

func withSubscription(list []*subscription, x *subscription) []*subscription {
	at, _ := searchSubscription(list, x.Name)
	return slices.Insert(list, at, x)
}

func withoutSubscription(list []*subscription, x *subscription) []*subscription {
	at, _ := searchSubscription(list, x.Name)
	return slices.Delete(list, at, at+1)
}

// find returns the subscription with a name, or nil.
func (u *subscriber) find(name string) *subscription {
	if at, ok := searchSubscription(u.subscriptions, name); ok {
		return u.subscriptions[at]
	}
	return nil
}

// indexSubscription adds a subscription to (n = 1) or removes it from (n = -1) the lists and counts
// of its session, queue and vhost.
func (s *session) indexSubscription(x *subscription, n int) {
	change := withSubscription
	if n < 0 {
		change = withoutSubscription
	}
	u := s.subscriber
	u.subscriptions = change(u.subscriptions, x)
	u.indexByBinding(x, n)
	u.bytes += n * subscriptionBytes(&x.Subscription)
	s.vhost.indexFilter(&x.Subscription, n)
	if x.NoLocal {
		u.noLocal += n
		s.vhost.noLocal += n
	}
	if q := s.vhost.queue[x.Into]; q != nil {
		q.scans = new(change(q.scanning(), x))
	}
}

// bindingOf returns a subscription's binding, or nil if that was deleted.
func (v *vhost) bindingOf(x *entry.Subscription) *binding {
	return v.binding[bindingIdentity(&bindingRow{Vhost: v.Vhost, Source: x.Exchange, Destination: x.Queue, ToQueue: true, Key: x.Key}, nil)]
}

func (m *Machine) applySubscribe(x *entry.Subscribe) {
	x.Channel = x.DeliveryChannel()
	h := m.subscriberChannel(&x.Ref)
	if h == nil {
		return
	}
	s := h.session
	old := s.subscriber.find(x.Name)
	code, text := h.checkSubscription(x, old)
	if code == CodeOK {
		code, text = m.establish(h, x)
	}
	if e := m.reply(h, x.Kind(), false); e != nil {
		e.Code = code
		e.Text = text
	}
	if code != CodeOK {
		return
	}
	q := s.vhost.queueByName[x.Queue]
	sub := &subscription{subscriptionRow: subscriptionRow{Session: s.ID, Subscription: x.Subscription}}
	switch {
	case x.Shared:
	case x.Retained == entry.RetainedAlways || (x.Retained == entry.RetainedIfNew && old == nil):
		sub.retainedScan = retainedScan{Into: q.ID, Newest: s.vhost.Delayed}
	case old != nil && old.Into != 0:
		sub.retainedScan = retainedScan{q.ID, old.Next, old.Newest}
	}
	if old != nil {
		s.dropSubscription(&m.context, old)
	}
	s.indexSubscription(sub, 1)
	m.steps += stepsObject + len(s.subscriber.subscriptions)/pointersMoved
	m.touch(sub)
	if old != nil {
		m.dismantle(s, old)
	}
	m.sendRetained(q)
}

// checkSubscription refuses a subscription beyond the session's limits. old is the subscription
// that it replaces, or nil.
func (h *channel) checkSubscription(x *entry.Subscribe, old *subscription) (Code, string) {
	u := h.session.subscriber
	if old == nil && (len(u.subscriptions) >= subscriptionsMax || u.bytes+subscriptionBytes(&x.Subscription) > subscriptionBytesMax) {
		return CodeResourceError, fmt.Sprintf("the session has reached the limit of %d subscriptions or %d MiB of their names: "+
			"use wildcards, or more clients", subscriptionsMax, subscriptionBytesMax>>20)
	}
	if h.byTag[x.Queue] == nil && len(h.consumers) >= subscribedQueuesMax {
		return CodeResourceError, fmt.Sprintf("the session has reached the limit of %d queues: use fewer shared subscriptions",
			subscribedQueuesMax)
	}
	return CodeOK, ""
}

// establish creates those of a subscription's queue, consumer and binding that are missing.
func (m *Machine) establish(h *channel, x *entry.Subscribe) (Code, string) {
	m.standIn = standIn{channel: h} // collects the results, so that a refusal does not close the channel
	defer func() { m.standIn = standIn{} }()
	s, result := h.session, &m.standIn.result
	if x.Shared || !s.ownQueue(&m.context, x.Queue) {
		m.applyQueueDeclare(&entry.QueueDeclare{
			Ref: x.Ref, Name: x.Queue, Durable: !x.Shared, Exclusive: !x.Shared, AutoDelete: x.Shared, Arguments: x.Arguments,
		})
	}
	starts := result.Code == CodeOK && h.byTag[x.Queue] == nil
	if starts {
		h.Prefetch = x.Prefetch
		m.touch(h)
		m.applyConsume(&entry.Consume{Ref: x.Ref, Queue: x.Queue, Tag: x.Queue, NoAck: x.BestEffort})
	}
	if result.Code == CodeOK {
		m.applyBind(&entry.Binding{Ref: x.Ref, Source: x.Exchange, Destination: x.Queue, Key: x.Key}, entry.KindQueueBind)
	}
	if result.Code != CodeOK && starts && x.Shared {
		m.leaveShared(h, x.Queue)
	}
	return result.Code, result.Text
}

// ownQueue reports whether a queue exists and is exclusive to the session. The session first takes
// over an unused queue, such as one that was imported from another broker with its messages.
func (s *session) ownQueue(cx *context, name string) bool {
	q := s.vhost.queueByName[name]
	if q == nil {
		return false
	}
	if q.Owner == 0 && q.consumers.len() == 0 && q.stream == nil && q.Holds == 0 && !q.AutoDelete {
		q.Owner = s.ID
		at, _ := searchQueue(s.exclusive, q.ID)
		s.exclusive = slices.Insert(s.exclusive, at, q)
		cx.touch(q)
	}
	return q.Owner == s.ID
}

func (m *Machine) applyUnsubscribe(x *entry.Unsubscribe) {
	h := m.subscriberChannel(&x.Ref)
	if h == nil {
		return
	}
	sub := h.session.subscriber.find(x.Name)
	if e := m.reply(h, x.Kind(), false); e != nil && sub == nil {
		e.Code = CodeNotFound
	}
	if sub != nil {
		h.session.dropSubscription(&m.context, sub)
		m.dismantle(h.session, sub)
	}
}

func (s *session) dropSubscription(cx *context, x *subscription) {
	s.indexSubscription(x, -1)
	if q := s.vhost.queue[x.Into]; q != nil {
		cx.touch(q) // its deadline depends on its scans
	}
	x.gone = true
	cx.touch(x)
}

// dismantle removes a dropped subscription's binding, or the consumer of a shared one, unless
// another subscription of the session uses the same.
func (m *Machine) dismantle(s *session, x *subscription) {
	if !m.has(feature.CheapRemoval) {
		m.steps += len(s.subscriber.subscriptions) * stepsVisit
	}
	if s.subscriber.stillNeeds(x) {
		return
	}
	if x.Shared {
		m.leaveShared(s.channel(x.DeliveryChannel()), x.Queue)
	} else if b := s.vhost.bindingOf(&x.Subscription); b != nil && b.queue.Owner == s.ID {
		m.removeBinding(s.vhost, b)
		m.removeImportedBinding(s.vhost, b)
		m.deleteDoomed(s.vhost)
	}
}

// compareBindings orders subscriptions by queue, exchange, key and name.
func compareBindings(a, b *subscription) int {
	return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Exchange, b.Exchange),
		cmp.Compare(a.Key, b.Key), cmp.Compare(a.Name, b.Name))
}

// indexByBinding adds a subscription to (n = 1) or removes it from (n = -1) the list byBinding.
func (u *subscriber) indexByBinding(x *subscription, n int) {
	at, _ := slices.BinarySearchFunc(u.byBinding, x, compareBindings)
	if n > 0 {
		u.byBinding = slices.Insert(u.byBinding, at, x)
	} else {
		u.byBinding = slices.Delete(u.byBinding, at, at+1)
	}
}

// stillNeeds reports whether a subscription uses the binding of the dropped subscription x, or its
// queue if x is shared. Such a subscription is next to the place that x had.
func (u *subscriber) stillNeeds(x *subscription) bool {
	at, _ := slices.BinarySearchFunc(u.byBinding, x, compareBindings)
	return slices.ContainsFunc(u.byBinding[max(at-1, 0):min(at+1, len(u.byBinding))], func(o *subscription) bool {
		return o.Queue == x.Queue && (x.Shared || (o.Key == x.Key && o.Exchange == x.Exchange))
	})
}

// removeImportedBinding removes a binding that differs from a subscription's only in its arguments,
// where RabbitMQ keeps the options of MQTT 5.0. The choice must not depend on the order of the
// queue's bindings, which differs between replicas.
func (m *Machine) removeImportedBinding(v *vhost, own *binding) {
	if own.queue.bindingsWithArguments == 0 && m.has(feature.CheapRemoval) {
		return
	}
	if len(own.queue.bindings) > 2*subscriptionsMax { // bounds the work
		return
	}
	m.steps += len(own.queue.bindings) * stepsVisit
	var first *binding
	for _, b := range own.queue.bindings {
		if b.source == own.source && b.Key == own.Key && (first == nil || b.identity < first.identity) {
			first = b
		}
	}
	if first != nil {
		m.removeBinding(v, first)
	}
}

// leaveShared ends a channel's consumer of a queue, even if it is not resumed yet. h may be nil.
func (m *Machine) leaveShared(h *channel, queue string) {
	if h == nil {
		return
	}
	m.steps += len(h.consumers) * stepsVisit
	if at := slices.IndexFunc(h.consumers, func(c *consumer) bool { return c.queue.Name == queue }); at >= 0 {
		c := h.consumers[at]
		m.removeConsumer(c)
		c.unlist(&m.context)
		m.resendOrphans(h)
		m.giveBackOwed(c)
		m.autoDelete(c.queue)
	}
}

// skipsOwn reports whether only no-local subscriptions lead a message that the session publishes to
// its own queue. name is the message's publication.topic.
func (u *subscriber) skipsOwn(cx *context, q *queue, routingKey []byte, name string) (skips bool) {
	if u.noLocal == 0 {
		return false
	}
	cx.steps += len(u.subscriptions)*(stepsVisit+len(routingKey)/8+len(name)/64) + u.bytes/4
	key := string(routingKey)
	matches := func(x *subscription) bool {
		if name == "" {
			return topic.KeyMatches(x.Key, key)
		}
		return filterOf(&x.Subscription).Matches(name)
	}
	for _, x := range u.subscriptions {
		if x.Queue != q.Name || !matches(x) {
			continue
		}
		if !x.NoLocal {
			return false
		}
		skips = true
	}
	return skips
}
