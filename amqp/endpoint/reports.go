package endpoint

import (
	"io"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// A channel's written deliveries are reported to the state machine when they reach one of these
// limits.
const (
	reportCount = 500
	// reportCountSettled applies to deliveries that the client settles. A settlement also proves that
	// they were written, and usually comes sooner.
	reportCountSettled = 1500
	reportBytes        = 1 << 20
)

// Socket tells Reports how much of the output has arrived. Only the writing goroutine may use it.
type Socket interface {
	// Unreceived returns an upper bound of the written bytes that the client's host has not acknowledged.
	Unreceived() int
	// ReportSoon asks for another call of Sender.Report, because a consumer's window may wait for those bytes.
	ReportSoon()
	// AwaitReceipt waits briefly until the client's host has all written bytes.
	AwaitReceipt()
}

// Reports batches the notifications to the state machine that a session's deliveries have reached
// the client. It belongs to the writing goroutine.
type Reports struct {
	// Socket delays the report of a no-ack delivery until the client's host has it. If it is nil, a successful write is enough.
	Socket Socket

	channels []unreported // indexed by channel number
	some     []uint16     // channels with unreported deliveries
	underway []underway   // the no-ack deliveries that are not known to have arrived, in the order of the output
	written  int          // bytes in all writes
	failed   bool         // a write has failed
}

// underway is a delivery whose last byte has the number end in the output.
type underway struct {
	tag     uint64
	end     int
	channel uint16
}

// underwayKept is the largest capacity of an empty Reports.underway that outlasts a report of all channels.
const underwayKept = 64

type unreported struct {
	count, bytes int
	tag          uint64 // of the last delivery
	arrived      uint64 // the highest tag before the first that is underway, as of the last check
	told         uint64 // the tag of the last report, if that was partial
	limit        int    // the count that triggers a report
	noAck        bool   // one of them is a no-ack delivery
	leftOut      bool   // see LeaveOut
}

func (x *unreported) due() bool { return x.count >= x.limit || x.bytes >= reportBytes }

func (r *Reports) of(channel uint16) *unreported {
	if int(channel) >= len(r.channels) {
		r.channels = append(r.channels, make([]unreported, int(channel)+1-len(r.channels))...)
	}
	return &r.channels[channel]
}

// Add counts a delivery that was encoded. unwritten is the number of bytes that then wait for the next write.
func (r *Reports) Add(e *session.Event, unwritten int) {
	if r.failed {
		return
	}
	x := r.of(e.Channel)
	if e.NoAck {
		x.noAck = true
		r.underway = append(r.underway, underway{e.Tag, r.written + unwritten, e.Channel})
	}
	if x.count == 0 {
		r.some = append(r.some, e.Channel)
		x.limit = reportCountSettled
	}
	if e.NoAck || !e.Windowed {
		x.limit = reportCount
	}
	x.count++
	x.bytes += int(e.Size)
	x.tag = e.Tag
}

// WriteOut writes buf to w, unless failed holds an earlier error. It returns an empty buffer for
// reuse, and the first error.
func (r *Reports) WriteOut(w io.Writer, buf []byte, failed error) ([]byte, error) {
	if len(buf) > 0 && failed == nil {
		var n int
		n, failed = w.Write(buf)
		r.Wrote(n, failed)
	}
	if cap(buf) > 4*WriteBytes {
		return nil, failed
	}
	return buf[:0], failed
}

// Wrote records the result of a write.
func (r *Reports) Wrote(n int, err error) {
	r.written += n
	r.failed = err != nil
}

// check finds the deliveries that have arrived, and returns the number of bytes that may not have. A no-ack delivery that is
// reported before it has arrived is lost if the node or the connection fails.
func (r *Reports) check() (unreceived int) {
	if r.Socket != nil && len(r.underway) > 0 {
		unreceived = r.Socket.Unreceived()
	}
	r.underway = slices.DeleteFunc(r.underway, func(d underway) bool { return d.end <= r.written-unreceived })
	for _, number := range r.some {
		r.channels[number].arrived = r.channels[number].tag
	}
	for _, d := range slices.Backward(r.underway) {
		r.channels[d.channel].arrived = d.tag - 1
	}
	return unreceived
}

// flush writes the encoded deliveries, and gives those of a channel a moment to arrive.
func (r *Reports) flush(channel uint16, write func()) {
	write()
	r.check()
	if x := &r.channels[channel]; r.Socket != nil && x.arrived < x.tag {
		r.Socket.AwaitReceipt()
		r.check()
	}
}

// LeaveOut records that no further delivery of a channel is written.
func (r *Reports) LeaveOut(channel uint16) { r.of(channel).leftOut = true }

// Finish makes the last report about a channel that has ended. It must precede the frame that lets the client use
// the channel's number again. write writes the deliveries that are encoded.
func (r *Reports) Finish(channel uint16, s Session, write func()) {
	if int(channel) >= len(r.channels) {
		return
	}
	if own, ok := s.(*session.Session); ok && (r.channels[channel].noAck || r.channels[channel].leftOut) {
		r.flush(channel, write)
		own.Unsent(channel, r.channels[channel].arrived)
	}
	r.Drop(channel)
}

// Fail is Finish for a channel that the broker closes. The state machine may still have it open, and would then
// ignore the last report.
func (r *Reports) Fail(channel uint16, s Session, write func()) {
	if int(channel) >= len(r.channels) || !r.channels[channel].noAck || !ReturnsUnsent(s) {
		r.Finish(channel, s, write)
		return
	}
	r.flush(channel, write)
	r.Tell(true, s)
	r.Finish(channel, s, write)
	r.LeaveOut(channel) // so that the report is repeated when the state machine has closed the channel
}

// ReturnsUnsent is session.Session.ReturnsUnsent, and false for any other session.
func ReturnsUnsent(s Session) bool {
	own, ok := s.(*session.Session)
	return ok && own.ReturnsUnsent()
}

// Drop forgets the deliveries of a channel that is closed.
func (r *Reports) Drop(channel uint16) {
	if int(channel) < len(r.channels) {
		r.channels[channel] = unreported{}
		r.underway = slices.DeleteFunc(r.underway, func(d underway) bool { return d.channel == channel })
	}
}

// Tell reports the arrived deliveries of each channel that has reached a limit, or with all of
// every channel. It returns whether unreported deliveries remain. It drops errors, because they
// mean that the session has ended, which session.Endpoint.Closed reports.
func (r *Reports) Tell(all bool, s Session) (left bool) {
	if !all && !slices.ContainsFunc(r.some, func(number uint16) bool { return r.channels[number].due() }) {
		return len(r.some) > 0
	}
	unreceived := r.check()
	gone := false
	r.some = slices.DeleteFunc(r.some, func(number uint16) bool {
		x := &r.channels[number]
		if x.count == 0 || gone || (!all && !x.due()) {
			return x.count == 0
		}
		if x.arrived > x.told {
			gone = s.Written(number, x.arrived) != nil
		}
		if x.arrived == x.tag {
			*x = unreported{leftOut: x.leftOut}
			return true
		}
		x.told = x.arrived
		x.count = min(x.count, int(x.tag-x.arrived))
		x.bytes = min(x.bytes, unreceived)
		if r.Socket != nil && x.due() {
			r.Socket.ReportSoon()
		}
		return false
	})
	if all && len(r.underway) == 0 && cap(r.underway) > underwayKept {
		r.underway = nil
	}
	return len(r.some) > 0
}

// ReadFailed must precede the close of a connection that cannot read a message.
func ReadFailed(s Session, err error) {
	if own, ok := s.(*session.Session); ok {
		own.ReadFailed(err)
	}
}

// lastReport is a request to the writer for its last report.
type lastReport struct {
	discard bool          // no further delivery is written
	done    chan struct{} // closed after the report
	made    bool          // belongs to the writing goroutine
}

var _ session.Writer = (*Conn)(nil)

// FinishWriting implements session.Writer. It ends a connection whose client does not read. Only the reading
// goroutine may call it.
func (c *Conn) FinishWriting(discard bool) {
	if c.left && !c.protocol.Receiver.Finished() {
		c.end()
	}
	last := &lastReport{discard: discard, done: make(chan struct{})}
	c.lastReport.Store(last)
	c.out.signal()
	limit := time.AfterFunc(c.opts.CloseTimeout, func() { c.contained(c.end) })
	defer limit.Stop()
	select {
	case <-last.done:
	case <-c.written:
		c.protocol.Sender.Report(true)
	}
}

// turnWithLastReport is turn after FinishWriting.
func (c *Conn) turnWithLastReport(last *lastReport, events []session.Event, notices []Notice) error {
	for i := range events {
		if e := &events[i]; last.discard && (e.Kind == core.EffectDelivered || e.Kind == core.EffectGot) {
			*e = session.Event{Kind: core.EffectNone, Channel: e.Channel}
		}
	}
	err := c.turn(events, notices)
	if err == nil && !last.made {
		last.made = true
		c.AwaitReceipt()
		c.protocol.Sender.Report(true)
		close(last.done)
	}
	return err
}
