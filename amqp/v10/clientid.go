package v10

import (
	"errors"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// soleConnection is the capability by which a client, such as Qpid JMS, asks to be the only
// connection with its container-id.
const soleConnection amqp10.Symbol = "sole-connection-for-container"

// reconnectGrace is how long a client whose id is in use waits before a second attempt, so that the
// end of its former connection can reach the log.
const reconnectGrace = 250 * time.Millisecond

func clientIDTaken(err error) bool {
	var e *session.Error
	return errors.As(err, &e) && e.Code == core.CodePreconditionFailed
}

// attachConnection attaches the connection to its session. If its client id is taken, the holder
// may be the client's own lost connection. So it tries once more after a moment.
func (r *receiver) attachConnection(a session.Attach, about endpoint.Info) (endpoint.Session, *fault) {
	s, err := r.world.Attach(a, about)
	if clientIDTaken(err) {
		time.Sleep(reconnectGrace)
		s, err = r.world.Attach(a, about)
	}
	switch {
	case clientIDTaken(err):
		f := refuse(invalidField, "container-id %.255q: %v", a.ClientID, err)
		f.field = "container-id"
		return nil, f
	case err != nil:
		f := refusal(err)
		f.silent = vhostRefused(err)
		return nil, f
	}
	return s, nil
}

// vhostRefused reports whether the vhost is missing, forbidden or at a connection limit. RabbitMQ
// then ends the stream without a frame. Its Python client takes any close frame for a lost
// connection, and would reconnect instead of reporting the error.
func vhostRefused(err error) bool {
	var e *session.Error
	return errors.As(err, &e) && e.Code == core.CodeNotAllowed && !e.Named
}
