package replication

import (
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"
)

// peerBytesMax limits the size of the peers' messages in a group's inbox. Further ones are dropped,
// which Raft tolerates.
const peerBytesMax = 128 << 20

type eventKind uint8

const (
	eventRaft    eventKind = iota + 1 // a raft message from a peer
	eventStored                       // responses of the log or of the apply goroutine
	eventForward                      // a peer's batch
	eventExpect                       // the leader announces which batch it expects next
	eventReport                       // a report from the apply goroutine
	eventPeer                         // a connection to a peer has come up
	eventGone                         // a peer has hung up
	eventCall                         // a function to run on the group's goroutine, for infrequent work
)

// event is one input to a group's goroutine. It is a flat struct for all kinds, so that events are
// queued by value.
type event struct {
	kind    eventKind
	from    uint64
	size    int // the bytes that count against peerBytesMax; 0 for events that must never be dropped
	message *pb.Message
	stored  []*pb.Message
	forward forward
	expect  expectation
	report  *report
	call    func(*Group)
}

// inbox is an event queue with many producers and one consumer, which takes all events at once by
// swapping a slice under a mutex.
type inbox struct {
	mu        sync.Mutex
	events    []event
	ticks     int
	peerBytes int
	wake      chan struct{}
}

func newInbox() *inbox { return &inbox{wake: make(chan struct{}, 1)} }

func (in *inbox) signal() {
	select {
	case in.wake <- struct{}{}:
	default:
	}
}

func (in *inbox) put(e event) {
	in.mu.Lock()
	if in.peerBytes+e.size > peerBytesMax {
		in.mu.Unlock()
		return
	}
	in.peerBytes += e.size
	in.events = append(in.events, e)
	in.mu.Unlock()
	in.signal()
}

// tick signals a tick. Missed ticks count as one, so that a delay of the group's goroutine is not
// mistaken for an unresponsive leader.
func (in *inbox) tick() {
	in.mu.Lock()
	in.ticks = 1
	in.mu.Unlock()
	in.signal()
}

// take returns the queued events and ticks. The inbox reuses spare for the next events.
func (in *inbox) take(spare []event) (events []event, ticks int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	events, ticks = in.events, in.ticks
	in.events = spare[:0]
	in.ticks = 0
	in.peerBytes = 0
	return events, ticks
}
