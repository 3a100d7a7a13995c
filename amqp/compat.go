package amqp

import (
	"context"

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
