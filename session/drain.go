package session

import (
	"math"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// drainBarrier is the number of a drain's barriers. Those of early answers count from 1.
const drainBarrier = math.MaxUint64

// Jobs describes the deliveries that a client may still be working on.
type Jobs struct {
	Unsettled int
	AutoAck   bool // a consumer acknowledges nothing, so its jobs cannot be counted
}

// Drain is a command method that submits an entry.Drain. The channel gets the answer, or is closed if
// the attachment ends first.
func (s *Session) Drain(pause entry.DrainPause) <-chan Jobs {
	return s.askForDrain(&entry.Drain{Pause: pause})
}

// Barrier is a command method. Its channel is closed once the session's earlier commands are synced and
// applied, and the endpoint has their events, or when the attachment ends.
func (s *Session) Barrier() <-chan Jobs {
	return s.askForDrain(&entry.Barrier{Number: drainBarrier})
}

// AwaitApplied is a command method that submits the session's commands, and waits until they are applied
// or the attachment has ended. It returns false if they cannot be submitted, or if the connection ends
// first.
func (s *Session) AwaitApplied() bool {
	answer := s.Drain(entry.PauseNone) // unlike a barrier, its reply waits for no standby
	for s.Flush() == nil {
		select {
		case <-answer:
			return true
		case <-time.After(endingEvery):
		}
		if s.endpoint.Ending() {
			break
		}
	}
	return false
}

// DeferDetach is a command method. While it is on, Detach leaves the session attached.
func (s *Session) DeferDetach(on bool) { s.detachDeferred = on }

func (s *Session) askForDrain(cmd entry.Addressed) <-chan Jobs {
	answer := make(chan Jobs, 1)
	g := s.group
	g.mu.Lock()
	attached := g.sessions[s.id] == s && !s.disconnected && s.err == nil
	if attached {
		s.drainAnswers = append(s.drainAnswers, answer)
	}
	g.mu.Unlock()
	if !attached {
		close(answer)
		return answer
	}
	s.add(cmd)
	_ = s.Flush() // a failure disconnects the session, which closes the channel
	return answer
}

// answersDrain passes on the reply to Drain or Barrier, and reports false for any other event. g.mu is
// held.
func (g *group) answersDrain(s *Session, e *Event) bool {
	isBarrier := e.Command == entry.KindBarrier && e.Request == drainBarrier
	if e.Kind != core.EffectReply || (e.Command != entry.KindDrain && !isBarrier) {
		return false
	}
	g.deliver(s)
	answer := s.drainAnswers[0]
	s.drainAnswers = s.drainAnswers[1:]
	if !isBarrier {
		answer <- Jobs{Unsettled: int(e.Count), AutoAck: e.NoAck}
	}
	close(answer)
	return true
}

// abandonDrain ends the waits of a session that gets no further events. group.mu is held.
func (s *Session) abandonDrain() {
	for _, answer := range s.drainAnswers {
		close(answer)
	}
	s.drainAnswers = nil
}
