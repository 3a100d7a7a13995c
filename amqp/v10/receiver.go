package v10

import (
	"bytes"
	"errors"
	"log/slog"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// phase is a connection's stage, from the handshake to the close.
type phase uint8

const (
	awaitInit   phase = iota // waiting for sasl-init
	awaitHeader              // waiting for the protocol header that follows SASL
	awaitOpen
	running
	closing // this side sent close: everything but the answer is discarded
	finished
)

// world is the part of *endpoint.Conn that the receiver uses.
type world interface {
	endpoint.Opener
	session.Abandoner
	Refresh(secret string) error
	Join(session.Attach, session.Endpoint) (endpoint.Session, error)
}

// receiver turns the client's frames into commands. It belongs to the reading goroutine.
type receiver struct {
	opts   *endpoint.Options
	log    *slog.Logger
	world  world
	look   endpoint.Look
	out    *endpoint.Outbox
	shared *shared

	phase         phase
	user          string
	vhost         string
	container     string // the client's container-id
	session       *commands
	intake        session.Intake
	call          func(func(*receiver)) // schedules a function on the reading goroutine
	sessions      map[uint16]*inSession // by channel
	recent        *inSession            // session of the last frame; nil once it has ended
	channels      channels
	attached      attached
	transactions  map[string]*transaction // by id
	declared      uint32                  // number of transactions declared so far
	blocked       bool                    // publishers get no more credit
	publishes     bool                    // the client has attached a link that publishes messages
	withheld      []byte                  // a frame that has to wait, and all frames after it
	consumerWaits bool                    // withheld has a settlement or a flow
	gathered      int                     // octets of unfinished messages
	gathering     int                     // their number
	exchange      string                  // an exchange that was found to exist during this read burst
	temporary     string                  // a temporary topic that was found to exist during this read burst
	ended         map[uint16]uint32       // by channel, the links that have ended since the first transaction
	localPort     string                  // the port to which the client has connected
	secure        bool                    // the client uses TLS
	remote        bool                    // the front end runs in a sidecar
	sole          bool                    // no other connection has the container-id
	watched       []*link                 // browsers that wait for new messages
	api           apiRequests

	record message.Record // scratch; a local variable would escape to the heap
	list   []byte         // scratch: a property list
	names  []byte         // scratch: an exchange name and a routing key
	x      wire.Transfer
	flow   wire.Flow
	states wire.Disposition
}

func newReceiver(opts *endpoint.Options, log *slog.Logger, w world, out *endpoint.Outbox, sh *shared, begins phase) *receiver {
	return &receiver{
		opts:         opts,
		look:         opts.Look,
		log:          log,
		world:        w,
		out:          out,
		shared:       sh,
		phase:        begins,
		intake:       session.NewIntake(opts.Flow, opts.MaxMessageBytes),
		sessions:     map[uint16]*inSession{},
		transactions: map[string]*transaction{},
		channels:     channels{freed: sh.freed},
	}
}

// FrameSize implements endpoint.Receiver.
func (r *receiver) FrameSize(b []byte) (octets, limit int) {
	if r.phase == awaitHeader {
		return len(Header), frameMax
	}
	if r.session == nil {
		return wire.FrameBytes(b), frameMax
	}
	return wire.FrameBytes(b), int(r.opts.Tuning.FrameMax)
}

// performativeFits reports whether a frame of more than frameMax bytes has a complete performative
// within that many.
func performativeFits(frame []byte) bool {
	_, _, err := amqp10.Next(frame[4*int(frame[4]) : frameMax])
	return err == nil
}

// addressBytes is how many bytes at the start of a frame are searched for a management request's
// path, to recognise a token refresh.
const addressBytes = 512

// MayHoldSecret implements endpoint.Receiver. A refresh is a message to /auth/tokens.
func (r *receiver) MayHoldSecret(b []byte) bool {
	return r.phase == awaitInit || bytes.Contains(b[:min(len(b), addressBytes)], []byte("/auth/tokens"))
}

// Input implements endpoint.Receiver.
func (r *receiver) Input(b []byte) (n int) {
	for n < len(b) && r.phase != finished {
		if r.shared.Closing.Load() && r.phase > awaitOpen {
			r.phase = closing
		}
		size, limit := r.FrameSize(b[n:])
		switch {
		case size == 0 && len(b)-n < 4:
			return n
		case size > limit || size < len(Header):
			r.refuse(refuse(framingError, "a frame has %d bytes; 8 to %d are allowed", size, limit))
			r.phase = finished // frame boundaries are lost, so no further input can be read
		case size > len(b)-n:
			return n
		case size > frameMax && !performativeFits(b[n:]):
			r.refuse(refuse(framingError, "a performative is malformed or has more than %d bytes", frameMax))
			r.phase = finished
		default:
			if f := r.take(b[n : n+size]); f != nil {
				r.refuse(f)
			}
			n += size
		}
	}
	if r.phase == finished {
		return len(b)
	}
	return n
}

// Flush implements endpoint.Receiver.
func (r *receiver) Flush() error {
	r.exchange = ""
	r.temporary = ""
	if r.session == nil {
		return nil
	}
	return r.session.Flush()
}

// Finished implements endpoint.Receiver.
func (r *receiver) Finished() bool { return r.phase == finished }

// Leave implements endpoint.Receiver. It detaches the sessions of resumable links without ending
// them, so that a later connection can resume the links.
func (r *receiver) Leave() {
	if r.session == nil {
		return
	}
	r.takeWithheld()
	r.watched = nil
	r.api.cancel()
	for _, l := range r.attached.byChannel {
		r.acknowledgeUpTo(l, l.writtenUpTo.Swap(0))
	}
	_ = r.session.Flush() // a session that is gone has returned its deliveries
	for _, t := range r.session.termini {
		t.lost = true
		t.Detach()
	}
	clear(r.session.termini)
}

// refuse closes the connection after a client error.
func (r *receiver) refuse(f *fault) {
	if r.phase == closing {
		return
	}
	r.log.Info("closing a connection after a client error", "user", r.user, "error", f)
	r.shared.Closing.Store(true)
	if r.phase < awaitOpen || f.silent { // no frame can carry an error before open
		r.phase = finished
		return
	}
	if r.phase == awaitOpen {
		r.out.Notify(frameNotice{body: r.opened(true)})
	}
	r.out.Notify(closeNotice{&wire.Close{Error: encoded(f)}})
	r.phase = closing
}

// take handles one frame, or the protocol header.
func (r *receiver) take(b []byte) *fault {
	if r.phase == awaitHeader {
		return r.header(b)
	}
	f, err := wire.ReadFrame(b)
	if err != nil {
		return refuse(framingError, "%v", err)
	}
	if len(f.Body) == 0 {
		return nil // an empty frame is a heartbeat
	}
	code, list, payload, err := wire.Split(f.Body)
	if err != nil {
		return malformed(err)
	}
	if (f.Type == wire.TypeSASL) != (r.phase == awaitInit) {
		return refuse(framingError, "%v in a frame of type %d", code, f.Type)
	}
	switch {
	case r.phase == awaitInit:
		return r.login(code, list)
	case r.phase == awaitOpen:
		return r.open(code, list)
	case code == wire.CodeClose:
		r.closed()
		return nil
	case r.phase == closing:
		return nil
	case (r.isBlocked() || r.intake.Closing()) && r.withholds(b, f.Channel, code, list):
		return nil
	}
	return r.sessionFrame(f.Channel, code, list, payload)
}

// closed ends the connection: the client has closed it, or answers our close.
func (r *receiver) closed() {
	if r.shared.Parting.Load() {
		r.phase = closing
	} else if r.intake.Closing() { // the client awaits no outcomes, and will resend nothing
		r.intake.Admit(r.release)
	}
	switch {
	case r.session == nil: // the connection was refused before it had a session
	case r.phase == closing:
		r.session.Answered()
	case len(r.withheld) > 0:
		r.refuse(refuse(limitExceeded, "publishers are blocked, so the last settlements and transfers are not stored"))
	default:
		r.shared.readers.CloseAll(r.session)
		for _, s := range r.sessions {
			for _, l := range s.links {
				r.settleByDefault(s, l)
			}
		}
		_ = r.session.Flush() // the termini's commands go first; Close reports a failure
		reply := &wire.Close{}
		if why, ok := errors.AsType[*session.Error](r.session.Close()); ok {
			reply.Error = encoded(refusal(why))
		}
		r.shared.ClosedByClient.Store(true)
		r.out.Notify(closeNotice{reply})
	}
	r.phase = finished
}
