package v091

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/session"
)

// This file repeats the input that the promotion of an asynchronous standby has lost. core/exact_redo.go has the
// state machine's half.

// noteDeliveries is the most deliveries that one exact.Note names.
const noteDeliveries = 256

// redo is the state of a session until its resent input is applied.
type redo struct {
	exact.Hello
	requests map[uint16]exact.Requests
	seenTags map[uint16]uint64 // by channel, the highest delivery tag that the client has
	mode     entry.Redo        // the state machine's, after the commands so far
}

// modeOf returns how the frame at an offset is applied.
func (d *redo) modeOf(f *wire.Frame, offset uint64) entry.Redo {
	requests, listed := d.requests[f.Channel]
	doneBefore := d.Applied
	if id := frameMethod(f); id != 0 && exact.HasReply(id, f.Payload[4:]) {
		doneBefore = d.End
		if listed {
			doneBefore = requests.Unanswered
		}
	}
	closed := offset < requests.Closed
	return entry.Redo{Again: offset < doneBefore || closed, Closed: closed}
}

// again reports whether a lost primary has applied the current frame, and the client has its reply. x may be nil.
func (x *exactInput) again() bool { return x != nil && x.redo != nil && x.redo.mode.Again }

func (r *receiver) setRedoMode(mode entry.Redo) {
	if d := r.exact.redo; d.mode != mode {
		d.mode = mode
		r.session.Do(&mode)
	}
}

// skipSeenTags keeps a channel from assigning a tag that the client knows for another message. The notes normally
// do that, but a primary sends none before it knows of its standby.
func (r *receiver) skipSeenTags(channel uint16) {
	d := r.exact.redo
	if tag := d.seenTags[channel]; tag != 0 {
		r.session.Do(&entry.Reinstate{Ref: entry.Ref{Channel: channel}, Tag: tag})
		delete(d.seenTags, channel)
	}
}

// advanceRedo ends a submit of repeated input.
func (r *receiver) advanceRedo() {
	x := r.exact
	r.setRedoMode(entry.Redo{})
	if x.stored() >= x.redo.End {
		for _, channel := range slices.Sorted(maps.Keys(x.redo.seenTags)) {
			r.skipSeenTags(channel)
		}
		x.redo = nil
	}
}

// redoFrame prepares a frame of repeated input, and reports false for a note whose channel is closed.
func (r *receiver) redoFrame(f *wire.Frame) bool {
	x := r.exact
	r.setRedoMode(x.redo.modeOf(f, x.current))
	id := frameMethod(f)
	if id == wire.IDChannelOpen && !x.again() {
		delete(x.redo.seenTags, f.Channel)
	}
	return id != exact.NoteID || (f.Channel <= r.channelMax && r.channel(f.Channel).state != closed)
}

// reinstate repeats the deliveries of a note.
func (r *receiver) reinstate(ch *channel, payload []byte) *fault {
	var note exact.Note
	ok := exact.Decode(&wire.Frame{Type: wire.FrameMethod, Payload: payload}, &note)
	if !ok || len(note.Numbers) > noteDeliveries || len(note.Source) > math.MaxUint8 {
		return refuse(core.CodeSyntaxError, 0, "malformed note of an exact session")
	}
	d := r.exact.redo
	cmd := entry.Reinstate{Ref: entry.Ref{Channel: ch.number}, NoAck: note.NoAck}
	switch {
	case note.NoAck && (d.Unwritten || d.Incomplete): // the application may lack those messages, or the cluster their results
	case note.Get:
		cmd.Queue = note.Source
	default:
		cmd.Consumer = note.Source
	}
	for i, number := range note.Numbers {
		cmd.Tag = note.FirstTag + uint64(i)
		cmd.Number = number
		r.session.Do(&cmd)
	}
	return nil
}

// leavesOut reports whether a resent method is ignored, because it could now remove other messages than it did
// the first time.
func (r *receiver) leavesOut(ch *channel, id wire.ID, args []byte) bool {
	x := r.exact
	switch exact.CountsAs(id) {
	case wire.IDQueuePurge, wire.IDQueueDelete, wire.IDExchangeDelete, wire.IDQueueUnbind, wire.IDExchangeUnbind:
		// A request that still waits for its reply may take effect at any time. Any other is done for its application.
		done := x.again() || (x.current < x.doubtful && !exact.HasReply(id, args))
		if done && !x.recovering {
			r.reportLeftOut(ch, exact.CountsAs(id))
		}
		return done || x.recovering
	case wire.IDBasicGet:
		if x.redo != nil && !x.again() {
			r.skipSeenTags(ch.number)
		}
		return x.again() || x.recovering // if the get has had a message, a note follows
	}
	return false
}

// reportLeftOut makes the client close its application's connection, whose request is not honoured.
func (r *receiver) reportLeftOut(ch *channel, id wire.ID) {
	text := fmt.Sprintf("a standby was promoted without its %v, which is not repeated because that could remove newer messages", id)
	r.session.Do(&entry.Redo{Again: true})
	r.exact.session.Refuse(ch.number, entry.KindRedo, &session.Error{Code: core.CodePreconditionFailed, Text: text})
	var mode entry.Redo
	if d := r.exact.redo; d != nil {
		mode = d.mode
	}
	r.session.Do(&mode)
}

// seededNames returns a source of generated names that depends only on a secret and on the request's offset, so
// that a repeated request gets the name that the client already has.
func (x *exactInput) seededNames(seed string) func() string {
	var offset, count uint64
	return func() string {
		if offset != x.current {
			offset = x.current
			count = 0
		}
		count++
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s", offset, count, seed))
		return base64.RawURLEncoding.EncodeToString(sum[:16])
	}
}

// canRedo reports whether a connection continues if a promotion loses an event that its client has seen.
func (x *exactOutput) canRedo(e *session.Event) bool {
	if e.Command == entry.KindCredit && e.Count == 0 { // a repeated drain could give up another amount of credit
		return false
	}
	switch e.Kind {
	case core.EffectConfirmed, core.EffectDelivered, core.EffectGot, core.EffectGetEmpty, core.EffectReply, core.EffectStatus:
		return true
	}
	return false
}

// noteDelivery adds a delivery from a queue to the note that precedes the next mark.
func (s *sender) noteDelivery(e *session.Event) {
	n := &s.exact.note
	if endpoint.OfStream(e.Tag) {
		return
	}
	get := e.Kind == core.EffectGot
	sameSource := n.Channel == e.Channel && n.Source == e.Name && n.NoAck == e.NoAck && n.Get == get
	if !sameSource || e.Tag != n.FirstTag+uint64(len(n.Numbers)) || len(n.Numbers) == noteDeliveries {
		s.sendNote()
		*n = exact.Note{Channel: e.Channel, Source: e.Name, Get: get, NoAck: e.NoAck, FirstTag: e.Tag, Numbers: n.Numbers}
	}
	n.Numbers = append(n.Numbers, e.Number)
}

func (s *sender) sendNote() {
	if n := &s.exact.note; len(n.Numbers) > 0 {
		s.buf = exact.Append(s.buf, n)
		*n = exact.Note{Numbers: n.Numbers[:0]}
	}
}
