package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// A subscriber session is a named session for publish/subscribe protocols. Its subscriptions are
// ordinary queues, bindings and consumers. It adds their options, a will, and the state of
// exactly-once transfers.

// The tables of subscriber sessions and their messages.
const (
	tableSubscription codec.Table = iota + 52
	tableHandshakes
	tableStored
)

// subscriber is the additional state of a subscriber session.
type subscriber struct {
	subscriptions []*subscription // by name
	byBinding     []*subscription // the same, in the order of compareBindings
	bytes         int             // total size of the subscriptions
	noLocal       int             // subscriptions that skip the session's own publishes
	handshakes    *handshakes     // nil before the first exactly-once transfer or entry.SubscriberSent
}

// topics is a vhost's state for subscriber sessions.
type topics struct {
	subscribers map[string]*session // by key, whatever the user
	retained    storedMessages      // by exchange and topic
	wills       storedMessages      // by session key

	// filters has the filters of the subscriptions, by their bindings. oddFilters counts the
	// subscriptions whose filters are not plain.
	//
	// Invariant: each list is sorted by compareFilters, and is not empty.
	filters    map[subscribedBinding][]filterUse
	oddFilters int

	sizeLimits int // subscriptions that have a size limit
}

// indexSubscriber makes a new or loaded session a subscriber session, if its key says so.
func (s *session) indexSubscriber() {
	if !strings.HasPrefix(s.Key, entry.SubscriberPrefix) {
		return
	}
	s.subscriber = &subscriber{}
	if s.vhost.subscribers == nil {
		s.vhost.subscribers = map[string]*session{}
	}
	s.vhost.subscribers[s.Key] = s
}

// each visits the rows of a subscriber session. u may be nil.
func (u *subscriber) each(visit func(object)) {
	if u == nil {
		return
	}
	visitAll(u.subscriptions, visit)
	if u.handshakes != nil {
		visit(u.handshakes)
	}
}

// teardownSteps estimates the work of endSubscriber. u may be nil.
func (u *subscriber) teardownSteps() int {
	if u == nil {
		return 0
	}
	return len(u.subscriptions)*stepsRow + u.bytes/rowBytes
}

// endSubscriber deletes the additional rows of an ending session, and makes its will due.
func (s *session) endSubscriber(cx *context) {
	if s.subscriber == nil {
		return
	}
	if w := s.will(); w != nil {
		w.Will.Delay = 0
		s.restartWill(cx)
	}
	s.subscriber.each(func(o object) {
		o.state().gone = true
		cx.touch(o)
	})
	for _, x := range slices.Backward(s.subscriber.subscriptions) { // in this order no list must be shifted
		s.vhost.indexFilter(&x.Subscription, -1)
	}
	s.vhost.noLocal -= s.subscriber.noLocal
	if s.vhost.subscribers[s.Key] == s {
		delete(s.vhost.subscribers, s.Key)
	}
}

// resumable reports whether an attach may resume the session. A subscriber session without an
// expiry ends with its connection, also in a takeover.
func (s *session) resumable() bool { return s.subscriber == nil || s.Expiry > 0 }

// awaitsConsumers reports whether a subscriber session has consumers that are not resumed yet.
// Their deliveries are never requeued, because they would lose their packet ids.
func (s *session) awaitsConsumers() bool {
	return s.subscriber != nil && slices.ContainsFunc(s.channels, func(h *channel) bool { return len(h.byTag) < len(h.consumers) })
}

// subscriberOf is policies.SessionOf for the commands of subscriber sessions.
func (m *Machine) subscriberOf(r *entry.Ref) *session {
	if s := m.sessionOf(r); s != nil && s.subscriber != nil && m.has(feature.Subscribers) {
		return s
	}
	return nil
}

// subscriberChannel is channelOf for the commands of subscriber sessions.
func (m *Machine) subscriberChannel(r *entry.Ref) *channel {
	if m.subscriberOf(r) == nil {
		return nil
	}
	return m.channelOf(r)
}

// applySubscriberOpen prepares a subscriber session for its new connection. loc is the location of
// the will in the log.
func (m *Machine) applySubscriberOpen(x *entry.SubscriberOpen, loc message.Loc) {
	m.steps += stepsDecode
	s := m.subscriberOf(&x.Ref)
	if s == nil {
		return
	}
	ref := x.Ref
	for _, ref.Channel = range [...]uint16{entry.ChannelBestEffort, entry.ChannelReliable} {
		m.applyChannelOpen(&entry.ChannelOpen{Ref: ref}, true)
	}
	h := m.channelOf(&ref)
	if h == nil || m.refusesWill(h, x) {
		return
	}
	h.Confirm = true
	m.replaceWill(s, x, loc)
	m.replyWithState(h, x.Kind())
}

// replyWithState sends a SubscriberState on the session's reliable channel.
func (m *Machine) replyWithState(h *channel, kind entry.Kind) {
	s, recorded := h.session, m.has(feature.RecordedAttempts)
	m.steps += 2*s.subscriber.teardownSteps() + s.subscriber.bytes/4
	if recorded {
		m.steps += (h.flight.Len() + len(h.begun())) * stepsVisit
	}
	e := m.reply(h, kind, false)
	if e == nil {
		return
	}
	state := s.subscriberState()
	if recorded {
		h.describeAttempts(state)
	}
	c := codec.Coder{Encoding: true}
	state.Code(&c)
	e.Text = string(c.Buf)
}

func (m *Machine) applySubscriberUpdate(x *entry.SubscriberUpdate) {
	s := m.subscriberOf(&x.Ref)
	if s == nil {
		return
	}
	if w := s.will(); w != nil && x.CancelWill && w.Due == 0 {
		w.drop(&m.context)
	}
	if x.SetExpiry {
		s.Expiry = x.Expiry
		for _, w := range s.windows {
			m.schedule(w)
		}
		m.touch(s)
	}
}

func (s *session) subscriberState() *SubscriberState {
	x := &SubscriberState{}
	consumed := map[*queue]bool{}
	for _, h := range s.channels {
		for _, c := range h.consumers {
			consumed[c.queue] = true
			x.Consumers = append(x.Consumers, entry.Subscription{Queue: c.queue.Name, Shared: c.queue.Owner == 0, BestEffort: c.NoAck})
		}
	}
	for _, sub := range s.subscriber.subscriptions {
		if b := s.vhost.bindingOf(&sub.Subscription); b != nil && consumed[b.queue] {
			x.Subscriptions = append(x.Subscriptions, sub.Subscription)
		} else {
			x.Broken = append(x.Broken, sub.Subscription)
		}
	}
	if k := s.subscriber.handshakes; k != nil {
		x.Incomplete = k.Incomplete
	}
	return x
}
