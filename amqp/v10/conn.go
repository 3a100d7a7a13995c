package v10

import (
	"strings"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/session"
)

// The protocol headers of AMQP 1.0, with and without SASL.
const (
	HeaderSASL = "AMQP\x03\x01\x00\x00"
	Header     = "AMQP\x00\x01\x00\x00"
)

// frameMax bounds a frame before the connection is open, and a frame without its message payload
// afterwards.
const frameMax = 131072

// The limits that the broker announces to clients.
const (
	frameMin   = 512
	channelMax = 1023
	handleMax  = 1023
	tagMax     = 32
	// windowFrames is a session's incoming window, in transfers. creditMax is a publisher's link
	// credit, in messages.
	windowFrames = 4096
	creditMax    = 1000
)

// New returns the AMQP 1.0 Protocol for a connection whose protocol header skips SASL.
func New(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
	return speak(c, opts, awaitOpen)
}

// NewSASL returns the AMQP 1.0 Protocol for a connection whose protocol header asks for SASL.
func NewSASL(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
	return speak(c, opts, awaitInit)
}

func speak(c *endpoint.Conn, opts *endpoint.Options, begins phase) endpoint.Protocol {
	sh := &shared{Status: c.Status(), readers: c.Readers()}
	r := newReceiver(opts, c.Log(), c, c.Outbox(), sh, begins)
	r.look = c.Look()
	r.secure = c.Secure()
	r.localPort = c.Name()[strings.LastIndexByte(c.Name(), ':')+1:]
	r.api.call = c.CallAPI
	r.call = func(f func(*receiver)) { c.Call(func() { f(r) }) }
	out := newSender(c.Log(), sh, c.Session, r.call, c)
	out.reports.Socket = c
	out.receivedTime = opts.ReceivedTime
	out.traced = c.Traced()
	return endpoint.Protocol{
		Name:         "AMQP 1-0",
		Receiver:     r,
		Sender:       out,
		Intake:       &r.intake,
		Joined:       r.joined,
		DeniesCredit: func() bool { return r.blocked && r.publishes },
		Consumes:     r.consumes,
		Close: func(e *session.Error) any {
			return closeNotice{&wire.Close{Error: wire.Append(nil, errorOf(refusal(e)))}}
		},
	}
}
