package v091

import (
	"time"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/session"
)

// The limits that the broker proposes in connection.tune. A client may lower them.
const (
	channelMax        = 2047
	frameMax          = 131072
	heartbeatInterval = time.Minute
)

// proposal holds the values of connection.tune.
type proposal struct {
	channelMax uint16
	frameMax   uint32
	heartbeat  time.Duration
}

var defaultProposal = proposal{channelMax, frameMax, heartbeatInterval}

// New returns the AMQP 0-9-1 Protocol for a connection whose protocol header, Header or HeaderOld,
// has been read.
func New(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
	sh := newShared(c.Status())
	receiver := newReceiver(opts, c.Log(), c, c.Outbox(), sh)
	sender := newSender(opts, c.Log(), sh, c.Session, c.Announce, c)
	receiver.readers, sender.readers = c.Readers(), c.Readers()
	sender.traced = c.Traced()
	return endpoint.Protocol{
		Name:     "AMQP 0-9-1",
		Receiver: receiver,
		Sender:   sender,
		Close:    func(e *session.Error) any { return connectionClose(&fault{code: e.Code, text: e.Text}) },
	}
}
