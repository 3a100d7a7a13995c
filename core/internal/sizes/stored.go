package sizes

import (
	"slices"
	"strings"
)

// Stored has the sizes of a vhost's messages, with their properties. A message counts once for each queue that has it.
type Stored struct {
	Queued   uint64 // in queues and streams, and in flight, even if their queue is deleted
	Gathered uint64 // in open transactions, and the pieces of incomplete messages
	Waiting  uint64 // delayed, scheduled and retried messages, and dead letters on their way
	// AtExchange has the part of Waiting that is at each delayed exchange, by name and without zeros.
	AtExchange []Exchange
}

// Exchange is the size of the messages that wait at a delayed exchange.
type Exchange struct {
	Name  string
	Bytes uint64
}

// AddQueued adds to Queued.
func (s *Stored) AddQueued(bytes uint64) { s.Queued += bytes }

// RemoveQueued reverses AddQueued.
func (s *Stored) RemoveQueued(bytes uint64) { s.Queued -= bytes }

// AddGathered adds to Gathered.
func (s *Stored) AddGathered(bytes uint64) { s.Gathered += bytes }

// RemoveGathered reverses AddGathered.
func (s *Stored) RemoveGathered(bytes uint64) { s.Gathered -= bytes }

// CountWaiting adds a message that waits (n = 1), or removes it (n = -1).
func (s *Stored) CountWaiting(n int, bytes uint64, atExchange bool, exchange string) {
	bytes *= uint64(n)
	s.Waiting += bytes
	if !atExchange {
		return
	}
	at, found := slices.BinarySearchFunc(s.AtExchange, exchange, func(x Exchange, name string) int { return strings.Compare(x.Name, name) })
	if !found {
		s.AtExchange = slices.Insert(s.AtExchange, at, Exchange{Name: exchange})
	}
	s.AtExchange[at].Bytes += bytes
	if s.AtExchange[at].Bytes == 0 {
		s.AtExchange = slices.Delete(s.AtExchange, at, at+1)
	}
}

// Total returns the sum.
func (s *Stored) Total() uint64 { return s.Queued + s.Gathered + s.Waiting }

// Clone returns a copy that shares nothing.
func (s *Stored) Clone() Stored {
	c := *s
	c.AtExchange = slices.Clone(s.AtExchange)
	return c
}
