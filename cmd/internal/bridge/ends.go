package bridge

import (
	"context"
	"errors"
	"strings"
)

// Consumer arguments.
const (
	argumentPriority = "x-priority"
	argumentTimeout  = "x-consumer-timeout"
)

var (
	errStream     = errors.New("the queue is a stream, which only a shovel can read")
	errDeleted    = errors.New("the queue no longer exists")
	errFull       = errors.New("the destination rejected a message; its queue may be full")
	errUnanswered = errors.New("the destination confirms nothing")
	errUnroutable = errors.New("the destination returned a message as unroutable")
)

// end is a connection to a source or a destination.
type end interface {
	ended() <-chan struct{}
	// why returns the reason why the connection has ended, or nil.
	why() error
	abort() // drops the connection; a named session stays for the next run
	leave() // closes the connection and ends its session
}

// source is where messages come from.
type source interface {
	end
	messages() <-chan *parcel
	// settle acknowledges a message and all before it.
	settle(*parcel)
	// release stops counting a message toward the limit on bytes that the bridge keeps in memory.
	release(*parcel)
	// countsReturns reports whether closing the connection counts as a failed delivery of the
	// unsettled messages, toward their delivery limit.
	countsReturns() bool
	// ping waits for a round trip to the broker.
	ping(context.Context) error
}

// destination is where messages go.
type destination interface {
	end
	// open opens the channel or link, or reopens it after a refusal. Messages are then numbered from
	// 1.
	open(context.Context) error
	// ready reports whether the destination can take a message now. When that changes, the bridge is
	// woken through the channel from answers.
	ready() bool
	// send queues a message. An error means that this destination can never take it. With mustRoute
	// a message that an exchange routes nowhere is refused.
	send(m *parcel, mustRoute bool) error
	answers() <-chan answer
	// blames reports whether a refusal was caused by the message, not by the destination's state.
	blames(error) bool
	// obstacle returns the reason why the broker has stopped its publishers, or "".
	obstacle() string
}

// takesRejectionAsFinal reports whether a message that another broker rejects is not sent again. RabbitMQ has given it to the
// exchange's other queues. Each retry would give them another copy, and keep all later messages from them.
func (t *terminus) takesRejectionAsFinal() bool {
	if t.protocol == amqp10 {
		return t.presettled && (strings.HasPrefix(t.address, "/exchange") || strings.HasPrefix(t.address, "/topic/"))
	}
	return t.presettled && t.queue == "" && (t.exchange == nil || *t.exchange != "")
}

// answer is the destination's confirm or refusal of the messages numbered first to last. A refusal
// without numbers ends the channel or link. The zero answer only wakes the bridge.
type answer struct {
	first, last uint64
	refusal     error
}

// answer passes a destination's confirm or refusal to the bridge. A zero value, which only wakes
// the bridge, is dropped if others are pending. The send does not block for long, because the
// channel has room for all messages in flight.
func (s *socket) answer(to chan answer, a answer) {
	if a == (answer{}) && len(to) > 0 {
		return
	}
	select {
	case to <- a:
	case <-s.gone:
	}
}

// answersRoom returns the capacity of the Go channel for a destination's replies: a return and a
// confirm for each message in flight, a close and a wake-up.
func answersRoom(prefetch int) int { return 2*prefetch + 4 }

func discard[T any](c chan T) {
	for len(c) > 0 {
		<-c
	}
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
