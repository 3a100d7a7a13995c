package effect

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/codec"
)

// SubscriberState is the state of a subscriber session that a new connection continues from.
type SubscriberState struct {
	Subscriptions []entry.Subscription
	// Broken has the subscriptions whose queue or binding was deleted. A Subscribe restores
	// them.
	Broken []entry.Subscription
	// Consumers describes the consumers to resume. Only Queue, Shared and BestEffort are set.
	Consumers []entry.Subscription
	// Incomplete has the packet ids of the deliveries that were received and not completed, oldest
	// first.
	Incomplete []uint16

	// NextTag is the tag of the next new delivery. Without feature.RecordedAttempts it is 0, and the
	// following fields are not set.
	NextTag uint64
	// Begun has the unsettled deliveries that were certainly sent, and Unsent those that certainly
	// were not. Both are sorted by tag.
	Begun  []entry.Attempt
	Unsent []uint64
	// ReportPending is set if the connection that was taken over has not made its final report.
	ReportPending bool
}

// Code encodes or decodes the state.
func (x *SubscriberState) Code(c *codec.Coder) {
	codec.Each(c, &x.Subscriptions, func(s *entry.Subscription) { CodeSubscription(c, s) })
	codec.Each(c, &x.Broken, func(s *entry.Subscription) { CodeSubscription(c, s) })
	codec.Each(c, &x.Consumers, func(s *entry.Subscription) { CodeSubscription(c, s) })
	codec.Each(c, &x.Incomplete, c.U16)
	if c.Tail(x.NextTag != 0) {
		c.U64(&x.NextTag)
		codec.Each(c, &x.Begun, func(a *entry.Attempt) { CodeAttempt(c, a) })
		c.U64s(&x.Unsent)
		c.Bool(&x.ReportPending)
	}
}

// SubscriberState decodes the reply to an entry.SubscriberOpen or entry.SubscriberSent. Errors wrap ErrRow.
func (e *Effect) SubscriberState() (x SubscriberState, err error) {
	c := codec.Coder{Buf: []byte(e.Text)}
	x.Code(&c)
	return x, c.Err
}

// CodeSubscription encodes or decodes a subscription.
func CodeSubscription(c *codec.Coder, x *entry.Subscription) {
	c.Text(&x.Name)
	c.Text(&x.Exchange)
	c.Text(&x.Queue)
	c.Text(&x.Key)
	c.Bools(&x.Shared, &x.BestEffort, &x.NoLocal)
	c.U64(&x.Options)
}

// CodeAttempt encodes or decodes an attempt to deliver.
func CodeAttempt(c *codec.Coder, x *entry.Attempt) {
	c.U64(&x.Tag)
	c.U8(&x.QoS)
	c.Bool(&x.Retain)
	codec.Each(c, &x.Identifiers, c.U32)
}
