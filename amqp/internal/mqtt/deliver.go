package mqtt

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session"
)

// outgoing is the delivery that is being encoded, with buffers for the next one.
type outgoing struct {
	wire.Message
	record    message.Record
	parts     [][]byte // the pieces of a large payload that precede record.Body
	original  []byte   // the publisher's topic, if the routing key does not preserve it
	expired   bool
	expires   int64  // when the message would have expired in its queue, in Unix milliseconds; 0 if unknown
	publisher string // the client id in annotationPublisher, or ""
	matched   []*entry.Subscription

	identifiers []uint32 // of the subscriptions
}

// heldRecordBytes is the size up to which a held delivery keeps its record in memory.
const heldRecordBytes = 16 << 10

func (s *sender) deliverOrHold(e *session.Event) {
	switch {
	case s.owesSuback():
		s.afterSuback = keep(s.afterSuback, e)
	case e.NoAck, len(s.held) == 0 && s.admit(e):
		s.deliver(e, e.Resent)
	default:
		s.held = keep(s.held, e)
	}
}

// keep appends a delivery to a list of those that wait.
func keep(list []session.Event, e *session.Event) []session.Event {
	if len(e.Record) > heldRecordBytes {
		e.Record = nil
	}
	return append(list, *e)
}

// owesSuback reports whether some filters of a SUBSCRIBE have their results, and others have not.
// Small clients fail if a retained message precedes the SUBACK.
func (s *sender) owesSuback() bool { return s.subscribing && len(s.reasons) > 0 }

// deliverAfterSuback continues the deliveries that have waited for a SUBACK, if that was sent.
func (s *sender) deliverAfterSuback() {
	if !s.owesSuback() {
		waiting := s.afterSuback
		s.afterSuback = nil
		s.events(waiting)
	}
}

func (s *sender) deliverHeld() {
	for len(s.held) > 0 && !s.closed && s.admit(&s.held[0]) {
		s.deliver(&s.held[0], true)
		shift(&s.held)
	}
}

// deliver sends a PUBLISH, or drops a message that the client must not get. waited is set if the
// message may have expired since it left its queue.
func (s *sender) deliver(e *session.Event, waited bool) {
	o, err := s.read(e)
	if err != nil {
		if !s.Ending() { // an ended session has released its messages
			s.traced.Logger(s.Log(), e).Error("cannot read a message", "number", e.Number, "error", err)
		}
		endpoint.ReadFailed(s.session, err)
		s.close(wire.Errorf(wire.Unspecified, "cannot read message %d: see the node's log", e.Number))
		return
	}
	first, repeats := s.history.lookUp(e)
	o.Duplicate = repeats
	wanted := s.applyOptions(e, o, first)
	// begun is set if the client probably has the packet id, and mayHaveID if that is possible.
	begun, mayHaveID := first != nil, first != nil
	if repeats && o.QoS > 0 {
		position := s.history.position(e.Name, o.QoS)
		begun = begun || position <= s.window
		mayHaveID = begun || position <= int(s.opts.MQTT.Prefetch) // an earlier connection's window may have been larger
	}
	stale := waited && o.expired && !begun
	mayDouble := repeats && o.QoS == 0
	wanted = wanted && !stale && !mayDouble && o.Size(s.version, int(o.record.BodySize)) <= s.packetBytes
	switch {
	case e.NoAck:
	case !wanted && o.QoS == 2 && mayHaveID:
		s.release(e.Tag)
	case !wanted || o.QoS == 0:
		s.unawaited = append(s.unawaited, e.Tag)
		defer s.awaitWrite(e.Tag)
	default:
		s.awaitAcknowledgement(e.Tag, o)
	}
	if wanted {
		s.traced.Add(e, &o.record)
		s.appendPublish(o)
	}
	if e.NoAck {
		s.reports.Add(e, len(s.buf))
	}
}

// awaitAcknowledgement gives a delivery of QoS 1 or 2 its packet id, and tracks it.
func (s *sender) awaitAcknowledgement(tag uint64, o *outgoing) {
	d := delivery{
		Attempt:    entry.Attempt{Tag: tag, QoS: o.QoS, Retain: o.Retain},
		awaits:     [...]wire.Type{1: wire.Puback, 2: wire.Pubrec}[o.QoS],
		shared:     len(o.matched) > 0 && o.matched[0].Shared,
		unrecorded: len(o.identifiers) <= recordedIdentifiersMax,
	}
	if d.unrecorded {
		d.Identifiers = append(d.Identifiers, o.identifiers...)
	}
	if d.shared && o.QoS == 2 {
		s.mustRecord = true
	}
	o.ID = packetID(tag)
	s.track(o.ID, d)
}

// read loads and converts a delivery's message.
func (s *sender) read(e *session.Event) (*outgoing, error) {
	if s.scratch == nil {
		s.scratch = new(outgoing)
	}
	o := s.scratch
	record, parts, err := s.session.Content(e)
	if err == nil {
		err = message.ParseRecord(record, &o.record)
	}
	if err != nil {
		return nil, err
	}
	o.parts = parts
	core.Render(&o.record, o.takeExpiry(e.Extra))
	o.decode(s.opts.MQTT.Exchange, s.version)
	if trace := s.traced.Context(e, &o.record); trace != "" {
		o.Properties = o.Properties.WithUser(endpoint.HeaderTrace, trace)
	}
	return o, nil
}

// takeExpiry sets o.expires, and returns a delivery's additions without core.RemarkExpires.
func (o *outgoing) takeExpiry(extra *core.Extra) *core.Extra {
	o.expires = 0
	if extra == nil {
		return nil
	}
	remarks, _ := message.ParseTable(extra.Remarks)
	last := len(remarks) - 1
	if last < 0 || remarks[last].Key != core.RemarkExpires {
		return extra
	}
	o.expires, _ = message.Integer(remarks[last].Value)
	rest := *extra
	rest.Remarks = message.AppendTable(nil, remarks[:last])
	return &rest
}

// retainedFor returns the subscription for which a retained message was copied, or "" for any other
// delivery.
func retainedFor(e *session.Event) string {
	if e.Extra == nil || e.Extra.Moved {
		return ""
	}
	remarks, _ := message.ParseTable(e.Extra.Remarks)
	value, _ := remarks.Get(core.RemarkRetained)
	name, _ := value.(string)
	return name
}

// applyOptions adapts a message to its first attempt, or if that is nil to the present subscriptions.
// It reports whether the client gets the message.
func (s *sender) applyOptions(e *session.Event, o *outgoing, first *entry.Attempt) (wanted bool) {
	retained := retainedFor(e)
	wanted = s.match(e.Name, retained, o)
	o.identifiers = o.identifiers[:0]
	if first == nil {
		wanted = s.applySubscriptions(e, o, retained != "") && wanted
	} else {
		o.QoS = first.QoS
		o.Retain = first.Retain
		o.identifiers = append(o.identifiers, first.Identifiers...)
	}
	for _, id := range o.identifiers {
		o.Properties = o.Properties.WithNumber(wire.SubscriptionID, id)
	}
	return wanted
}

// applySubscriptions adapts a message to the options of the subscriptions that match it, and
// reports whether the client gets it. None matches if the subscription has ended, or if the message
// took another route to the queue.
func (s *sender) applySubscriptions(e *session.Event, o *outgoing, retained bool) (wanted bool) {
	if !retained && !s.applyNoLocal(o) {
		return false
	}
	granted, asPublished := byte(0), false
	for _, x := range o.matched {
		granted = max(granted, byte(x.Options&optionQoS))
		asPublished = asPublished || x.Options&optionRetainAsPublished != 0
		o.identify(x)
	}
	if len(o.matched) == 0 { // a subscription with a new QoS has left the message in its former queue
		for _, x := range s.subscriptions.matchTopic(nil, string(o.Topic)) {
			if !x.Shared && (!retained || topic.Shorten(x.Name) == retainedFor(e)) {
				o.identify(x)
			}
		}
	}
	switch {
	case len(o.matched) > 0 || e.NoAck:
	case o.Duplicate: // the first attempt may have had QoS 2
		granted = 2
	default:
		granted = 1
	}
	o.QoS = min(o.QoS, granted)
	o.Retain = retained || (o.Retain && asPublished)
	return true
}

// identify adds a subscription's identifier, if it has one.
func (o *outgoing) identify(x *entry.Subscription) {
	if id := uint32(x.Options >> identifierShift); id != 0 {
		o.identifiers = append(o.identifiers, id)
	}
}

// match sets o.matched to the subscriptions that have led a message to a queue, and restores the
// publisher's topic. retained is the result of retainedFor. match returns false if the user may not
// read the message, which can have entered the queue before a subscription became narrow.
func (s *sender) match(queue, retained string, o *outgoing) (permitted bool) {
	unrelated := func(x *entry.Subscription) bool {
		return x.Queue != queue || (retained != "" && topic.Shorten(x.Name) != retained)
	}
	name := string(o.original)
	if name == "" {
		name = topic.OfKey(string(o.record.RoutingKey))
	}
	o.matched = slices.DeleteFunc(s.subscriptions.matchTopic(o.matched[:0], name), unrelated)
	byTopic := len(o.matched) > 0
	if !byTopic && o.original == nil { // the message may have been routed by its key
		o.matched = slices.DeleteFunc(s.subscriptions.matchKey(o.matched, string(o.record.RoutingKey)), unrelated)
		return true
	}
	if o.original != nil {
		o.Topic = appendOriginal(o.Topic[:0], o.original)
	}
	o.restoreDisallowed(name)
	if o.original == nil {
		return true
	}
	o.matched = slices.DeleteFunc(o.matched, func(x *entry.Subscription) bool {
		return x.Options&entry.OptionNarrow != 0 && !x.Shared && !topic.Filter{Text: x.Name, Narrow: true}.Matches(name)
	})
	return len(o.matched) > 0 || !byTopic
}

func (s *sender) appendPublish(o *outgoing) {
	const aliasBytes = 5 // the property, and the growth of two lengths
	size := int(o.record.BodySize)
	if s.aliases > 0 && o.Size(s.version, size)+aliasBytes <= s.packetBytes {
		s.useAlias(o)
	}
	s.buf = o.AppendHead(s.buf, s.version, size)
	for _, part := range o.parts {
		s.appendPayload(part)
	}
	s.appendPayload(o.record.Body)
}

func (s *sender) appendPayload(b []byte) {
	if s.buf = append(s.buf, b...); len(s.buf) >= endpoint.WriteBytes {
		s.flush()
	}
}

// useAlias replaces a message's topic by its alias. The connection's first topics get the aliases.
func (s *sender) useAlias(o *outgoing) {
	alias, known := s.aliasOf[string(o.Topic)]
	switch {
	case known:
		o.Topic = o.Topic[:0]
	case len(s.aliasOf) >= s.aliases:
		return
	default:
		if s.aliasOf == nil {
			s.aliasOf = map[string]uint16{}
		}
		alias = uint16(len(s.aliasOf) + 1)
		s.aliasOf[string(o.Topic)] = alias
	}
	o.Properties = o.Properties.WithNumber(wire.Alias, uint32(alias))
}

// settleUnawaited settles the deliveries that were dropped or sent at QoS 0.
func (s *sender) settleUnawaited() {
	for tags := s.unawaited; len(tags) > 0; {
		n := 1
		for n < len(tags) && tags[n] == tags[n-1]+1 {
			n++
		}
		s.session.Accept(entry.ChannelReliable, tags[0], tags[n-1])
		tags = tags[n:]
	}
	s.unawaited = s.unawaited[:0]
}
