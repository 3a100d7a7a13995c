package amqp

import (
	"cmp"
	"context"
	"net"
	"reflect"
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/session"
)

//lint:file-ignore SA1019 This file serves programs that use the deprecated names.

// Sessions returns a v091.Options.Attach that attaches connections to the sessions of a broker.
//
// Deprecated: Use endpoint.Sessions with Options.Endpoint.
func Sessions(b *session.Broker) func(context.Context, session.Attach, session.Endpoint) (v091.Session, error) {
	return func(ctx context.Context, a session.Attach, e session.Endpoint) (v091.Session, error) {
		s, err := b.Connect(ctx, a, e)
		if err != nil {
			return nil, err
		}
		return s, nil
	}
}

// connMaker has the type of endpoint.NewConn.
type connMaker func(net.Conn, time.Time, *endpoint.Options, func(*endpoint.Conn, *endpoint.Options) endpoint.Protocol) *endpoint.Conn

// dialect returns the protocols that a server speaks and the function that makes its connections.
func (o *Options) dialect() ([]protocol, connMaker) {
	if reflect.ValueOf(o.V091).IsZero() {
		return protocols, endpoint.NewConn
	}
	old := o.V091
	old.Logger = cmp.Or(old.Logger, o.Logger)
	old.EnsureDefaults()
	o.Endpoint.HandshakeTimeout = old.HandshakeTimeout
	return []protocol{{header: v091.Header}, {header: v091.HeaderOld}},
		func(nc net.Conn, since time.Time, _ *endpoint.Options,
			_ func(*endpoint.Conn, *endpoint.Options) endpoint.Protocol) *endpoint.Conn {
			return v091.NewConn(nc, since, &old)
		}
}
