package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/amqp/convert"
	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	values "github.com/understudy-mq/understudy/core/message/amqp10"
)

// sessionWindow is so large that it is never exhausted. Link credit and the socket's byte limit
// bound how much a broker sends.
const sessionWindow = math.MaxInt32

// client10 is an AMQP 1.0 connection with one session and one link at a time. It passes messages on
// as bytes.
type client10 struct {
	*socket
	frameMax int
	ours     bool // the broker is an Understudy and the session is named
	// event receives the link's flows, transfers and dispositions. It runs in the goroutine that reads
	// the socket.
	event func(x wire.Composite, payload []byte) error
	// detached receives the reason why the broker ended a link that was attached.
	detached func(error)
	replies  chan wire.Composite // the broker's attach and detach

	mu           sync.Mutex
	attached     bool
	nextIncoming uint32 // transfer ids
	nextOutgoing uint32
	remoteLimit  uint32 // the first transfer id beyond the broker's window
}

// failure10 is an error that a broker sent.
type failure10 struct {
	condition values.Symbol
	text      string
}

func (e *failure10) Error() string { return fmt.Sprintf("%s: %s", e.condition, e.text) }

// errorOf decodes a broker's error, or returns fallback if there is none.
func errorOf(encoded []byte, fallback error) error {
	var e wire.Error
	if encoded == nil || wire.Decode(encoded, &e) != nil {
		return fallback
	}
	return &failure10{e.Condition, e.Description}
}

func (w *world) open10(ctx context.Context, p place, by caller, c *client10) error {
	c.replies = make(chan wire.Composite, 4)
	err := w.connect(ctx, p, by, func(s *socket) error {
		c.socket = s
		if err := c.logIn(p, by); err != nil {
			return err
		}
		return c.handshake(p, by)
	})
	if err == nil {
		go contain(ctx, func() { c.fail(c.read()) })
	}
	return err
}

func (c *client10) exchangeHeaders(header string) error {
	c.write([]byte(header))
	got, err := c.take(len(header))
	if err == nil && string(got) != header {
		err = fmt.Errorf("the broker does not speak AMQP 1.0 with SASL: it answered %q", got)
	}
	return err
}

func (c *client10) logIn(p place, by caller) error {
	if err := c.exchangeHeaders(v10.HeaderSASL); err != nil {
		return err
	}
	if _, _, err := c.next(); err != nil { // skip the broker's list of SASL mechanisms
		return err
	}
	login := &wire.Init{Mechanism: values.Symbol(p.mechanism()), Response: []byte{}}
	if user, password := p.login(by.user); p.mechanism() == mechanismPlain {
		login.Response = []byte("\x00" + user + "\x00" + password)
	}
	c.write(wire.AppendFrame(nil, wire.TypeSASL, 0, login))
	x, _, err := c.next()
	if outcome, is := x.(*wire.Outcome); err == nil && (!is || outcome.Result != 0) {
		return fmt.Errorf("the broker refused the login with the SASL mechanism %s", login.Mechanism)
	}
	return err
}

func (c *client10) handshake(p place, by caller) error {
	if err := c.exchangeHeaders(v10.Header); err != nil {
		return err
	}
	idle := p.heartbeatOr(heartbeat)
	open := &wire.Open{
		ContainerID:  cmp.Or(p.containerID, by.title),
		Hostname:     p.openHostname(by.vhost),
		MaxFrameSize: uint32(cmp.Or(p.frameBytes, frameBytesMax)),
		IdleTimeOut:  wire.Uint{Value: uint32(idle.Milliseconds()), Set: idle > 0},
	}
	for _, pair := range convert.Map(by.properties()) {
		name, _ := values.Text(pair.Key)
		open.Properties = append(open.Properties, values.Pair{Key: values.Symbol(name), Value: pair.Value})
	}
	c.frame(open)
	c.frame(&wire.Begin{IncomingWindow: sessionWindow, OutgoingWindow: sessionWindow})
	for {
		x, _, err := c.next()
		switch x := x.(type) {
		case *wire.Open:
			c.frameMax = int(min(max(x.MaxFrameSize, 512), frameBytesMax))
			_, c.ours = x.Properties.Get("x-session-state")
			beat, at := wire.BeginFrame(nil, wire.TypeAMQP, 0)
			c.keepAlive(wire.FinishFrame(beat, at, 0), time.Duration(x.IdleTimeOut.Value)*time.Millisecond/2)
		case *wire.Begin:
			c.nextIncoming = x.NextOutgoingID
			c.remoteLimit = x.IncomingWindow
			c.timeout = 2 * idle
			return nil
		default:
			return cmp.Or(err, errors.New("the broker sent an unexpected frame during the handshake"))
		}
	}
}

func (c *client10) frame(x wire.Composite) { c.write(wire.AppendFrame(nil, wire.TypeAMQP, 0, x)) }

var performatives = map[wire.Code]func() wire.Composite{
	wire.CodeMechanisms: maker[wire.Mechanisms], wire.CodeOutcome: maker[wire.Outcome], wire.CodeOpen: maker[wire.Open],
	wire.CodeBegin: maker[wire.Begin], wire.CodeAttach: maker[wire.Attach], wire.CodeFlow: maker[wire.Flow],
	wire.CodeTransfer: maker[wire.Transfer], wire.CodeDisposition: maker[wire.Disposition], wire.CodeDetach: maker[wire.Detach],
	wire.CodeEnd: maker[wire.End], wire.CodeClose: maker[wire.Close],
}

func maker[T any, P interface {
	*T
	wire.Composite
}]() wire.Composite {
	return P(new(T))
}

// nextBody returns the body of the next frame that is no heartbeat.
func (c *client10) nextBody() ([]byte, error) {
	for {
		b, err := c.in.Peek(4)
		if err != nil {
			return nil, err
		}
		if wire.FrameBytes(b) > frameBytesMax {
			return nil, fmt.Errorf("the broker sent a frame of more than %d bytes", frameBytesMax)
		}
		if b, err = c.take(wire.FrameBytes(b)); err != nil {
			return nil, err
		}
		if f, err := wire.ReadFrame(b); err != nil || len(f.Body) > 0 {
			return f.Body, err
		}
	}
}

// next returns the next performative and its payload. An end or a close is an error.
func (c *client10) next() (wire.Composite, []byte, error) {
	body, err := c.nextBody()
	if err != nil {
		return nil, nil, err
	}
	code, list, payload, err := wire.Split(body)
	if err != nil || performatives[code] == nil {
		return nil, nil, cmp.Or(err, fmt.Errorf("the broker sent an unexpected %v", code))
	}
	x := performatives[code]()
	if err := wire.DecodeList(list, x); err != nil {
		return nil, nil, err
	}
	switch x := x.(type) {
	case *wire.End:
		return nil, nil, errorOf(x.Error, errClosed)
	case *wire.Close:
		return nil, nil, errorOf(x.Error, errClosed)
	}
	return x, payload, nil
}

func (c *client10) read() error {
	for {
		x, payload, err := c.next()
		if err == nil {
			err = c.dispatch(x, payload)
		}
		if err != nil {
			return err
		}
	}
}

func (c *client10) dispatch(x wire.Composite, payload []byte) error {
	attached, lost := c.track(x)
	if lost != nil {
		c.detached(lost)
	}
	if !attached {
		return nil
	}
	return c.event(x, payload)
}

// track updates the state of the session and the link. lost says why the broker detached the link.
func (c *client10) track(x wire.Composite) (attached bool, lost error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch x := x.(type) {
	case *wire.Transfer:
		c.nextIncoming++
	case *wire.Flow:
		c.remoteLimit = x.NextIncomingID.Value + x.IncomingWindow
	case *wire.Attach:
		c.attached = (x.Receiver && x.Target != nil) || (!x.Receiver && x.Source != nil)
		if c.attached {
			c.replyWith(x)
		}
	case *wire.Detach:
		if c.attached {
			lost = errorOf(x.Error, errors.New("the broker detached the link"))
			c.frame(&wire.Detach{Closed: true})
		} else {
			c.replyWith(x)
		}
		c.attached = false
	}
	return c.attached, lost
}

func (c *client10) replyWith(x wire.Composite) {
	select {
	case c.replies <- x:
	default: // only a broker that violates the protocol can fill the channel
	}
}

// attach attaches the link and returns the broker's attach.
func (c *client10) attach(ctx context.Context, x *wire.Attach) (*wire.Attach, error) {
	c.frame(x)
	reply, err := await(ctx, c.socket, c.replies)
	if refused, is := reply.(*wire.Detach); is {
		c.frame(&wire.Detach{Closed: true})
		return nil, errorOf(refused.Error, errors.New("the broker refused the link"))
	}
	attached, _ := reply.(*wire.Attach)
	return attached, err
}

// detach closes the link if it is attached.
func (c *client10) detach(ctx context.Context) (err error) {
	c.mu.Lock()
	was := c.attached
	c.attached = false
	c.mu.Unlock()
	if was {
		c.frame(&wire.Detach{Closed: true})
		_, err = await(ctx, c.socket, c.replies)
	}
	return err
}

// leave closes the link and the connection in good order.
func (c *client10) leave() {
	c.stopHolding()
	ctx, cancel := context.WithTimeout(context.Background(), partingTimeout)
	defer cancel()
	if c.detach(ctx) == nil {
		c.closeWith(wire.AppendFrame(nil, wire.TypeAMQP, 0, &wire.Close{}))
	}
	c.abort()
}
