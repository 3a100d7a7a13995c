package endpoint

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/amqp/internal/linger"
	"github.com/understudy-mq/understudy/session"
)

const (
	// unsentBytesMax limits the output that waits in the kernel for the client's window. If the connection ends, its no-ack
	// deliveries return to their queues, and a client that still reads them gets them twice.
	unsentBytesMax = 128 << 10
	// receiptWait is longer than a host delays the acknowledgement of a TCP segment.
	receiptWait     = 250 * time.Millisecond
	receiptInterval = time.Millisecond
)

var _ Socket = (*Conn)(nil)

// noteNoAck prepares the socket once the client has asked for no-ack deliveries. Only the reading goroutine may call it.
func (c *Conn) noteNoAck() {
	s, ok := c.session.(*session.Session)
	if !ok || !s.TakesNoAck() {
		return
	}
	c.closer.Enable()
	c.needsReceipts.Store(c.subscriber == nil) // MQTT's QoS 0 forbids a repeat
	// The queue of a clean MQTT session has a limit, and ends with its connection. It drops less if the kernel takes more.
	if c.subscriber == nil || s.Grant().Expiry > 0 {
		linger.Control(c.transport(), func(fd int) { _ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, unsentBytesMax) })
	}
}

// Unreceived implements Socket. It is safe from any goroutine. Once the socket is closed, only earlier calls count.
func (c *Conn) Unreceived() int {
	if !c.needsReceipts.Load() {
		return 0
	}
	sent := int64(c.sent.Load()) // first, so that a concurrent write cannot count as received
	unacknowledged, open := linger.Unacknowledged(c.transport())
	c.mu.Lock()
	defer c.mu.Unlock()
	if open {
		c.arrived = max(c.arrived, sent-int64(unacknowledged))
	}
	return int(sent - c.arrived)
}

// ReportSoon implements Socket. The delay grows with the time since the last output.
func (c *Conn) ReportSoon() {
	clock := &c.clock
	clock.call(clock.now.Add(min(max(clock.now.Sub(clock.busy)/2, receiptInterval), reportAfter)), c.out)
}

// AwaitReceipt implements Socket. Without it, a client that reads promptly would get its last deliveries twice.
func (c *Conn) AwaitReceipt() {
	for end := time.Now().Add(receiptWait); c.Unreceived() > 0 && !c.isOver() && time.Now().Before(end); {
		time.Sleep(receiptInterval)
	}
}
