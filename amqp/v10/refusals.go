package v10

import (
	"time"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Some clients reattach a refused link immediately and forever. After refusalsAtOnce consecutive
// refusals, each further one is therefore delayed. The connection's other links are not affected.
const (
	refusalsAtOnce = 100
	refusalDelay   = 100 * time.Millisecond
)

// refusalNotice answers an attach that is refused.
type refusalNotice struct {
	session *outSession
	answer  *wire.Attach
	end     *wire.Detach
}

func (n refusalNotice) send(s *sender) {
	if s.sessions[n.session.channel] == n.session {
		s.frame(wire.TypeAMQP, n.session.channel, withoutTerminus(n.answer))
		s.frame(wire.TypeAMQP, n.session.channel, n.end)
	}
}

// detach sends a detach frame. If the client's attach is still unanswered, an attach without a
// terminus precedes it.
func (s *sender) detach(l *outLink, end *wire.Detach) {
	if l.answer == nil {
		s.frame(wire.TypeAMQP, l.session.channel, end)
		return
	}
	n := refusalNotice{l.session, l.answer, end}
	s.refusalRun++
	if s.refusalRun <= refusalsAtOnce {
		n.send(s)
		return
	}
	time.AfterFunc(refusalDelay, func() {
		defer panics.Recover(s.log, panics.Connection, nil)
		s.call(func(r *receiver) { r.out.Notify(n) })
	})
}

// withoutTerminus turns the broker's attach into a refusal, which a detach must follow.
func withoutTerminus(a *wire.Attach) *wire.Attach {
	// Omitting the broker's terminus should suffice, but go-amqp 1.5 sees a refusal only if both are
	// missing.
	a.Source = nil
	a.Target = nil
	return a
}
