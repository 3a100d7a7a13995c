package sidecar

import (
	"bytes"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file carries frames from the node to the application.

const (
	// A receipt travels alone after this much output. Otherwise it waits for input, or for the next tick.
	receiptOutput = 1024
	receiptBytes  = 1 << 20
	// queuedBytes is the output for a slow application at which the node is no longer read. Only streams, gets
	// and returns can reach it, because other deliveries wait for receipts.
	queuedBytes = 24 << 20
	// directWriteTimeout is the longest that the node's reader waits for the application's socket.
	directWriteTimeout = 5 * time.Millisecond
	// memosBytes limits the state that the sidecar keeps for a node.
	memosBytes = 16 << 20
)

// output has the frames that wait for the application.
type output struct {
	queued    net.Buffers
	bytes     int // queued or being written
	writing   bool
	failed    time.Time // when a write failed
	blocked   bool      // the application has had connection.blocked
	unblocked time.Time // when that ended
	lastWrite time.Time

	taken           exact.Receipt // of the output whose write has begun
	unreportedBytes int
}

// scan is the state of reading one link. The frames for the application are gathered at the start of the read
// buffer. They are passed on only when a mark has completed them, because the next node sends the others again.
type scan struct {
	marked, gathered, parsed int // lengths within the unread bytes

	mark        exact.Mark
	hasMark     bool
	blocked     bool // as of the gathered frames
	markBlocked bool // as of the mark
	lost        string
	closure     closure
}

// readNode passes a node's frames to the application, and returns why the link has ended.
func (c *conn) readNode(l *link) error {
	x := &scan{mark: c.mark, blocked: c.out.blocked}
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
		rest := x.gathered - x.marked
		if x.gathered != x.parsed {
			copy(b[x.parsed-rest:], b[x.marked:x.gathered])
		}
		l.consume(x.parsed - rest)
		x.marked = 0
		x.gathered = rest
		x.parsed = rest
		x.hasMark = false
		if len(l.unread()) > bufferBytes {
			return c.badNode(l, "too much output without a mark")
		}
		if err := l.fill(silenceTimeout); err != nil {
			return err
		}
	}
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
		if forwards && x.gathered != x.parsed {
			copy(b[x.gathered:], f.raw)
		}
		if forwards {
			x.gathered += len(f.raw)
		}
		x.parsed += len(f.raw)
	}
}

// scanConnectionFrame handles a frame on channel 0, and reports whether it is for the application.
func (c *conn) scanConnectionFrame(l *link, x *scan, f frame) (forwards bool, err error) {
	if kind := exact.KindOf(&f.Frame); kind != exact.KindNone {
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
	if m.Read > l.sent || m.Stored > m.Read || m.Replicated > m.Stored || m.Answered > c.in.end || m.Received < c.mark.Received {
		return c.badNode(l, "an impossible mark")
	}
	if m.Read > c.mark.Read || m.Stored > c.mark.Stored {
		c.progressed = time.Now()
	}
	c.mark = *m
	c.mark.Memos = nil
	if c.out.blocked && !x.markBlocked {
		c.out.unblocked = time.Now()
	}
	c.out.blocked = x.markBlocked
	c.passed += len(frames)
	c.dropInput()
	c.write(frames)
	if x.lost != "" {
		c.recoverInput(x.lost)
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

// dropInput frees the input that no node can need again. c.mu is held.
func (c *conn) dropInput() {
	c.in.dropBefore(c.mark.Replicated)
	if c.s.buffered.Load() > c.s.o.MemoryLimit && c.in.dropBefore(c.mark.Stored) {
		c.s.report.overflow()
	}
}

// outputFull reports whether the node is not read. An application may read only once its publishes are
// written, so the marks that make room for those must still arrive. c.mu is held.
func (c *conn) outputFull() bool {
	return c.out.bytes >= bufferBytes || (c.out.bytes >= queuedBytes && !c.in.full)
}

// listens reports whether the application still gets frames. c.mu is held.
func (c *conn) listens() bool {
	return c.dismissed.IsZero() && c.left.IsZero() && c.out.failed.IsZero()
}

// write passes frames to the application, and queues those that its socket does not take at once. c.mu is held,
// and released during the write.
func (c *conn) write(frames []byte) {
	o := &c.out
	if !c.listens() {
		return
	}
	if o.writing {
		c.queue(bytes.Clone(frames))
		return
	}
	c.noteTaken(len(frames))
	if len(frames) == 0 {
		return
	}
	now := time.Now()
	o.lastWrite = now
	o.writing = true
	c.mu.Unlock()
	_ = c.app.SetWriteDeadline(now.Add(directWriteTimeout)) // the write reports a closed socket
	n, _ := c.app.Write(frames)                             // writeQueued meets any error but the timeout again
	c.mu.Lock()
	if n < len(frames) {
		o.queued = append(net.Buffers{bytes.Clone(frames[n:])}, o.queued...)
		o.bytes += len(frames) - n
	}
	o.writing = len(o.queued) > 0
	if o.writing {
		c.spawn(c.writeQueued)
	}
}

// queue passes frames to the application without waiting, and keeps the slice. c.mu is held.
func (c *conn) queue(frames []byte) {
	o := &c.out
	if !c.listens() || len(frames) == 0 {
		return
	}
	o.queued = append(o.queued, frames)
	o.bytes += len(frames)
	if !o.writing {
		o.writing = true
		c.spawn(c.writeQueued)
	}
}

func (c *conn) writeQueued() {
	o := &c.out
	_ = c.app.SetWriteDeadline(time.Time{}) // the write reports a closed socket
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(o.queued) > 0 {
		frames, size := o.queued, o.bytes
		o.queued = nil
		if c.listens() {
			c.noteTaken(size)
		}
		c.mu.Unlock()
		_, err := frames.WriteTo(c.app.Conn)
		c.mu.Lock()
		o.lastWrite = time.Now()
		if err != nil {
			o.failed = o.lastWrite
		}
		o.bytes -= size
		c.changed.Broadcast()
	}
	o.writing = false
}

// noteTaken records that the write of all output so far begins. c.mu is held.
func (c *conn) noteTaken(size int) {
	c.out.taken = exact.Receipt{Received: c.mark.Received, Answered: c.mark.Answered}
	c.out.unreportedBytes += size
	if c.link != nil && c.receiptDue(c.link) {
		c.sendLater()
	}
}

func (c *conn) receiptDue(l *link) bool {
	unreported := c.out.taken.Received - l.receipt.Received
	return unreported >= receiptOutput || (unreported > 0 && c.out.unreportedBytes >= receiptBytes)
}
