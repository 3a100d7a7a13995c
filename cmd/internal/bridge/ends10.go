package bridge

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message"
	values "github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	linkName = "bridge"
	// transferBytes is an upper bound for the size of a frame header and a transfer performative.
	transferBytes               = 64
	filterOffset  values.Symbol = "rabbitmq:stream-offset-spec"
)

// source10 receives from an address over AMQP 1.0.
type source10 struct {
	client10
	deliveries chan *parcel
	echoes     task.Signal
	partial    *parcel // the incomplete delivery; owned by the reading goroutine
	partialID  uint32

	// Guarded by mu:
	count     uint32   // the link's delivery count
	unsettled []uint32 // delivery ids, oldest first
	settled   uint64   // the number of settled messages; tags count from 1
}

// source10 attaches a receiver. Without an offset it returns errStream if the address is a stream.
func (w *world) source10(ctx context.Context, at place, from *terminus, by caller, prefetch int, offset any) (*source10, error) {
	s := &source10{deliveries: make(chan *parcel, prefetch), echoes: task.NewSignal()}
	s.event = s.handle
	s.detached = s.lose
	if err := w.open10(ctx, at, by, &s.client10); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := s.subscribe(ctx, from, offset); err != nil {
		s.abort()
		return nil, err
	}
	return s, nil
}

func (s *source10) subscribe(ctx context.Context, from *terminus, offset any) error {
	terminus := &wire.Source{Address: values.Append(nil, from.address), ExpiryPolicy: "session-end"}
	x := &wire.Attach{
		Name:     cmp.Or(from.consumerTag, linkName),
		Receiver: true,
		Target:   wire.Append(nil, &wire.Target{ExpiryPolicy: "session-end"}),
	}
	if n, isNumber := offset.(int64); isNumber && n >= 0 {
		offset = uint64(n)
	}
	if offset != nil {
		terminus.Filter = values.Map{{Key: filterOffset, Value: values.Described{Descriptor: filterOffset, Value: offset}}}
	}
	x.Source = wire.Append(nil, terminus)
	reply, err := s.attach(ctx, x)
	if err == nil {
		err = wire.Decode(reply.Source, terminus)
	}
	if err != nil {
		return err
	}
	// RabbitMQ offers filter expressions on links to streams only.
	switch isStream := (s.ours && terminus.DistributionMode == "copy") ||
		slices.Contains(reply.OfferedCapabilities, "AMQP_FILTEX_PROP_V1_0"); {
	case isStream && offset == nil:
		return errStream
	case !isStream && offset != nil:
		return fmt.Errorf("the address '%s' is no longer a stream", from.address)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count = reply.InitialDeliveryCount.Value
	s.grant(false)
	return nil
}

// grant renews the link's credit. The caller holds mu.
func (s *source10) grant(echo bool) {
	s.frame(&wire.Flow{
		NextIncomingID: wire.Some(s.nextIncoming), IncomingWindow: sessionWindow, OutgoingWindow: sessionWindow, Handle: wire.Some(0),
		DeliveryCount: wire.Some(s.count), LinkCredit: wire.Some(uint32(max(cap(s.deliveries)-len(s.unsettled), 0))), Echo: echo,
	})
}

func (s *source10) lose(reason error) {
	if e, is := errors.AsType[*failure10](reason); is && e.condition == "amqp:resource-deleted" {
		reason = errDeleted
	}
	s.fail(reason)
}

func (s *source10) handle(x wire.Composite, payload []byte) error {
	switch x := x.(type) {
	case *wire.Flow:
		if x.Handle.Set {
			s.echoes.Wake()
		}
	case *wire.Transfer:
		return s.gather(x, payload)
	}
	return nil
}

// gather joins the frames of a delivery.
func (s *source10) gather(x *wire.Transfer, payload []byte) error {
	m := s.partial
	if m == nil {
		m = &parcel{is10: true, body: payload}
		s.partialID = x.DeliveryID.Value
	} else if m.body = append(m.body, payload...); len(m.body) > messageBytesMax {
		return fmt.Errorf("a message has more than %d bytes, the most that a bridge carries", messageBytesMax)
	}
	if s.partial = m; x.More && !x.Aborted {
		return nil
	}
	s.partial = nil
	s.register(m, x.Aborted)
	if !x.Aborted {
		m.received(s.ours)
		s.hand(m, s.deliveries)
	}
	return nil
}

// register counts a received delivery against the link's credit. Unless the sender aborted it, it
// gets the number by which the bridge later settles it.
func (s *source10) register(m *parcel, aborted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	if aborted {
		s.grant(false)
		return
	}
	s.unsettled = append(s.unsettled, s.partialID)
	m.tag = s.settled + uint64(len(s.unsettled))
	m.size = len(m.body)
}

func (s *source10) messages() <-chan *parcel { return s.deliveries }

func (s *source10) countsReturns() bool { return !s.ours }

func (s *source10) settle(m *parcel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.settled < m.tag {
		n := 1
		for s.settled+uint64(n) < m.tag && s.unsettled[n] == s.unsettled[n-1]+1 && s.unsettled[n] != 0 {
			n++
		}
		s.frame(&wire.Disposition{
			Receiver: true,
			First:    s.unsettled[0],
			Last:     wire.Some(s.unsettled[n-1]),
			Settled:  true,
			State:    wire.Append(nil, &wire.Accepted{}),
		})
		s.unsettled = s.unsettled[n:]
		s.settled += uint64(n)
	}
	s.grant(false)
}

func (s *source10) ping(ctx context.Context) error {
	discard(s.echoes)
	s.requestEcho()
	_, err := await(ctx, s.socket, s.echoes)
	return err
}

func (s *source10) requestEcho() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grant(true)
}

// destination10 sends to an address over AMQP 1.0.
type destination10 struct {
	client10
	to      *terminus
	outcome chan answer
	sizeMax uint64 // the maximum message size, 0 for no limit

	// Guarded by mu:
	nextID      uint32      // the next delivery id
	sent        uint64      // messages sent on the current link
	creditLimit uint32      // the first delivery count beyond the credit
	waiting     [][2][]byte // frames beyond the session's window: a head and a payload
}

func (w *world) destination10(ctx context.Context, at place, to *terminus, by caller, prefetch int) (*destination10, error) {
	d := &destination10{to: to, outcome: make(chan answer, answersRoom(prefetch))}
	d.event, d.detached = d.handle, func(reason error) { d.answer(d.outcome, answer{refusal: reason}) }
	return d, w.open10(ctx, at, by, &d.client10)
}

func (d *destination10) open(ctx context.Context) error {
	if err := d.detach(ctx); err != nil {
		return err
	}
	discard(d.outcome)
	d.mu.Lock()
	d.sent = 0
	d.creditLimit = 0
	d.waiting = nil
	d.mu.Unlock()
	reply, err := d.attach(ctx, &wire.Attach{
		Name: linkName, InitialDeliveryCount: wire.Some(0), Source: wire.Append(nil, &wire.Source{ExpiryPolicy: "session-end"}),
		Target: wire.Append(nil, &wire.Target{Address: values.Append(nil, d.to.address), ExpiryPolicy: "session-end"}),
	})
	if err == nil {
		d.sizeMax = reply.MaxMessageSize
	}
	return err
}

func (d *destination10) handle(x wire.Composite, _ []byte) error {
	switch x := x.(type) {
	case *wire.Flow:
		d.flow(x)
		d.answer(d.outcome, answer{})
	case *wire.Disposition:
		d.disposed(x)
	}
	return nil
}

func (d *destination10) flow(x *wire.Flow) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if x.Handle.Set {
		d.creditLimit = x.DeliveryCount.Value + x.LinkCredit.Value
	}
	d.pump()
}

func (d *destination10) disposed(x *wire.Disposition) {
	if !x.Receiver || wire.Is(x.State, wire.CodeReceived) || (x.State == nil && !x.Settled) {
		return
	}
	if !x.Settled {
		d.frame(&wire.Disposition{First: x.First, Last: x.Last, Settled: true, State: x.State})
	}
	d.mu.Lock()
	number := func(id uint32) int64 { return int64(d.sent) + 1 - int64(int32(d.nextID-id)) }
	first := number(x.First)
	last := number(x.Last.Or(x.First))
	d.mu.Unlock()
	refusal := refusalOf(x.State)
	if wire.Is(x.State, wire.CodeRejected) && !d.blames(refusal) && !d.ours && d.to.takesRejectionAsFinal() {
		refusal = nil
	}
	if last > 0 { // otherwise the disposition belongs to an earlier link
		d.answer(d.outcome, answer{first: uint64(max(first, 1)), last: uint64(last), refusal: refusal})
	}
}

// refusalOf converts an AMQP 1.0 delivery outcome to an error, which is nil for accepted.
func refusalOf(state []byte) error {
	var rejected wire.Rejected
	var modified wire.Modified
	switch {
	case wire.Is(state, wire.CodeAccepted):
		return nil
	case wire.Decode(state, &rejected) == nil:
		return errorOf(rejected.Error, errFull) // RabbitMQ 4.2 gives no reason for a full queue
	case wire.Decode(state, &modified) == nil && modified.UndeliverableHere:
		return &failure10{condition: "amqp:not-allowed", text: "the message is undeliverable here"}
	}
	return errors.New("the destination released a message; it may be unroutable")
}

func (d *destination10) answers() <-chan answer { return d.outcome }

func (d *destination10) ready() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.attached && int32(d.creditLimit-uint32(d.sent)) > 0 && len(d.waiting) == 0 && d.remoteLimit != d.nextOutgoing
}

func (d *destination10) obstacle() string {
	if d.ready() {
		return ""
	}
	return "the destination grants no credit; it may be blocking publishers"
}

// messageConditions are the errors that a message itself causes.
var messageConditions = []values.Symbol{
	"amqp:link:message-size-exceeded", "amqp:decode-error", "amqp:invalid-field",
	"amqp:precondition-failed", "amqp:not-allowed", "amqp:not-implemented",
}

func (d *destination10) blames(err error) bool {
	e, is := errors.AsType[*failure10](err)
	return is && (slices.Contains(messageConditions, e.condition) ||
		(e.condition == "amqp:unauthorized-access" && strings.HasPrefix(e.text, "user")))
}

func (d *destination10) send(m *parcel, _ bool) error {
	out, err := m.as10()
	if err != nil {
		return err
	}
	if name, is := strings.CutPrefix(d.to.address, "/exchange/"); is && !strings.Contains(name, "/") && !m.is10 {
		out.setProperty(propertySubject, m.key) // this form of address routes by the subject
	}
	if d.ours {
		out.annotate(convert.Map(message.Table{{Key: headerDedup, Value: m.id}}))
	}
	head, body := out.encode()
	if size := uint64(len(head) + len(body)); d.sizeMax > 0 && size > d.sizeMax {
		return fmt.Errorf("the message has %d bytes, and the destination accepts at most %d", size, d.sizeMax)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queue(head, body)
	d.pump()
	return nil
}

// queue splits a message into frames. The caller holds mu.
func (d *destination10) queue(head, body []byte) {
	x := &wire.Transfer{
		DeliveryID:    wire.Some(d.nextID),
		DeliveryTag:   binary.BigEndian.AppendUint32(nil, d.nextID),
		MessageFormat: wire.Some(0),
		More:          true,
	}
	d.nextID++
	d.sent++
	for room := d.frameMax - transferBytes; x.More; {
		h := min(len(head), room)
		b := min(len(body), room-h)
		x.More = h < len(head) || b < len(body)
		frame, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
		frame = wire.FinishFrame(append(wire.Append(frame, x), head[:h]...), at, b)
		d.waiting = append(d.waiting, [2][]byte{frame, body[:b]})
		head, body = head[h:], body[b:]
	}
}

// pump writes frames as far as the session's window allows. The caller holds mu.
func (d *destination10) pump() {
	for ; len(d.waiting) > 0 && d.attached && d.remoteLimit != d.nextOutgoing; d.waiting = d.waiting[1:] {
		d.write(d.waiting[0][:]...)
		d.nextOutgoing++
	}
}
