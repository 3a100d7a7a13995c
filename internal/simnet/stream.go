package simnet

import (
	"bytes"
	"syscall"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// bufferBytes is the default of Host.SetSendBuffer.
const bufferBytes = 256 << 10

const errReset = syscall.ECONNRESET

// stream is one direction of a connection.
type stream struct {
	path     *path
	sender   *conn
	receiver *conn
	capacity int    // the size of the sender's buffer, in bytes
	changed  signal // for the reader and for the writer

	readers int         // the number of waiting readers
	alarm   *time.Timer // wakes a waiting reader; a sender sets it, so that the reader wakes only once

	underWay       []segment
	arrived        bytes.Buffer
	end            error // io.EOF or errReset, once the stream's end has arrived
	finished       bool  // the sender has sent an end
	refused        bool  // the sender knows that the receiver is gone
	unacknowledged int   // bytes that were written and still occupy the sender's buffer
	read           int   // bytes that were read, but whose acknowledgement a cut holds back
}

// segment is a chunk of data in transit on a connection, or the marker of the stream's end.
type segment struct {
	number uint64        // the position in the path's queue
	leaves time.Time     // when the last byte leaves that queue
	due    time.Time     // when the last byte arrives
	resent time.Duration // the time that retransmissions add

	data []byte
	end  error
	gone bool // the sender no longer reads either
}

// join creates the stream from one end of a connection to the other.
func join(sender, receiver *conn) {
	n := sender.host.network
	s := &stream{path: n.path(sender.host.machine, receiver.host.machine), receiver: receiver, capacity: sender.host.sendBuffer}
	s.sender = sender
	s.alarm = time.NewTimer(0)
	sender.out = s
	receiver.in = s
	n.streams[s] = struct{}{}
	receiver.host.conns[receiver] = struct{}{}
}

func (s *stream) send(x segment) {
	if s.receiver.failure != nil {
		return
	}
	for s.path.limited() && len(x.data) > packetBytes {
		s.send(segment{data: x.data[:packetBytes]})
		x.data = x.data[packetBytes:]
	}
	x.resent = s.path.retransmissionTime(len(x.data))
	s.path.enqueue(&x, replay.TrueNow())
	s.underWay = append(s.underWay, x)
	if len(s.underWay) == 1 && s.readers > 0 { // otherwise a reader waits for an earlier segment
		s.alarm.Reset(timeUntil(earlier(x.due, s.receiver.readDeadline)))
	}
}

// awaitArrival blocks a reader until the stream changes or the given time comes; a zero time never
// comes. It releases the network's mutex meanwhile.
func (s *stream) awaitArrival(until time.Time) {
	if until.IsZero() {
		s.alarm.Stop()
	} else {
		s.alarm.Reset(timeUntil(until))
	}
	n, changed := s.receiver.host.network, s.changed.next()
	s.readers++
	n.mu.Unlock()
	rang := false
	select {
	case <-changed:
	case <-s.alarm.C:
		rang = true
	}
	n.mu.Lock()
	s.readers--
	if rang && s.readers > 0 {
		s.changed.notify()
	}
}

// finish tells the receiver that the sender is gone, after the data that is under way.
func (s *stream) finish(end error) {
	s.finished = true
	s.send(segment{end: end, gone: true})
	s.receiver.out.changed.notify() // a writer there learns of it too
}

// advance delivers, in order, the data whose arrival time has come. It returns the next arrival
// time, or zero if there is none.
func (s *stream) advance(now time.Time) (next time.Time) {
	for len(s.underWay) > 0 && s.path.open() {
		x := s.underWay[0]
		if x.due.After(now) {
			return x.due
		}
		if s.path.drops(len(x.data)) {
			break
		}
		s.underWay[0] = segment{}
		s.underWay = s.underWay[1:]
		s.arrived.Write(x.data)
		if s.end == nil {
			s.end = x.end
		}
		if x.gone {
			s.receiver.out.refused = true
		}
	}
	return time.Time{}
}

// resend sends again the data that was held up while the network was cut.
func (s *stream) resend(now time.Time) {
	for i := range s.underWay {
		s.underWay[i].leaves = now
		s.underWay[i].due = now.Add(s.path.delay)
	}
}

// discardUnsent drops the segments that have not arrived.
func (s *stream) discardUnsent() { s.underWay = nil }

// room returns how many bytes the sender may write.
func (s *stream) room() int {
	if s.receiver.out.path.open() {
		s.unacknowledged -= s.read
		s.read = 0
	}
	return s.capacity - s.unacknowledged
}
