package mqtt

import (
	"log/slog"
	"sync"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/mqtt/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/session"
)

// connection is the state that the receiver and the sender share.
type connection struct {
	*endpoint.Conn
	opts *endpoint.Options
	// opened passes the session's state to the receiver, or nil if the connection closes first. A second
	// state can follow a takeover.
	opened   chan *core.SubscriberState
	finished bool               // no more input is needed; belongs to the reading goroutine
	commands *endpoint.Commands // nil before the attach; belongs to the reading goroutine

	mu         sync.Mutex
	publishes  []publishAck        // publishes of QoS 1 and 2 that await their results, in order
	requests   []request           // filters of SUBSCRIBE and UNSUBSCRIBE packets that await their results, in order
	unreleased map[uint16]struct{} // packet ids of this connection's QoS 2 publishes, until their PUBREL
	inFlight   map[uint16]delivery // by packet id
	stalled    bool                // the sender waits for an acknowledgement
	unsent     unsent
}

// awaitedMax limits the publishes, and the topic filters, that await their results. A client has no
// more packet ids than this.
const awaitedMax = 65535

// terms are the parts of a CONNECT that the sender obeys. They are its first notice.
type terms struct {
	version     wire.Version
	clientID    string
	window      int  // maximum deliveries in flight
	packetBytes int  // the client's Maximum Packet Size
	aliases     int  // topic aliases that the sender may assign
	explains    bool // acknowledgements may have a reason string
}

// The sender's other notices. A *wire.Error or *session.Error closes the connection.
type (
	// accepted sends the CONNACK.
	accepted struct {
		session    *session.Session
		state      *core.SubscriberState
		properties wire.Properties
	}
	pong struct{}
	// wake makes the sender look for refusals to send, and for room in the client's window.
	wake struct{}
	// strayPubrec is the packet id of a PUBREC that no delivery of this connection awaited.
	strayPubrec uint16
)

// New returns the MQTT Protocol for a connection from which nothing has been read.
func New(c *endpoint.Conn, opts *endpoint.Options) endpoint.Protocol {
	shared := &connection{Conn: c, opts: opts, opened: make(chan *core.SubscriberState, 2)}
	r := &receiver{connection: shared, intake: session.NewIntake(opts.Flow, opts.MaxMessageBytes)}
	return endpoint.Protocol{
		Name:       "MQTT",
		Receiver:   r,
		Sender:     &sender{connection: shared, traced: c.Traced()},
		Close:      r.closeNotice,
		LogTimeout: logTimeout,
		Intake:     &r.intake,
		EndsByEOF:  true,
	}
}

// closeNotice implements endpoint.Protocol.Close. A successor waits for the final report, which must
// therefore not depend on a sender whose socket may be stuck.
func (r *receiver) closeNotice(e *session.Error) any {
	if e.Taken {
		r.Call(r.endDeliveries)
	}
	return e
}

func logTimeout(log *slog.Logger, c endpoint.Info) {
	log.Info("closing an MQTT connection", "client_id", c.ClientID, "reason", "its keep-alive time has passed without a packet")
}

// errorOf converts a refusal of the session layer or the state machine.
func errorOf(e *session.Error) *wire.Error {
	reason := wire.ImplementationError
	switch {
	case e.Taken:
		reason = wire.TakenOver
	case e.Credential:
		reason = wire.ConnectTimeExceeded
	case e.Shutdown:
		reason = wire.ShuttingDown
	case e.Administrative:
		reason = wire.Administrative
	case e.Code == core.CodeConnectionForced:
		reason = wire.Unavailable
	case e.Code == core.CodeAccessRefused, e.Code == core.CodeNotAllowed:
		reason = wire.NotAuthorized
	case e.Code == core.CodeResourceError:
		reason = wire.QuotaExceeded
	}
	return &wire.Error{Reason: reason, Text: e.Text}
}

// closes reports whether a refused publish or subscription ends the connection. err may be nil.
func (c *connection) closes(err *wire.Error) bool {
	return err != nil && err.Reason != wire.InvalidFilter && (err.Reason != wire.NotAuthorized || !c.opts.MQTT.KeepUnauthorized)
}

// shift removes and returns the first element of a queue, which is not empty.
func shift[T any](queue *[]T) T {
	first := (*queue)[0]
	clear((*queue)[:1])
	if *queue = (*queue)[1:]; len(*queue) == 0 {
		*queue = nil
	}
	return first
}
