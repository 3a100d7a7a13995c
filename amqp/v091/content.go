package v091

import (
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

const (
	classBasic = 60
	// assemblies limits the total size of a connection's partly received messages, in multiples of the
	// maximum message size. Most of their bytes are already in the log.
	assemblies = 50
	// assembliesBuffered is the size of a connection's partly received messages, in multiples of the
	// maximum message size, above which channels pass body data on without first collecting a
	// full piece.
	assembliesBuffered = 4
	// emptyFramesMax limits the empty body frames of one message, which make no progress.
	emptyFramesMax = 16
	// namesKeptBytes limits the scratch space that a channel keeps between messages.
	namesKeptBytes = 4 << 10
)

// assemblyState is the frame that an incomplete message needs next.
type assemblyState uint8

const (
	idle assemblyState = iota
	awaitHeader
	awaitBody
)

// assembly is the incomplete message of one channel.
type assembly struct {
	state     assemblyState
	mandatory bool
	inPieces  bool
	rechecked bool // the remaining frames may have to wait
	empties   uint8
	exchange  uint8  // length of the exchange in names
	key       uint8  // length of the routing key in names
	names     []byte // exchange, routing key and properties, copied from the read buffer
	size      uint64 // announced size of the body
	received  uint64 // bytes of the body so far
	body      []byte // received and not yet encoded as a piece
}

// expects returns a protocol error unless due is the kind of frame that the channel's incomplete
// message needs next. The texts are RabbitMQ's.
func (a *assembly) expects(due assemblyState) *fault {
	if a.state == due {
		return nil
	}
	text := [...]string{
		idle:        "expected method frame, got non method frame instead",
		awaitHeader: "expected content header for class 60, got non content header frame instead",
		awaitBody:   "expected content body, got non content body frame instead",
	}[a.state]
	f := refuse(core.CodeUnexpectedFrame, 0, "%s", text)
	if a.state != idle {
		f.id = wire.IDBasicPublish
	}
	return f
}

// budget counts the received, not the announced, bytes of a connection's incomplete messages.
type budget struct {
	bytes uint64
	spare []byte // a body buffer for the next message of several frames
}

// drop releases an incomplete message.
func (b *budget) drop(a *assembly) {
	b.bytes -= a.received
	if cap(a.body) > cap(b.spare) {
		b.spare = a.body[:0]
	}
	names := a.names[:0]
	if cap(names) > namesKeptBytes {
		names = nil
	}
	*a = assembly{names: names}
}

func (r *receiver) beginPublish(ch *channel, args []byte) *fault {
	if r.incoming == nil {
		r.incoming = new(incoming)
	}
	m := &r.publish
	if m.Decode(args) != nil {
		return decode(m, args)
	}
	if m.Immediate {
		return refuse(core.CodeNotImplemented, m.ID(), "immediate=true")
	}
	a := &ch.content
	a.state = awaitHeader
	a.mandatory = m.Mandatory
	a.exchange = uint8(len(m.Exchange))
	a.key = uint8(len(m.RoutingKey))
	a.names = append(append(a.names[:0], m.Exchange...), m.RoutingKey...)
	return nil
}

// headerFrame handles a content header. It validates the message before any of its body is read.
func (r *receiver) headerFrame(ch *channel, payload []byte) *fault {
	const id = wire.IDBasicPublish
	a := &ch.content
	if fault := a.expects(awaitHeader); fault != nil {
		return fault
	}
	var h wire.ContentHeader
	if err := h.Decode(payload); err != nil {
		return refuse(core.CodeSyntaxError, id, "content header: %v", err)
	}
	if h.Class != classBasic {
		return refuse(core.CodeUnexpectedFrame, id, "expected content header for class %d, got one for class %d instead",
			classBasic, h.Class)
	}
	if h.Weight != 0 {
		return refuse(core.CodeFrameError, id, "content header with weight %d, expected 0", h.Weight)
	}
	if err := message.CheckProperties(h.Properties); err != nil {
		return refuse(core.CodeSyntaxError, id, "content header: %v", err)
	}
	if err := r.intake.CheckSize(h.BodySize); err != nil {
		return refuse(err.Code, id, "%s", err.Text)
	}
	if err := r.intake.CheckProperties(h.Properties); err != nil {
		return refuse(err.Code, id, "%s", err.Text)
	}
	if direct(h.Properties) {
		if ch.replies.queue == "" && r.exact != nil && r.exact.recovering { // the consumer has ended with the lease
			ch.replies.queue = directQueue + "." + r.random()
		}
		var fault *fault
		if h.Properties, fault = ch.nameReplies(h.Properties); fault != nil {
			return fault
		}
	}
	a.state = awaitBody
	a.size = h.BodySize
	a.names = append(a.names, h.Properties...)
	if a.size == 0 {
		r.finishPublish(ch, nil)
	}
	return nil
}

// bodyFrame handles a piece of a body. A body in a single frame is published without buffering.
func (r *receiver) bodyFrame(ch *channel, piece []byte) *fault {
	const id = wire.IDBasicPublish
	a := &ch.content
	if fault := a.expects(awaitBody); fault != nil {
		return fault
	}
	n := uint64(len(piece))
	if n > a.size-a.received {
		return refuse(core.CodeFrameError, id, "body has %d bytes, but the content header announced %d", a.received+n, a.size)
	}
	if n == 0 {
		a.empties++
		if a.empties > emptyFramesMax {
			return refuse(core.CodeFrameError, id, "more than %d empty body frames in one message", emptyFramesMax)
		}
		return nil
	}
	if a.received == 0 && n == a.size && n <= session.PieceBytes {
		r.finishPublish(ch, piece)
		return nil
	}
	return r.gather(ch, piece)
}

// gather buffers body bytes until the message is complete, or there are enough to submit as one
// command.
func (r *receiver) gather(ch *channel, piece []byte) *fault {
	a := &ch.content
	n := uint64(len(piece))
	if fault := r.checkIncomplete(n); fault != nil {
		return fault
	}
	if r.hasPieces(ch.number) {
		return errAmidPieces()
	}
	r.received(a, n)
	if a.body == nil {
		a.body = r.content.spare[:0]
		r.content.spare = nil
	}
	for len(piece) > 0 {
		if len(a.body) == session.PieceBytes {
			r.session.Fragment(ch.number, a.body)
			a.inPieces = true
			a.body = a.body[:0]
		}
		k := min(len(piece), session.PieceBytes-len(a.body))
		a.body = append(a.body, piece[:k]...)
		piece = piece[k:]
	}
	if a.received == a.size {
		r.finishPublish(ch, a.body)
	} else if len(a.body) >= uncopiedFrameBytes && r.content.bytes > assembliesBuffered*r.opts.MaxMessageBytes {
		r.session.Fragment(ch.number, a.body)
		a.inPieces = true
		a.body = nil
	}
	return nil
}

// checkIncomplete returns an error unless the connection's incomplete messages have room for n more bytes.
func (r *receiver) checkIncomplete(n uint64) *fault {
	if limit := assemblies * r.opts.MaxMessageBytes; r.content.bytes+n > limit {
		return refuse(core.CodeResourceError, wire.IDBasicPublish, "incomplete messages of this connection exceed %d bytes", limit)
	}
	return nil
}

// received counts n more bytes of a body.
func (r *receiver) received(a *assembly, n uint64) {
	r.content.bytes += n
	a.received += n
	r.shared.Owes(a.size - a.received)
}

// notePublish records a publish whose result the client will not learn.
func (r *receiver) notePublish(ch *channel) {
	if !ch.confirming && !ch.transacted {
		r.shared.NoteUnconfirmed()
	}
}

func (r *receiver) finishPublish(ch *channel, body []byte) {
	a := &ch.content
	key := int(a.exchange) + int(a.key)
	rec := &r.record // set field by field: a literal would be built and then copied
	rec.Form = message.FormAMQP091
	rec.BodySize = a.size
	rec.Body = body
	rec.Exchange = a.names[:a.exchange]
	rec.RoutingKey = a.names[a.exchange:key]
	rec.Properties = a.names[key:]
	r.notePublish(ch)
	r.session.Publish(ch.number, a.mandatory, a.inPieces, rec)
	*rec = message.Record{}
	r.content.drop(a)
}
