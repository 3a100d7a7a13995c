package frontend

import (
	"errors"
	"log/slog"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/session"
)

// ErrLoginRefused means that a client's credentials are wrong or malformed. Only the log has the
// reason.
var ErrLoginRefused = errors.New("login refused")

// Login is a client's attempt to log in.
type Login struct {
	Credentials sasl.Credentials // zero if Malformed is set
	Malformed   error            // the error of sasl.Parse, or nil
	Mechanism   string           // as the client named it; for the log
	ClientID    string           // for the log; "" if the protocol has none at this point
}

// ParseSASL returns the Login in a SASL response.
func ParseSASL(conn endpoint.Opener, mechanism string, response []byte) Login {
	credentials, err := sasl.Parse(mechanism, response, conn.Certified())
	return Login{Credentials: credentials, Malformed: err, Mechanism: mechanism}
}

// Check authenticates the client, and returns the user's name. The error is ErrLoginRefused, or a
// *session.Error if the node cannot check logins now.
func (l Login) Check(conn endpoint.Opener, log *slog.Logger) (user string, err error) {
	user, err = conn.Login(l.Credentials) // empty credentials get the same delay and report as wrong ones
	if l.Malformed != nil {
		err = l.Malformed
	}
	if err == nil || errors.As(err, new(*session.Error)) {
		return user, err
	}
	l.LogRefusal(log, err)
	return "", ErrLoginRefused
}

// LogRefusal logs the reason why the login failed.
func (l Login) LogRefusal(log *slog.Logger, reason error) {
	attributes := []any{"mechanism", l.Mechanism}
	if l.ClientID != "" {
		attributes = append(attributes, "client_id", l.ClientID)
	}
	log.Warn("login refused", append(attributes, "reason", reason)...)
}
