package settings

import "github.com/understudy-mq/understudy/core/message"

// Types is a set of types that a queue may have.
type Types uint8

// The types of queue.
const (
	Classic Types = 1 << iota
	Quorum
	Stream
)

// TypeOf returns the type of a queue with such arguments.
func TypeOf(t message.Table) Types {
	switch kind, _ := t.Get(ArgumentQueueType); kind {
	case TypeQuorum:
		return Quorum
	case TypeStream:
		return Stream
	}
	return Classic
}

func (of Types) String() string {
	switch of {
	case Quorum:
		return TypeQuorum
	case Stream:
		return TypeStream
	}
	return "classic"
}

// Target returns the apply-to value of a policy for this queue type.
func (of Types) Target() string {
	if of == Stream {
		return "streams"
	}
	return of.String() + "_queues"
}

// Values of x-queue-type.
const (
	TypeQuorum = "quorum"
	TypeStream = "stream"
)
