package v091

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/internal/tunnel"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// This file reads the channels of a tunnel. Its front end has checked every frame, but may not be ours.

const (
	// graceBytes is the input that a tunnel may still send after its publishers are blocked. Credit is never revoked, so
	// those messages are under way. Withholding them would stop the consumers of the same connection.
	graceBytes = 16 << 20
	// sectionsBytesMax limits the sections before the body of a message, as AMQP 1.0's front end does.
	sectionsBytesMax = session.PieceBytes + frameMax
	// keptSectionsBytesMax limits those of a tunnel's incomplete messages together.
	keptSectionsBytesMax = 4 << 20
)

// tunnelInput is the receiver's state of a tunnel.
type tunnelInput struct {
	exact.Tunnel
	client    tunnel.Client
	granted   atomic.Bool // the client may remember a permission
	publishes bool
	blocked   bool // as of the last followFlow
	grace     int  // the rest of graceBytes

	messages  map[uint16]*tunnelMessage // those that need more frames
	keptBytes int                       // of their sections
	single    tunnelMessage             // scratch space
	queries   *tunnelQueries
}

// tunnelMessage is a message whose first body frame has been checked.
type tunnelMessage struct {
	record message.Record
	bodyAt int // where the sections of the body begin
	check  amqp10.Body
}

// tunnelFrame is channelFrame for a tunnel. The state machine ignores the commands of a failed channel, so only a
// closed one is tracked here.
func (r *receiver) tunnelFrame(f *wire.Frame) *fault {
	ch, id := r.channel(f.Channel), frameMethod(f)
	switch {
	case ch.state == closed && id == wire.IDChannelOpen:
		return r.closedChannelFrame(f)
	case ch.state == closed: // the application can settle a delivery of a link that it has detached
		return nil
	}
	if r.mayWait(ch) {
		if r.admitsFor(ch, f) {
			return r.frame(f) // the admitted frames may have closed the channel
		}
		if !r.passesAlarm(f) && r.keepBack(ch, f) {
			return nil
		}
	}
	closes := id == wire.IDChannelClose || id == wire.IDChannelCloseOk
	switch {
	case closes:
		r.session.Do(&entry.ChannelClose{Ref: entry.Ref{Channel: ch.number}, Reply: id == wire.IDChannelClose})
		r.tunnel.dropMessage(ch.number)
		r.shut(ch)
	case ch.state == refused && id == wire.IDChannelOpen:
		return refuse(core.CodeChannelError, id, "second 'channel.open' seen")
	case ch.state == refused, ch.skipped.takes(f):
	case f.Type == wire.FrameMethod:
		return r.tunnelMethod(ch, f.Payload)
	case f.Type == wire.FrameHeader:
		return r.tunnelHeader(ch, f.Payload)
	default:
		return r.tunnelBody(ch, f.Payload)
	}
	return nil
}

// admitsFor lets a settlement unblock a connection that publishes, as AMQP 1.0's front end does. It reports whether
// that has processed withheld frames.
func (r *receiver) admitsFor(ch *channel, f *wire.Frame) bool {
	if !r.tunnel.publishes || !ch.settles(f) {
		return false
	}
	if _, blocked := r.intake.Blocked(); blocked && !r.blocked.admissible {
		r.intake.Exempt()
	}
	if !r.blocked.admissible {
		return false
	}
	r.blocked.settles = true
	return r.admit()
}

// passesAlarm counts a frame during an alarm, and reports whether it is within the grace.
func (r *receiver) passesAlarm(f *wire.Frame) bool {
	t := r.tunnel
	if t.grace > 0 && len(r.blocked.frames) == 0 && !r.intake.OverBudget() { // the grace would exceed a small budget
		if _, blocked := r.opts.Flow.Blocked(r.vhost); blocked {
			t.grace -= len(f.Payload) + wire.FrameOverhead
		}
		return true
	}
	r.intake.Count(len(f.Payload) + wire.FrameOverhead)
	return false
}

// followFlow tells a tunnel's front end at once if publishers are blocked, so that it gives them no credit.
func (r *receiver) followFlow() {
	reason, blocked := r.opts.Flow.Blocked(r.vhost)
	r.tunnel.blocked = blocked
	switch {
	case !blocked:
		r.tunnel.grace = graceBytes
	case !r.blocked.notified:
		r.blocked.notified = true
		r.shared.Blocked.Store(true)
		r.out.Notify(&wire.ConnectionBlocked{Reason: reason})
	}
}

func (r *receiver) tunnelMethod(ch *channel, payload []byte) *fault {
	id, args, ok := wire.SplitMethod(payload)
	switch {
	case !ok:
		return noMethod(&wire.Frame{Type: wire.FrameMethod, Payload: payload})
	case id == exact.NoteID && r.exact.redo != nil:
		return r.reinstate(ch, payload)
	case id == exact.PieceID:
		return r.pieceFrame(ch, args)
	case ch.content.state != idle:
		return ch.content.expects(idle)
	case r.leavesOut(ch, id, args):
		return nil
	}
	switch id {
	case wire.IDBasicPublish:
		r.exact.beginMessage(ch)
		r.tunnel.publishes = true
		return r.beginPublish(ch, args)
	case wire.IDChannelOpen, wire.IDConfirmSelect, wire.IDTxSelect, wire.IDTxCommit:
		m := wire.New(id)
		if fault := decode(m, args); fault != nil {
			return fault
		}
		return r.method(ch, m)
	}
	cmd, err := r.tunnel.client.Command(ch.number, id, args)
	if err != nil {
		return refuse(core.CodeCommandInvalid, id, "method %d of class %d is not valid in a tunnel: %v", id.Method(), id.Class(), err)
	}
	r.doTunnelled(cmd)
	return nil
}

func (r *receiver) doTunnelled(cmd entry.Addressed) {
	switch x := cmd.(type) {
	case *entry.Modify:
		if len(x.Remarks) == 0 {
			r.session.Settle(x.Channel, x.Outcome, x.Multiple, x.First, x.Last)
			return
		}
	case *entry.ReaderNote:
		r.session.Note(x)
		return
	case *entry.Progress:
		r.session.DoLater(cmd)
		return
	}
	r.session.Do(cmd)
}

// tunnelHeader handles the header of a message, whose body frames have all of its sections.
func (r *receiver) tunnelHeader(ch *channel, payload []byte) *fault {
	const id = wire.IDBasicPublish
	a := &ch.content
	if fault := a.expects(awaitHeader); fault != nil {
		return fault
	}
	var h wire.ContentHeader
	if h.Decode(payload) != nil || h.Class != exact.Class || h.BodySize == 0 || len(h.Properties) > 128 {
		return refuse(core.CodeSyntaxError, id, "malformed content header in a tunnel")
	}
	if err := r.intake.CheckSize(h.BodySize); err != nil {
		return refuse(core.CodeContentTooLarge, id, "%s", err.Text)
	}
	a.state = awaitBody
	a.size = h.BodySize
	a.names = append(a.names, h.Properties...)
	return nil
}

// tunnelBody handles a piece of a message. Each but the last has session.PieceBytes, after the first one's sections.
func (r *receiver) tunnelBody(ch *channel, piece []byte) *fault {
	const id = wire.IDBasicPublish
	a, t := &ch.content, r.tunnel
	if fault := a.expects(awaitBody); fault != nil {
		return fault
	}
	size := uint64(len(piece))
	if size > a.size-a.received || (size < a.size && r.checkIncomplete(size) != nil) {
		return refuse(core.CodeFrameError, id, "a message is longer than its header says, or too many are incomplete")
	}
	first, last := a.received == 0, size == a.size-a.received
	if !last && r.hasPieces(ch.number) {
		return errAmidPieces()
	}
	m := t.messages[ch.number]
	if first {
		var fault *fault
		if m, fault = r.beginTunnelled(ch, piece, last, false); fault != nil {
			return fault
		}
		piece = piece[len(m.record.Sections):]
	}
	err := m.check.Take(piece)
	if err == nil && last {
		err = m.check.Whole()
	}
	if len(piece) > session.PieceBytes || (!last && len(piece) < session.PieceBytes) {
		err = errors.New("a body frame has a wrong size")
	}
	if err != nil {
		return refuse(core.CodeSyntaxError, id, "malformed message in a tunnel: %v", err)
	}
	r.received(a, size)
	if !last {
		r.session.Fragment(ch.number, piece)
		a.inPieces = true
		return nil
	}
	m.record.Body = piece
	r.publishTunnelled(ch, &m.record)
	return nil
}

// beginTunnelled checks the sections at the start of a message, and derives its properties from them.
func (r *receiver) beginTunnelled(ch *channel, b []byte, whole, alone bool) (*tunnelMessage, *fault) {
	t := r.tunnel
	m := &t.single
	*m = tunnelMessage{record: message.Record{Properties: m.record.Properties[:0]}}
	var head amqp10.Head
	if err := m.parse(b, alone, ch.content.size, &head); err != nil {
		return nil, refuse(core.CodeSyntaxError, wire.IDBasicPublish, "malformed message in a tunnel: %v", err)
	}
	if head.Properties != nil {
		fields := amqp10.FieldsOf(head.Properties)
		fields.Next()
		if user := fields.Next(); user != nil {
			value, _ := amqp10.Parse(user)
			if name, _ := value.(amqp10.Binary); !r.intake.AllowsUserID(name) {
				const format = "the message's user-id is '%s', but the authenticated user is '%s'"
				return nil, refuse(core.CodeAccessRefused, wire.IDBasicPublish, format, name, r.user)
			}
		}
	}
	if whole {
		return m, nil
	}
	kept := &tunnelMessage{record: m.record, check: m.check}
	kept.record.Sections = append([]byte(nil), m.record.Sections...)
	*m = tunnelMessage{}
	if t.messages == nil {
		t.messages = map[uint16]*tunnelMessage{}
	}
	t.messages[ch.number] = kept
	t.keptBytes += len(kept.record.Sections)
	if t.keptBytes > keptSectionsBytesMax {
		return nil, refuse(core.CodeResourceError, wire.IDBasicPublish, "too many messages of a tunnel are incomplete")
	}
	return kept, nil
}

// parse reads the start of a message of size bytes. alone says that b has nothing of the body.
func (m *tunnelMessage) parse(b []byte, alone bool, size uint64, head *amqp10.Head) (err error) {
	parse := amqp10.ParseHead
	if alone {
		parse = amqp10.ParseSections
	}
	if err := parse(b[:min(len(b), sectionsBytesMax)], head); err != nil {
		return err
	}
	m.bodyAt = head.Body
	at := head.Body
	header, lone, data := amqp10.LoneData(b[at:])
	if data {
		at += header
	}
	if err := m.check.Take(b[head.Body:at]); err != nil {
		return err
	}
	rec := &m.record
	rec.Sections = b[:at]
	rec.BodySize = size - uint64(at)
	rec.Form = message.FormSections
	if data && lone == rec.BodySize {
		rec.Form = message.FormData
	}
	rec.Properties, err = convert.Properties(rec.Properties, head, rec.Form)
	return err
}

func (r *receiver) publishTunnelled(ch *channel, rec *message.Record) {
	a, t := &ch.content, r.tunnel
	key := int(a.exchange) + int(a.key)
	rec.Exchange = a.names[:a.exchange]
	rec.RoutingKey = a.names[a.exchange:key]
	var duplicates exact.Duplicates
	duplicates.Code(exact.Decoder(a.names[key:]))
	if duplicates.Presettled {
		r.session.Presettled()
	}
	if t.Part != "" && len(duplicates.ID) > 0 {
		r.session.PublishKnown(ch.number, a.inPieces, rec, duplicates.ID, duplicates.First)
	} else {
		r.session.Publish(ch.number, a.mandatory, a.inPieces, rec)
	}
	t.dropMessage(ch.number)
	t.single = tunnelMessage{record: message.Record{Properties: t.single.record.Properties}}
	r.content.drop(a)
}

func (t *tunnelInput) dropMessage(channel uint16) {
	if m := t.messages[channel]; m != nil {
		t.keptBytes -= len(m.record.Sections)
		delete(t.messages, channel)
	}
}

// checkPart returns an error unless a key is one that AMQP 1.0's front end gives the session of a link.
func checkPart(key string) error {
	if key != "" && !strings.HasPrefix(key, "sender\u00a0") && !strings.HasPrefix(key, "receiver\u00a0") {
		return fmt.Errorf("%.64q does not name the session of a link", key)
	}
	return nil
}
