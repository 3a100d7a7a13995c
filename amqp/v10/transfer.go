package v10

import (
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/frontend"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// gatheredMax bounds what the unfinished messages of one connection hold, in octets.
const gatheredMax = 64 << 20

// assembly is a message that comes in several frames.
type assembly struct {
	under    bool // a message is in progress
	id       uint32
	tag      []byte // delivery tag; kept only for an anonymous or a retained terminus
	resumed  bool   // the transfer has resume set, so the message may be a duplicate
	settled  bool
	toTopic  bool        // its `to` is the name of a JMS topic
	octets   uint64      // bytes received so far
	sections []byte      // the encoded sections before the body, once they are complete
	head     amqp10.Head // the parsed sections
	from     int         // offset of the properties section in sections, if there is one
	begun    bool
	lone     uint64 // size of the body's first data section
	data     bool   // the body begins with a data section
	size     uint64 // body bytes already submitted as pieces
	rest     []byte // bytes received and not yet submitted
	held     int    // bytes counted in receiver.gathered
	pieces   bool   // a piece has been submitted
	check    amqp10.Body
	in       *transaction   // the message's transaction, or nil
	sum      *xxhash.Digest // hash of the message, only for a retained terminus
}

// on returns the channel for the current message: its transaction's, or else the link's.
func (l *inLink) on() uint16 {
	if l.message.in != nil {
		return l.message.in.channel
	}
	return l.channel
}

// checkSize refuses a link's current message if the bytes received so far exceed the link's limit.
func (r *receiver) checkSize(l *inLink) *fault {
	const tooLarge = "a message exceeds the maximum size of %d bytes"
	isRequest := l.at.management || l.at.coordinator
	switch {
	case isRequest && l.message.octets > requestMax:
		return refuse(messageSize, tooLarge, requestMax)
	case !isRequest && !r.intake.Fits(l.message.octets):
		return refuse(messageSize, tooLarge, r.opts.MaxMessageBytes)
	}
	return nil
}

// account updates the connection's count of memory for an incomplete message.
func (r *receiver) account(a *assembly) { r.gather(a, cap(a.rest)+len(a.sections)) }

func (r *receiver) gather(a *assembly, held int) {
	if held == a.held {
		return
	}
	if a.held == 0 {
		r.gathering++
	} else if held == 0 {
		r.gathering--
	}
	r.gathered += held - a.held
	a.held = held
	if r.opts.Gathered != nil {
		r.opts.Gathered(r.gathered, r.gathering)
	}
}

func (r *receiver) forget(a *assembly) {
	r.gather(a, 0)
	if a.in != nil {
		delete(a.in.incomplete, a)
	}
	*a = assembly{}
}

// abandon drops the current message, and sends the client state unless that is nil. Submitted
// pieces are discarded by reopening the link's channel. In a transaction, pieces or a refusal
// force a rollback.
func (r *receiver) abandon(l *inLink, state []byte) {
	a := &l.message
	if ref := (entry.Ref{Channel: l.channel}); a.in != nil && (a.pieces || state != nil) {
		a.in.rollbackCause = "one of its messages was refused or aborted"
	} else if a.pieces {
		r.session.Do(&entry.ChannelClose{Ref: ref})
		r.session.Do(&entry.ChannelOpen{Ref: ref})
		r.session.Do(&entry.ConfirmSelect{Ref: ref, NoWait: true})
	}
	r.out.Notify(outcomeNotice{l.link, a.id, state == nil, state})
	r.forget(a)
}

// transfer handles a frame with a message, or a part of one.
func (r *receiver) transfer(s *inSession, x *wire.Transfer, payload []byte) *fault {
	if s.incoming-s.told.Load() >= 2*windowFrames { // twice the window is tolerated, because some clients count inexactly
		return refuse(windowViolation, "a transfer exceeds the session's window of %d", windowFrames)
	}
	s.incoming++
	if !r.intake.Closing() && r.intake.Count(transferBytes+len(payload)) { // a drain counts all input itself
		r.FlowChanged()
	}
	// A late transfer makes a closed window negative, which some clients read as huge.
	if s.incoming-s.renewed >= windowFrames/2 || s.shut {
		r.renewWindow(s)
	}
	l := s.links[x.Handle]
	switch {
	case l == nil && s.gone[x.Handle]:
		return nil
	case l == nil:
		return refuse(unattachedHandle, "transfer on link %d, which is not attached", x.Handle)
	case !l.publisher:
		return refuse(notAllowed, "transfer on link %d, which the client attached as a receiver", x.Handle)
	}
	if l.publishes() {
		r.session.notePublish(l.channel)
	}
	if r.publishCached(l, x, payload) {
		return nil
	}
	if f := r.content(s, l, x, payload); f != nil {
		r.refuseLink(s, l, f)
	}
	return nil
}

// content handles the payload of a transfer frame. A fault ends the link.
func (r *receiver) content(s *inSession, l *inLink, x *wire.Transfer, payload []byte) *fault {
	a := &l.message
	if !a.under {
		if f := r.first(l, x); f != nil {
			return f
		}
	} else if x.DeliveryID.Set && x.DeliveryID.Value != a.id {
		return refuse(notAllowed, "transfer of delivery %d before delivery %d is complete", x.DeliveryID.Value, a.id)
	}
	a.settled = a.settled || x.Settled
	switch {
	// A sender that already knows a resumed delivery's outcome settles it without a payload.
	case x.Aborted, x.Resume && x.Settled && !x.More && a.octets == 0 && len(payload) == 0:
		r.abandon(l, nil)
		return nil
	case !x.More && !l.allows(a.settled):
		return refuse(invalidField, "settled is %v on a link of snd-settle-mode %d", a.settled, l.mode)
	}
	a.octets += uint64(len(payload))
	if f := r.checkSize(l); f != nil {
		return f
	}
	if a.sum != nil {
		_, _ = a.sum.Write(payload) // never fails
	}
	rest := payload
	if x.More || len(a.rest) > 0 || len(payload) > session.PieceBytes {
		a.rest = append(a.rest, payload...)
		r.account(a)
		if r.gathered > gatheredMax {
			return refuse(limitExceeded, "incomplete messages of this connection exceed %d bytes", gatheredMax)
		}
		rest = a.rest
	}
	if x.More && len(a.rest) < session.PieceBytes {
		return r.passEarly(l)
	}
	if l.at.management {
		rest = inOrder(rest)
	}
	return r.submit(s, l, rest, !x.More)
}

// first validates the first transfer of a delivery, and starts its assembly.
func (r *receiver) first(l *inLink, x *wire.Transfer) *fault {
	switch {
	case !x.DeliveryID.Set:
		return refuse(invalidField, "the first transfer of a message has no delivery-id")
	case len(x.DeliveryTag) > tagMax:
		return refuse(invalidField, "a delivery-tag has %d bytes, at most %d are allowed", len(x.DeliveryTag), tagMax)
	case x.MessageFormat.Value != 0:
		return refuse(notImplemented, "message-format %#x is not implemented: send each message by itself, in format 0",
			x.MessageFormat.Value)
	case l.received.Add(1) > l.granted.Load():
		return refuse(transferLimit, "a transfer exceeds the link's credit")
	}
	t, _, f := r.inTransaction(x.State)
	l.message = assembly{under: true, id: x.DeliveryID.Value, in: t, resumed: x.Resume}
	if t != nil && x.More {
		t.incomplete[&l.message] = true
	}
	if l.at.byTo || l.kept != nil {
		l.message.tag = slices.Clone(x.DeliveryTag)
	}
	if l.kept != nil && t == nil {
		l.message.sum = xxhash.New()
	}
	return f
}

// submit passes a complete message, or the full pieces of a large one, to the session.
func (r *receiver) submit(s *inSession, l *inLink, b []byte, whole bool) *fault {
	a := &l.message
	if !a.begun {
		var f *fault
		if b, f = a.begin(b, !whole); f != nil {
			return f
		}
	}
	for (!whole && len(b) >= session.PieceBytes) || len(b) > session.PieceBytes {
		if f := r.submitPiece(l, b[:session.PieceBytes]); f != nil {
			return f
		}
		b = b[session.PieceBytes:]
	}
	if whole {
		return r.finish(s, l, b)
	}
	a.rest = append(a.rest[:0], b...)
	r.account(a)
	return nil
}

// submitPiece passes a piece of a link's message to the session.
func (r *receiver) submitPiece(l *inLink, piece []byte) *fault {
	a := &l.message
	if err := a.check.Take(piece); err != nil {
		return malformed(err)
	}
	switch {
	case a.in != nil && !a.in.takesPiece(l):
	case r.remote:
		size := r.opts.MaxMessageBytes
		if a.lone > a.size { // only a data section says how large the message will be
			size = min(size, a.lone)
		}
		remote, channel := r.session.remoteOf(l.on())
		remote.Piece(channel, frontend.Piece{Lead: a.sections[a.head.Body:], Data: piece, Before: a.size, Rest: size - a.size})
	default:
		r.session.Fragment(l.on(), piece)
	}
	a.size += uint64(len(piece))
	a.pieces = true
	return nil
}

// passEarly passes on less than a full piece, if many messages are incomplete in a sidecar. Its memory would otherwise
// grow with the number of links. A transaction takes the pieces of only one message at a time.
func (r *receiver) passEarly(l *inLink) *fault {
	a := &l.message
	crowded := r.remote && r.gathering > 1 && r.gathered > exact.InterleavedBytes
	if !crowded || len(a.rest) <= len(a.sections) || a.in != nil || l.at.management || l.at.coordinator {
		return nil
	}
	if remote, channel := r.session.remoteOf(l.on()); !remote.TakesPieces(channel) {
		return nil
	}
	b := a.rest
	if !a.begun {
		const dataHeadBytesMax = 16
		var h amqp10.Head
		if amqp10.ParseHead(b, &h) != nil || len(b)-h.Body < h.Body+dataHeadBytesMax { // more input, or the last, decides
			return nil
		}
		var f *fault
		if b, f = a.begin(b, true); f != nil {
			return f
		}
	}
	a.rest = nil
	r.account(a)
	return r.submitPiece(l, b)
}

// begin parses the sections before the body, and returns the body's bytes in b. If keep is set it
// copies the sections, because b is reused before the message is complete.
func (a *assembly) begin(b []byte, keep bool) (body []byte, f *fault) {
	var h amqp10.Head
	bounded := b[:min(len(b), session.PieceBytes+frameMax)] // large frames must not raise the limit
	if err := amqp10.ParseHead(bounded, &h); errors.Is(err, amqp10.ErrIncomplete) && len(b) >= session.PieceBytes {
		return nil, refuse(messageSize, "properties and annotations of the message exceed the limit of %d bytes: move large values to the body",
			session.PieceBytes)
	} else if err != nil {
		return nil, malformed(err)
	}
	if h.Properties != nil {
		a.from = cap(b) - cap(h.Properties)
	}
	at := h.Body
	head, size, data := amqp10.LoneData(b[at:])
	if data {
		a.lone = size
		a.data = true
		at += head
	}
	if err := a.check.Take(b[h.Body:at]); err != nil {
		return nil, malformed(err)
	}
	a.begun = true
	a.sections = b[:at:at]
	a.head = h
	if keep {
		a.sections = slices.Clone(a.sections)
		if err := amqp10.ParseSections(a.sections, &a.head); err != nil {
			return nil, malformed(err)
		}
	}
	return b[at:], nil
}

// finish ends a message whose last octets are b.
func (r *receiver) finish(s *inSession, l *inLink, b []byte) *fault {
	a := &l.message
	err := a.check.Take(b)
	if err == nil {
		err = a.check.Whole()
	}
	if err != nil {
		return malformed(err)
	}
	r.record = message.Record{Form: message.FormSections, Sections: a.sections, BodySize: a.size + uint64(len(b)), Body: b}
	if a.data && a.lone == r.record.BodySize {
		r.record.Form = message.FormData
	}
	switch r.list, err = convert.Properties(r.list[:0], &a.head, r.record.Form); {
	case errors.Is(err, amqp10.ErrMalformed):
		return malformed(err)
	case err != nil:
		return refuse(invalidField, "%v", err)
	}
	r.record.Properties = r.list
	a.toTopic = l.at.byTo && toTopic(a.head.MessageAnnotations)
	switch {
	case l.at.management:
		defer r.forget(a)
		return r.request(s, l, &a.head, b)
	case l.at.coordinator:
		defer r.forget(a)
		return r.control(l, b)
	case r.record.Form == message.FormData:
		l.last.learn(a, r.list)
	}
	return r.publish(l)
}

// publish hands the record of a whole message to the session.
func (r *receiver) publish(l *inLink) *fault {
	a := &l.message
	topic, f := r.address(l, a.head.Properties, a.toTopic)
	if f != nil {
		if !l.at.byTo || a.settled {
			return f
		}
		r.abandon(l, wire.Append(nil, &wire.Rejected{Error: encoded(f)})) // the link stays open, since other messages have other addresses
		return nil
	}
	if a.in == nil {
		l.unsettled.add(a.id, a.settled)
	} else { // accepted at once: a later failure rolls the transaction back
		r.out.Notify(outcomeNotice{l.link, a.id, a.settled, a.in.accepts})
	}
	if a.in != nil && a.pieces {
		a.in.assembling = nil
	}
	switch {
	case a.in != nil && a.in.rollbackCause != "": // its channel can have the pieces of another message
	case a.sum != nil:
		t := r.session.of(l.channel)
		if a.settled {
			t.Presettled()
		}
		t.PublishKnown(terminusChannel, a.pieces, &r.record, a.identity(), !a.resumed)
	default:
		if a.settled {
			r.session.Presettled()
			r.shared.NoteUnconfirmed()
		}
		r.session.Publish(l.on(), !topic, a.pieces, &r.record)
	}
	r.record = message.Record{}
	r.forget(a)
	return nil
}

// destination resolves the `to` address of a message on a link without a target.
func (r *receiver) destination(to []byte, topic bool) (at place, f *fault) {
	address, f := textOf(to)
	if f == nil && address != "" {
		if topic {
			address = topicAddress(address)
		}
		at, f = r.resolve(address, targetOf)
		at.topic = at.topic || topic
	}
	switch {
	case f != nil:
		return at, refuse(preconditionFailed, "'to' of a message: %s", f.text)
	case address == "":
		return at, refuse(preconditionFailed, "a message on a link without a target needs a 'to' address")
	case at.exchange != "" && at.exchange != r.exchange && !r.look.Exchange(r.vhost, at.exchange):
		return at, refuse(notFound, "no exchange '%s' in vhost '%s'", at.exchange, r.vhost)
	}
	r.exchange = at.exchange
	return at, nil
}

// address sets the exchange and routing key in r.record, and checks the message's user-id. topic
// reports whether the message is accepted without a subscriber.
func (r *receiver) address(l *inLink, properties []byte, toTopic bool) (topic bool, f *fault) {
	var user, to, subject []byte
	if properties != nil {
		f := amqp10.FieldsOf(properties)
		_, user, to, subject = f.Next(), f.Next(), f.Next(), f.Next()
	}
	if user != nil {
		name, _ := amqp10.Parse(user)
		if b, _ := name.(amqp10.Binary); !r.intake.AllowsUserID(b) {
			return false, refuse(unauthorized, "the message's user-id is '%s', but the authenticated user is '%s'", b, r.user)
		}
	}
	at := &l.at
	if l.at.byTo {
		var named place
		named, f = r.destination(to, toTopic)
		at = &named
	}
	if f == nil && at.temporary {
		f = r.checkTemporary(at.key)
	}
	if f != nil {
		f.tag = l.message.tag
		return false, f
	}
	exchange, key := at.exchange, at.key
	if at.bySubject {
		key, _ = textOf(subject)
	}
	if len(exchange) > 255 || len(key) > 255 {
		return false, refuse(invalidField, "an exchange name or routing key may have at most 255 bytes")
	}
	r.names = append(append(r.names[:0], exchange...), key...)
	r.record.Exchange = r.names[:len(exchange)]
	r.record.RoutingKey = r.names[len(exchange):]
	if l.at.byTo { // checked here, so that a denial rejects this message and not the link
		if text := r.session.Forbids(&r.record); text != "" {
			return false, &fault{condition: unauthorized, text: text, tag: l.message.tag}
		}
	}
	return at.topic, nil
}
