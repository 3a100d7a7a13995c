package sidecar

import (
	"bytes"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/frames"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/ledger"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// scan reads one link. The frames for the application are gathered at the start of the read buffer. They are passed on
// only when a mark has completed them, because the next node sends the others again.
type scan struct {
	c *conn
	l *link

	marked, gathered, parsed int // lengths within the unread bytes

	large     state.Batch // the frames before the gathered ones, if they would have outgrown the read buffer
	announced uint64      // the size of a large message that has no reservation yet

	// The lengths say how many of the replies, and how much of the notes, the mark covers.
	replies                    []ledger.Reply
	notes                      []byte
	markedReplies, markedNotes int
	refused                    uint64 // resent publishes after the mark

	event     state.Marked // valid while hasMark is set
	written   state.WrittenNow
	hasMark   bool
	blocked   bool   // as of the gathered frames
	suggested string // the address of an exact.Move
	closure   frames.Closure
}

func newScan(c *conn, l *link) *scan { return &scan{c: c, l: l, blocked: c.status().Blocked} }

// close frees the output that has no mark.
func (x *scan) close() {
	if reserved := x.large.Free(&x.c.s.shared); reserved > 0 {
		x.c.s.large.release(reserved)
	}
}

// read passes the node's frames to the session, and returns why it has stopped. After a timeout or errMove, it can be
// called again.
func (x *scan) read() error {
	for l := x.l; ; {
		b := l.unread()
		err := x.scanFrames(b)
		if x.hasMark {
			if wrong := x.passMark(b[:x.marked]); wrong != nil {
				return x.badNode(wrong.Error())
			}
		}
		if err != nil {
			return err
		}
		if x.announced > 0 || x.gathered-x.marked >= state.LargeBytes/2 {
			x.keepLarge(b[x.marked:x.gathered])
			x.marked = x.gathered
		}
		rest := x.gathered - x.marked
		if x.gathered != x.parsed {
			copy(b[x.parsed-rest:], b[x.marked:x.gathered])
		}
		l.consume(x.parsed - rest)
		x.marked = 0
		x.gathered = rest
		x.parsed = rest
		x.hasMark = false
		if len(l.unread())+x.large.Bytes()+len(x.notes) > x.c.s.shared.Sizes.Buffer {
			return x.badNode("too much output without a mark")
		}
		if x.suggested != "" {
			return errMove
		}
		if err := l.await(x.c); err != nil {
			return err
		}
	}
}

// keepLarge moves frames without a mark out of the read buffer, and waits for the memory of the rest of their message.
func (x *scan) keepLarge(b []byte) {
	c := x.c
	c.mu.Lock()
	defer c.mu.Unlock()
	announced := x.announced
	x.announced = 0
	if c.session.Status().Application != state.Listening {
		c.step(state.Skipped{})
		return
	}
	x.large.Add(bytes.Clone(b), &c.s.shared)
	if announced > 0 && x.large.Reserved == 0 {
		x.large.Reserved = x.l.reserve(c, announced)
	}
}

func (x *scan) badNode(problem string) error {
	if err := x.c.ctx.Err(); err != nil {
		return err
	}
	return x.c.pass(state.Broken{Reason: "the node " + x.l.node.address + " has broken the protocol: " + problem}).Err
}

// scanFrames parses the new frames of b.
func (x *scan) scanFrames(b []byte) error {
	var f frames.Frame
	for {
		complete, err := f.Parse(b[x.parsed:], frames.PayloadBytes)
		if err != nil {
			return x.badNode(err.Error())
		}
		if !complete {
			return nil
		}
		forwards := f.Channel != 0
		if !forwards {
			forwards, err = x.scanConnectionFrame(f)
		}
		if err != nil {
			return err
		}
		if forwards {
			x.note(&f)
			if x.gathered != x.parsed {
				copy(b[x.gathered:], f.Raw)
			}
			x.gathered += len(f.Raw)
		}
		x.parsed += len(f.Raw)
	}
}

// note records the replies and the large messages among the frames for the application.
func (x *scan) note(f *frames.Frame) {
	if id := f.ID(); id != 0 && exact.IsReply(id) {
		x.replies = append(x.replies, ledger.Reply{Channel: f.Channel, ID: id})
	} else if f.Type == wire.FrameHeader && f.BodySize() >= state.LargeBytes {
		x.announced = f.BodySize()
	}
}

// scanConnectionFrame handles a frame on channel 0, and reports whether it is for the application.
func (x *scan) scanConnectionFrame(f frames.Frame) (forwards bool, err error) {
	if kind := exact.KindOf(&f.Frame); kind != exact.KindNone {
		if kind == exact.KindNote {
			x.notes = append(x.notes, f.Raw...)
		}
		if !x.scanExtension(kind, &f.Frame) {
			x.hasMark = false
			return false, x.badNode("a malformed frame")
		}
		return false, nil
	}
	switch id := f.Method(); id {
	case wire.IDConnectionClose:
		if !f.Decode(&x.closure.ConnectionClose) {
			return false, x.badNode("a malformed close")
		}
		return false, &x.closure
	case wire.IDConnectionCloseOk:
		x.c.mu.Lock()
		closeSent := x.c.session.Link().CloseSent
		x.c.mu.Unlock()
		if !closeSent {
			return false, x.badNode("a reply to no close")
		}
		return false, state.ErrClosed
	case wire.IDConnectionBlocked, wire.IDConnectionUnblocked:
		x.blocked = id == wire.IDConnectionBlocked
	}
	return f.Type != wire.FrameHeartbeat, nil
}

// scanExtension reports false for a malformed frame. It ignores the kinds of later versions.
func (x *scan) scanExtension(kind exact.Kind, f *wire.Frame) (ok bool) {
	switch kind {
	case exact.KindMark:
		x.hasMark = true
		x.marked = x.gathered
		x.markedReplies = len(x.replies)
		x.markedNotes = len(x.notes)
		x.event.Blocked = x.blocked
		x.event.Refused += x.refused
		x.refused = 0
		x.announced = 0
		return exact.Decode(f, &x.event.Mark) && x.c.memos.keep(x.event.Memos)
	case exact.KindHosts:
		var hosts exact.Hosts
		ok = exact.Decode(f, &hosts)
		x.c.s.nodes.learn(x.l, hosts.Addresses)
		return ok
	case exact.KindLost:
		notice := exact.Notice{Of: kind}
		ok = exact.Decode(f, &notice)
		x.event.Lost = notice.Reason
		return ok
	case exact.KindAnswer:
		return x.c.answerQuery(f)
	case exact.KindMove:
		var move exact.Move
		ok = exact.Decode(f, &move)
		x.suggested = move.Address
		return ok
	case exact.KindPiece:
		x.event.Pieces = true
	case exact.KindDiscarded:
		x.refused++
	case exact.KindRetry:
		x.closure.Resumable = true
	}
	return true
}

// passMark passes on the last mark with the frames before it, and waits until the session wants more.
func (x *scan) passMark(b []byte) error {
	c, e := x.c, &x.event
	c.mu.Lock()
	defer c.mu.Unlock()
	e.Earlier, e.Frames = &x.large, b
	e.Replies, e.Notes = x.replies[:x.markedReplies], x.notes[:x.markedNotes]
	before := c.session.Status()
	if e.Stored > before.Stored || len(b)+x.large.Bytes() > 0 {
		c.progress++
	}
	if e.Stored > before.Stored || len(b) > 0 || e.Stored == before.End {
		c.linkTimeout = suspicionTimeout
	}
	actions := c.step(e)
	e.Frames, e.Refused, e.Lost = nil, 0, ""
	x.replies = append(x.replies[:0], x.replies[x.markedReplies:]...)
	x.notes = append(x.notes[:0], x.notes[x.markedNotes:]...)
	if app := c.app; actions.Do&state.WriteNow != 0 {
		c.mu.Unlock()
		x.written = state.WrittenNow{Frames: b, Bytes: app.writeNow(b)}
		c.mu.Lock()
		c.step(&x.written)
		x.written.Frames = nil
	}
	for actions.Err == nil && x.l.broken == nil && !c.session.ReadsNode(c.tunnel.awaits()) {
		c.changed.Wait()
	}
	return actions.Err
}
