package v091

import (
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/session"
)

const (
	// channelMax is the highest channel number of endpoint.DefaultTuning.
	channelMax = 2047
	// frameMax bounds the payload of every frame but a body frame, whatever size was negotiated.
	frameMax = 131072
)

// New returns the AMQP 0-9-1 Protocol for a connection whose protocol header, Header or HeaderOld,
// has been read.
func New(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
	sh := newShared(c.Status())
	receiver := newReceiver(opts, c.Log(), c, c.Outbox(), sh)
	sender := newSender(opts, c.Log(), sh, c.Session, c.Announce, c)
	sender.reports.Socket = c
	sender.wholeFrames = c.WebSocket()
	receiver.readers, sender.readers = c.Readers(), c.Readers()
	sender.traced = c.Traced()
	return endpoint.Protocol{
		Name:     "AMQP 0-9-1",
		Receiver: receiver,
		Sender:   sender,
		Intake:   &receiver.intake,
		Close: func(e *session.Error) any {
			if !e.Resumable() {
				sh.expelled.Store(true)
			}
			return brokerClose{e}
		},
	}
}
