package v10

import (
	"time"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/internal/panics"
)

// Some clients attach a link that is refused again at once, and for ever. So only so many in a row
// are told at once; the rest hear it late, while all other links of the connection go on.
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

// detach ends a link towards the client. One that was not attached yet has to be, without a
// terminus.
func (s *sender) detach(l *outLink, end *wire.Detach) {
	if l.answer == nil {
		s.frame(wire.TypeAMQP, l.session.channel, end)
		return
	}
	n := refusalNotice{l.session, l.answer, end}
	if s.turnedAway++; s.turnedAway <= refusalsAtOnce {
		n.send(s)
		return
	}
	time.AfterFunc(refusalDelay, func() {
		defer panics.Recover(s.log, panics.Connection, nil)
		s.call(func(r *receiver) { r.out.Notify(n) })
	})
}

// withoutTerminus makes an answer one that says that a link is refused: a detach follows.
func withoutTerminus(a *wire.Attach) *wire.Attach {
	// ours alone would do, but go-amqp 1.5 sees no refusal unless both are missing
	a.Source = nil
	a.Target = nil
	return a
}
