package sidecar

import (
	"bytes"
	"cmp"
	"errors"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file carries frames from the application to the node.

// The application is not read while the connection is at one of these limits.
const (
	// These limit the input that the node has not read. The small window applies at Options.MemoryLimit.
	windowBytes      = 8 << 20
	smallWindowBytes = 256 << 10
	windowMethods    = 16384
	// unreportedOutput limits the node's output for which the sidecar has sent no receipt.
	unreportedOutput = 24576
	// bufferBytes limits the input that is not stored, and separately the output that the application has not
	// taken. It leaves room for the largest message.
	bufferBytes = 192 << 20
)

const (
	writeBytes  = 1 << 20 // of input, between two chances for a receipt
	joinedBytes = 4 << 10 // up to this size, a receipt and the input are copied into one write
)

// lateWake is the lateness of a read's timeout from which the sidecar counts as having stood still.
const lateWake = 100 * time.Millisecond

// readApplication reads until the application disconnects, or answers a close.
func (c *conn) readApplication() {
	reason := "the application has disconnected"
	silence := 2 * c.heartbeat()
	if c.s.o.LongJobs && c.local { // the kernel reports the end of a local process
		silence = 0
	}
	reset := false
	for c.takeInput() && c.awaitRoom() {
		if err := c.awaitInput(silence); err != nil {
			reset = errors.Is(err, syscall.ECONNRESET)
			if isTimeout(err) {
				reason = "the application has missed two heartbeats"
			}
			break
		}
	}
	_ = c.app.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left = time.Now()
	if (reset || !c.out.failed.IsZero()) && time.Since(c.in.freed) < dismissTimeout {
		c.s.report.warn("an application's last publishes may be lost", "its socket was closed while the sidecar had no room for them")
	}
	c.setParting((c.hello.Name != "" || !c.outage.IsZero()) && !c.finished && !c.over)
	c.sendLater()
	c.endInput(closeWith(wire.ReplyConnectionForced, "%s", reason).frame())
	c.changed.Broadcast()
}

// awaitInput reads once. The application may be silent for the given time, or for ever if that is 0.
func (c *conn) awaitInput(silence time.Duration) error {
	stalled := false
	for timeout := silence; ; {
		began := time.Now()
		err := c.app.fill(timeout)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if time.Since(began) > timeout+lateWake && !stalled { // its heartbeats may be waiting in the socket
			stalled = true
			continue
		}
		if timeout = silence - c.sinceServed(); timeout <= 0 {
			return err
		}
	}
}

// sinceServed returns for how long the application has had no reason to wait for a node. Some libraries send
// no heartbeats while they wait for a confirm or a reply.
func (c *conn) sinceServed() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.mark.Stored
	if len(c.in.incomplete) > 0 { // such a message is never stored, so a dead application would stay for ever
		taken = c.mark.Read
	}
	if !c.isApplied(taken) && !c.finished {
		return 0
	}
	return time.Since(c.progressed)
}

// takeInput sends the complete frames of the read buffer, and reports whether to read on.
func (c *conn) takeInput() (more bool) {
	payloadMax := min(cmp.Or(c.login.tuning.FrameMax, bufferBytes), bufferBytes)
	b := c.app.unread()
	var f frame
	size, methods := 0, 0
	c.mu.Lock()
	defer c.mu.Unlock()
	c.awaitResults()
	for more = true; more; {
		complete, err := f.parse(b[size:], payloadMax)
		if complete && c.isInput(&f) {
			c.noteInput(&f, c.in.end+uint64(size))
			size += len(f.raw)
			if f.Type == wire.FrameMethod {
				methods++
			}
			if f.Type == wire.FrameHeader || isCommit(&f) {
				c.in.published = c.in.end + uint64(size)
			}
			continue
		}
		if size > 0 && c.closeFrame == nil && !c.over {
			c.in.add(b[:size], methods)
			c.in.requested = c.in.end
			c.followResults()
		}
		c.app.consume(size + len(f.raw))
		if err != nil {
			c.app.consume(len(c.app.unread()))
			c.refuse(wire.ReplyFrameError, err.Error())
		}
		if !complete {
			break
		}
		more = c.takeOwn(&f)
		b = c.app.unread()
		size, methods = 0, 0
	}
	if l := c.link; l != nil && !l.sending && l.sent < c.in.requested {
		l.sending = true
		c.send(l)
	}
	return more
}

func isCommit(f *frame) bool { return exact.CountsAs(f.id()) == wire.IDTxCommit }

// noteInput follows a frame that is about to enter the input log at an offset. c.mu is held.
func (c *conn) noteInput(f *frame, offset uint64) {
	if c.closeFrame != nil || c.over {
		return
	}
	id := f.id()
	c.in.noteIncomplete(f)
	if id == 0 {
		c.in.noteContent(&f.Frame, offset+uint64(len(f.raw)))
		return
	}
	c.in.abandonContent(f.Channel)
	c.channels.noteInput(f.Channel, id, f.Payload[4:], offset, c.in.first)
	id = exact.CountsAs(id)
	if (id == wire.IDBasicCancel || id == wire.IDChannelClose) && !c.outage.IsZero() {
		c.in.cancelled = offset + uint64(len(f.raw))
	}
	switch id {
	case wire.IDBasicGet:
		c.gets = true
	case wire.IDBasicConsume:
		c.noteConsumer(f)
	case wire.IDQueueDeclare, wire.IDQueueBind, wire.IDExchangeDeclare, wire.IDExchangeBind:
		c.in.declared = offset + uint64(len(f.raw))
		c.locks = c.locks || declaresExclusive(f)
	}
}

func declaresExclusive(f *frame) bool {
	var m wire.QueueDeclare
	return f.id() == wire.IDQueueDeclare && m.Decode(f.Payload[4:]) == nil && m.Exclusive
}

// incompleteMessage is a publish whose last frame the application has yet to send.
type incompleteMessage struct {
	channel uint16
	missing uint64 // bytes of the body; 0 before the content header
}

func (l *inputLog) noteIncomplete(f *frame) {
	m := incompleteMessage{channel: f.Channel}
	if i := slices.IndexFunc(l.incomplete, func(x incompleteMessage) bool { return x.channel == f.Channel }); i >= 0 {
		m = l.incomplete[i]
		l.incomplete = slices.Delete(l.incomplete, i, i+1)
	}
	switch f.Type {
	case wire.FrameHeader:
		m.missing = bodySize(&f.Frame)
	case wire.FrameBody:
		m.missing -= min(m.missing, uint64(len(f.Payload)))
	default:
		m.missing = 0
	}
	if m.missing > 0 || f.id() == wire.IDBasicPublish {
		l.incomplete = append(l.incomplete, m)
	}
}

func (c *conn) noteConsumer(f *frame) {
	if !c.consumes {
		c.consumes = true
		c.s.memory.consumers.Add(1)
	}
	var m wire.BasicConsume
	if f.id() == wire.IDBasicConsume && m.Decode(f.Payload[4:]) == nil && m.NoAck {
		c.autoAcks = true
		if tcp, ok := c.app.Conn.(*net.TCPConn); ok {
			_ = tcp.SetWriteBuffer(autoAckSocketBytes) // fails only for a closed socket
		}
	}
}

// isInput reports whether a frame belongs in the input log. c.mu is held.
func (c *conn) isInput(f *frame) bool {
	if f.Channel != 0 || f.Type != wire.FrameMethod {
		return f.Type != wire.FrameHeartbeat && !c.dropsSettlement(f)
	}
	switch f.method() {
	case wire.IDConnectionClose:
		return false
	case wire.IDConnectionCloseOk:
		return c.dismissed.IsZero()
	case wire.IDConnectionUpdateSecret:
		var m wire.ConnectionUpdateSecret
		if f.decode(&m) {
			c.secret = bytes.Clone(m.NewSecret)
		}
	}
	return exact.KindOf(&f.Frame) == exact.KindNone
}

// takeOwn handles a frame that is for the sidecar, and reports whether to read on. c.mu is held.
func (c *conn) takeOwn(f *frame) (more bool) {
	switch id := f.method(); {
	case f.Type == wire.FrameHeartbeat && (f.Channel != 0 || len(f.Payload) > 0):
		c.refuse(wire.ReplyFrameError, "a heartbeat must be empty, and on channel 0")
	case f.Type == wire.FrameHeartbeat, c.dropsSettlement(f):
	case id == wire.IDConnectionCloseOk:
		return false
	case id == wire.IDConnectionClose:
		c.wantsOk = true
		c.endInput(bytes.Clone(f.raw))
	default:
		c.refuse(wire.ReplyCommandInvalid, "unimplemented method")
	}
	return true
}

// refuse closes the connection after bad input. The earlier input is delivered. c.mu is held.
func (c *conn) refuse(code uint16, problem string) {
	if c.closeFrame == nil {
		last := c.badInput(code, problem).frame()
		c.dismiss(last)
		c.endInput(last)
	}
}

// awaitRoom waits until the connection may take more input, and reports false if it has ended.
func (c *conn) awaitRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.over && c.closeFrame == nil && c.inputFull() {
		c.setInputFull(true)
		c.changed.Wait()
	}
	c.admitLargeInput()
	c.setInputFull(false)
	return !c.over
}

// setInputFull records whether the application is read. c.mu is held.
func (c *conn) setInputFull(full bool) {
	if c.in.full != full {
		c.in.full = full
		c.in.freed = time.Now()
		c.reviewReservations()
		c.changed.Broadcast()
	}
}

func (c *conn) inputFull() bool {
	window := uint64(c.s.memory.window())
	if c.finished { // the rest of the socket's input joins the rescue
		return c.in.end-c.mark.Read >= 2*window
	}
	unreported := c.listens() && c.mark.Received-c.out.written >= unreportedOutput
	return c.in.end-c.mark.Read >= window || c.in.methodsAfter(c.mark.Read) >= windowMethods ||
		c.in.end-c.mark.Stored >= bufferBytes || unreported
}

// mayClose reports whether the node may get connection.close. If the reply to that is lost, only the marks
// show that the input was stored. c.mu is held.
func (c *conn) mayClose() bool {
	if c.closeFrame == nil {
		return false
	}
	taken := c.mark.Read // an incomplete message is never stored
	if c.out.blocked || time.Since(c.out.unblocked) < silenceTimeout {
		taken = c.mark.Stored
	}
	// The close would end the deliveries that the application has yet to take.
	return c.isApplied(taken) && !(c.leased && c.out.writing)
}

// isApplied reports whether the input ends at an offset, or else with requests that needed no log entry. c.mu is held.
func (c *conn) isApplied(offset uint64) bool {
	answered := c.mark.Answered == c.in.end && c.lost == nil && c.mark.Stored >= c.hello.RedoEnd
	return offset == c.in.end || answered
}

// sendLater is send for a goroutine that must not wait for the node. c.mu is held.
func (c *conn) sendLater() {
	l := c.link
	if l == nil || l.sending {
		return
	}
	l.sending = true
	c.spawn(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.send(l)
	})
}

// send writes to a node until nothing is left. The caller has set l.sending. c.mu is held, and released during
// the writes.
func (c *conn) send(l *link) {
	for first := true; c.link == l && l.broken == nil && !c.over; first = false {
		unsent := l.sent < max(c.in.requested, l.backlog) || len(c.queries.unsent) > 0
		if !first && !unsent && c.closeFrame == nil && c.listens() && !c.receiptDue(l) {
			break
		}
		frames := c.nextWrite(l)
		if len(frames) == 0 {
			break
		}
		l.lastWrite = time.Now()
		c.mu.Unlock()
		_, err := frames.WriteTo(l.Conn)
		c.mu.Lock()
		if err != nil { // the link stays open, because the node's reason may be unread
			l.broken = cmp.Or(l.broken, err)
			c.changed.Broadcast()
		}
	}
	l.sending = false
}

// nextWrite returns the frames that are due for a node. c.mu is held.
func (c *conn) nextWrite(l *link) (frames net.Buffers) {
	from := l.sent
	if from < c.in.requested || !l.receipted { // a request is answered early only after the receipt of earlier replies
		frames = c.appendReceipt(frames, l)
	}
	frames, l.sent = c.in.appendFrom(frames, from, writeBytes)
	frames = c.appendReceipt(frames, l)
	frames = c.queries.appendUnsent(frames)
	if !l.closeSent && l.sent == c.in.end && c.mayClose() {
		frames = append(frames, c.closeFrame)
		l.closeSent = true
		c.closeSent = true
	}
	switch {
	case len(frames) > 0: // the node ends the quiet too
		c.s.processes.wake(l)
	case l.pace != l.toldPace && !l.closeSent:
		frames = append(frames, exact.Append(nil, &exact.Pace{Seconds: uint16(l.pace / time.Second)}))
	case l.beat:
		frames = append(frames, wire.AppendHeartbeat(nil))
	}
	l.toldPace = l.pace
	l.beat = false
	if len(frames) > 1 && l.sent-from <= joinedBytes {
		frames = append(frames[:0], bytes.Join(frames, nil))
	}
	return frames
}

// appendReceipt appends a receipt if the node's last one is outdated. c.mu is held.
func (c *conn) appendReceipt(frames net.Buffers, l *link) net.Buffers {
	r := c.receipt(l)
	if l.closeSent || (r == l.receipt && l.receipted) {
		return frames
	}
	l.receipt = r
	l.receipted = true
	c.out.unreportedBytes = 0
	return append(frames, exact.Append(make([]byte, 0, 48), new(r)))
}
