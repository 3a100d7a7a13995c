package sidecar

import (
	"bytes"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file reads a node's frames.

// memosBytes limits the state that the sidecar keeps for a node.
const memosBytes = 16 << 20

// scan is the state of reading one link. The frames for the application are gathered at the start of the read
// buffer. They are passed on only when a mark has completed them, because the next node sends the others again.
type scan struct {
	marked, gathered, parsed int // lengths within the unread bytes

	large     batch  // the frames before the gathered ones, if they would have outgrown the read buffer
	announced uint64 // the size of a large message that has no reservation yet

	// The lengths say how many of the replies, and how much of the notes, the mark covers.
	replies                    []reply
	notes                      []byte
	markedReplies, markedNotes int
	refused, markedRefused     uint64 // resent publishes

	mark        exact.Mark
	hasMark     bool
	blocked     bool // as of the gathered frames
	markBlocked bool // as of the mark
	lost        string
	suggested   string // the address of an exact.Move
	closure     closure
}

// readNode passes a node's frames to the application, and returns why it has stopped. After a
// timeout or errMove, it can be called again.
func (c *conn) readNode(l *link, x *scan) error {
	for {
		b := l.unread()
		err := c.scanFrames(l, x, b)
		if x.hasMark {
			if wrong := c.takeMark(l, x, b[:x.marked]); wrong != nil {
				return wrong
			}
		}
		if err != nil {
			return err
		}
		if x.announced > 0 || x.gathered-x.marked >= largeBytes/2 {
			c.keepLarge(x, b[x.marked:x.gathered])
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
		if len(l.unread())+x.large.bytes+len(x.notes) > bufferBytes {
			return c.badNode(l, "too much output without a mark")
		}
		if x.suggested != "" {
			return errMove
		}
		if err := c.awaitNode(l); err != nil {
			return err
		}
	}
}

// keepLarge moves frames without a mark out of the read buffer, and waits for the memory of the rest of their message.
func (c *conn) keepLarge(x *scan, frames []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.listens() {
		c.out.dropped = true
		return
	}
	x.large.add(bytes.Clone(frames), c.s.memory)
	if x.announced > 0 && x.large.reserved == 0 {
		x.large.reserved = c.reserve(c.s.memory.largeOutput, x.announced, &c.out.waiting)
	}
	x.announced = 0
}

func (c *conn) badNode(l *link, problem string) error {
	return c.reportLost("the node " + l.node.address + " has broken the protocol: " + problem)
}

// scanFrames parses the new frames of b.
func (c *conn) scanFrames(l *link, x *scan, b []byte) error {
	var f frame
	for {
		complete, err := f.parse(b[x.parsed:], bufferBytes)
		if err != nil {
			return c.badNode(l, err.Error())
		}
		if !complete {
			return nil
		}
		forwards := f.Channel != 0
		if !forwards {
			forwards, err = c.scanConnectionFrame(l, x, f)
		}
		if err != nil {
			return err
		}
		if forwards {
			x.note(&f)
			if x.gathered != x.parsed {
				copy(b[x.gathered:], f.raw)
			}
			x.gathered += len(f.raw)
		}
		x.parsed += len(f.raw)
	}
}

// note records the replies and the large messages among the frames for the application.
func (x *scan) note(f *frame) {
	if id := f.id(); id != 0 && exact.IsReply(id) {
		x.replies = append(x.replies, reply{f.Channel, id})
	} else if f.Type == wire.FrameHeader && bodySize(&f.Frame) >= largeBytes {
		x.announced = bodySize(&f.Frame)
	}
}

// scanConnectionFrame handles a frame on channel 0, and reports whether it is for the application.
func (c *conn) scanConnectionFrame(l *link, x *scan, f frame) (forwards bool, err error) {
	if kind := exact.KindOf(&f.Frame); kind != exact.KindNone {
		if kind == exact.KindNote {
			x.notes = append(x.notes, f.raw...)
		}
		if !c.scanExtension(l, x, kind, &f.Frame) {
			x.hasMark = false
			return false, c.badNode(l, "a malformed frame")
		}
		return false, nil
	}
	switch id := f.method(); id {
	case wire.IDConnectionClose:
		if !f.decode(&x.closure.ConnectionClose) {
			return false, c.badNode(l, "a malformed close")
		}
		return false, &x.closure
	case wire.IDConnectionCloseOk:
		c.mu.Lock()
		defer c.mu.Unlock()
		if !l.closeSent {
			return false, c.badNode(l, "a reply to no close")
		}
		return false, errClosed
	case wire.IDConnectionBlocked, wire.IDConnectionUnblocked:
		x.blocked = id == wire.IDConnectionBlocked
	}
	return f.Type != wire.FrameHeartbeat, nil
}

// scanExtension reports false for a malformed frame. It ignores the kinds of later versions.
func (c *conn) scanExtension(l *link, x *scan, kind exact.Kind, f *wire.Frame) (ok bool) {
	switch kind {
	case exact.KindMark:
		x.hasMark = true
		x.marked = x.gathered
		x.markBlocked = x.blocked
		x.markedReplies = len(x.replies)
		x.markedNotes = len(x.notes)
		x.markedRefused += x.refused
		x.refused = 0
		x.announced = 0
		return exact.Decode(f, &x.mark) && c.keepMemos(x.mark.Memos)
	case exact.KindHosts:
		var hosts exact.Hosts
		ok = exact.Decode(f, &hosts)
		c.s.nodes.learn(l, hosts.Addresses)
		return ok
	case exact.KindLost:
		notice := exact.Notice{Of: kind}
		ok = exact.Decode(f, &notice)
		x.lost = notice.Reason
		return ok
	case exact.KindAnswer:
		return c.answerQuery(f)
	case exact.KindMove:
		var move exact.Move
		ok = exact.Decode(f, &move)
		x.suggested = move.Address
		return ok
	case exact.KindDiscarded:
		x.refused++
	case exact.KindRetry:
		x.closure.resumable = true
	}
	return true
}

// keepMemos reports false if the memos take too much memory.
func (c *conn) keepMemos(memos []exact.Memo) bool {
	for _, m := range memos {
		old, known := c.memos[m.Key]
		if known {
			c.memoBytes -= cap(old) + chunkOverhead
			delete(c.memos, m.Key)
		}
		if len(m.Data) > 0 {
			data := append(old[:0], m.Data...)
			c.memos[m.Key] = data
			c.memoBytes += cap(data) + chunkOverhead
		}
	}
	clear(memos) // they refer to the read buffer
	return c.memoBytes <= memosBytes
}

// takeMark records the last mark, and passes on the frames before it.
func (c *conn) takeMark(l *link, x *scan, frames []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &x.mark
	// The sidecar drops input by these offsets, so one that is too high would lose publishes that no node has.
	overstates := m.Read > l.sent || m.Stored > m.Read || m.Replicated > m.Stored || m.Answered > c.in.end
	// A count that falls would make the next node repeat deliveries.
	if overstates || m.Received < c.mark.Received {
		return c.badNode(l, "an impossible mark")
	}
	if m.Read > c.mark.Read || m.Stored > c.mark.Stored {
		c.progressed = time.Now()
	}
	if m.Stored > c.mark.Stored {
		c.unblockPublisher()
	}
	if m.Stored > c.mark.Stored || len(frames) > 0 || m.Stored == c.in.end {
		c.linkTimeout = suspicionTimeout
	}
	c.hello.Applied = max(c.hello.Applied, m.Read)
	c.mark = *m
	c.mark.Memos = nil
	if c.out.blocked && !x.markBlocked {
		c.out.unblocked = time.Now()
	}
	c.out.blocked = x.markBlocked
	c.passed += x.large.bytes + len(frames)
	c.s.report.discard(x.markedRefused, "they were resent, and were refused or reached no queue", c.login.vhost)
	if x.markedRefused > 0 && c.hello.RedoEnd > 0 {
		c.noteLostResults()
	}
	x.markedRefused = 0
	c.takeRepliesAndNotes(x)
	c.dropInput()
	c.write(&x.large, frames)
	if x.lost != "" {
		c.noteDivergence(x.lost)
		x.lost = ""
	}
	if m.Read >= l.backlog && c.interrupted.Load() {
		c.endInterruption(l.node.address)
	}
	if c.lost != nil && m.Read >= c.lostFrom {
		c.dismiss(c.lost.frame())
	}
	c.endWatch()
	if c.mayClose() && !l.closeSent {
		c.sendLater()
	}
	c.changed.Broadcast()
	for !c.over && l.broken == nil && c.outputFull() {
		c.changed.Wait()
	}
	return nil
}

// takeRepliesAndNotes records those that the last mark covers. The notes must enter the input before the application
// can acknowledge their deliveries. c.mu is held.
func (c *conn) takeRepliesAndNotes(x *scan) {
	for _, r := range x.replies[:x.markedReplies] {
		c.channels.noteReply(r)
	}
	if x.markedNotes > 0 && c.closeFrame == nil && c.listens() && !c.over {
		c.in.add(x.notes[:x.markedNotes], 0)
	}
	x.replies = append(x.replies[:0], x.replies[x.markedReplies:]...)
	x.notes = append(x.notes[:0], x.notes[x.markedNotes:]...)
}

// dropInput frees the input that no node can need again. c.mu is held.
func (c *conn) dropInput() {
	c.in.dropBefore(c.mark.Replicated)
	c.releaseLargeInput()
	if c.s.memory.full() && c.in.dropBefore(c.mark.Stored) {
		c.s.overflow()
	}
	c.followResults()
}
