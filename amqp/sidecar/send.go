package sidecar

import (
	"bytes"
	"cmp"
	"net"
	"time"

	"github.com/understudy-mq/understudy/amqp/internal/exact"
	"github.com/understudy-mq/understudy/amqp/sidecar/internal/state"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// This file writes to a node.

const (
	// joinedBytes is the size up to which several frames are copied into one write.
	joinedBytes = 4 << 10
	// ownHeartbeat applies between the sidecar and the node if the application has no heartbeats.
	ownHeartbeat = 10 * time.Second
)

// sendNow writes what is due for the node, unless another goroutine does so. c.mu is held, and released during the writes.
func (c *conn) sendNow() {
	if l := c.link; l != nil && !l.sending {
		l.sending = true
		l.send(c)
	}
}

// sendLater is sendNow for a goroutine that must not wait for the node. c.mu is held.
func (c *conn) sendLater() {
	l := c.link
	if l == nil || l.sending {
		return
	}
	l.sending = true
	c.spawn(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		l.send(c)
	})
}

// send writes until nothing is left. The caller has set l.sending. c.mu is held, and released during the writes.
func (l *link) send(c *conn) {
	for first := true; c.link == l && l.broken == nil; first = false {
		due := l.nextWrite(c, first)
		if len(due) == 0 {
			break
		}
		l.lastWrite = time.Now()
		c.mu.Unlock()
		_, err := due.WriteTo(l.Conn)
		c.mu.Lock()
		if err != nil { // the link stays open, because the node's reason may be unread
			l.broken = cmp.Or(l.broken, err)
			c.changed.Broadcast()
		}
	}
	l.sending = false
}

// nextWrite returns the frames that are due for the node. c.mu is held.
func (l *link) nextWrite(c *conn, first bool) net.Buffers {
	l.next = state.Sending{First: first, Queries: c.tunnel.takeUnsent()}
	due := c.session.Step(&l.next, time.Now()).Frames
	switch {
	case len(due) > 0: // the node ends the quiet too
		c.s.processes.wake(l)
	case l.pace != l.toldPace && !c.session.Link().CloseSent:
		due = append(due, exact.Append(nil, &exact.Pace{Seconds: uint16(l.pace / time.Second)}))
	case l.beat:
		due = append(due, wire.AppendHeartbeat(nil))
	}
	l.toldPace = l.pace
	l.beat = false
	size := 0
	for _, b := range due {
		size += len(b)
	}
	if len(due) > 1 && size <= joinedBytes {
		due = append(due[:0], bytes.Join(due, nil))
	}
	return due
}

// tick sends a heartbeat if one is due. c.mu is held.
func (l *link) tick(c *conn) {
	peer := c.session.Peer()
	// Only a write can reveal the loss of a node that is not read.
	unread := !c.session.ReadsNode(c.tunnel.awaits()) || l.stopWaiting != nil
	if unread || peer.HeartbeatDue(time.Since(l.lastWrite), cmp.Or(peer.Heartbeat, 2*l.pace, ownHeartbeat)) {
		l.beat = true
		c.sendLater()
	}
	l.tickPace(c)
	l.reviewWait(c)
}
