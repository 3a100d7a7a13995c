package sasl

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/core/message"
)

// The mechanisms, by the names that they have on the wire.
const (
	Plain    = "PLAIN"
	AMQPlain = "AMQPLAIN"
	External = "EXTERNAL"
	// Anonymous logs in as guest with the password guest, so it fails wherever that login fails.
	Anonymous = "ANONYMOUS"
)

// Mechanisms returns the offered mechanisms, separated by spaces as in connection.start. EXTERNAL
// is offered only to a client with a verified certificate.
func Mechanisms(certified bool) string {
	if certified {
		return Plain + " " + AMQPlain + " " + Anonymous + " " + External
	}
	return Plain + " " + AMQPlain + " " + Anonymous
}

// ErrMechanism means that a mechanism is not offered.
var ErrMechanism = errors.New("mechanism is not offered")

// ErrResponse means that a response is not in its mechanism's form.
var ErrResponse = errors.New("malformed SASL response")

// Credentials are what a client logs in with.
type Credentials struct {
	User, Password string
	External       bool // the TLS certificate identifies the user, instead of User and Password
	Mechanism      string
	// Vhost and ClientID are set by the protocols that name them before the login. An authentication
	// service may base its decision on them.
	Vhost, ClientID string
	// Other is another reading of an ambiguous user name or password, to be tried if this one is
	// refused. It may be nil.
	Other *Credentials
}

// Parse reads the initial response of a mechanism. certified says that the client has a verified
// certificate, which EXTERNAL requires. Like RabbitMQ, Parse ignores the response of EXTERNAL,
// where clients send arbitrary data. Errors: ErrMechanism, ErrResponse.
func Parse(mechanism string, response []byte, certified bool) (Credentials, error) {
	switch mechanism {
	case External:
		if certified {
			return Credentials{External: true, Mechanism: External}, nil
		}
	case Anonymous:
		return Credentials{User: "guest", Password: "guest", Mechanism: Anonymous}, nil
	case Plain:
		return plain(response)
	case AMQPlain:
		return amqplain(response)
	}
	return Credentials{}, fmt.Errorf("%w: %.32q", ErrMechanism, mechanism)
}

// plain reads authzid NUL authcid NUL password. To act for another user (authzid) is not offered.
func plain(b []byte) (Credentials, error) {
	parts := bytes.Split(b, []byte{0})
	if len(parts) != 3 {
		return Credentials{}, fmt.Errorf("%w: PLAIN has %d parts, expected 3", ErrResponse, len(parts))
	}
	c := Credentials{User: string(parts[1]), Password: string(parts[2]), Mechanism: Plain}
	if z := string(parts[0]); z != "" && z != c.User {
		return Credentials{}, fmt.Errorf("%w: PLAIN has an authorization identity that differs from the user", ErrResponse)
	}
	return c, nil
}

// amqplain reads a field table (without its length) with the strings LOGIN and PASSWORD.
func amqplain(b []byte) (Credentials, error) {
	table, err := message.ParseTable(b)
	if err != nil {
		return Credentials{}, fmt.Errorf("%w: AMQPLAIN: %w", ErrResponse, err)
	}
	c := Credentials{Mechanism: AMQPlain}
	var user, password bool
	for _, f := range table {
		s, isText := f.Value.(string)
		switch f.Key {
		case "LOGIN":
			c.User = s
			user = isText
		case "PASSWORD":
			c.Password = s
			password = isText
		}
	}
	if !user || !password {
		return Credentials{}, fmt.Errorf("%w: AMQPLAIN without the strings LOGIN and PASSWORD", ErrResponse)
	}
	return c, nil
}
