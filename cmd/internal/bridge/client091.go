package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core/message"
)

const classBasic = 60

// client091 is an AMQP 0-9-1 connection that passes properties and bodies on as bytes.
type client091 struct {
	*socket
	// A broker's error closes the channel, so methods that may fail use the side channel.
	main, side uint16
	frameMax   int
	channelMax int
	cluster    string // the broker's name
	ours       bool   // the broker is an Understudy and the session is named
	// event receives messages, and the methods that are not replies to a call. It runs in the reading
	// goroutine.
	event func(m wire.Method, content *parcel)
	// dispatch receives all methods but the connection's close, in the reading goroutine.
	dispatch func(channel uint16, m wire.Method, content *parcel)

	mu      sync.Mutex
	replies map[uint16]chan wire.Method // by channel, for the calls in progress
}

func (w *world) open091(ctx context.Context, p place, by caller, c *client091) error {
	c.replies = map[uint16]chan wire.Method{}
	if c.dispatch == nil {
		c.dispatch = c.receive
	}
	if by.pool != nil {
		return by.pool.join(ctx, w, p, by, c)
	}
	c.main, c.side = 1, 2
	err := w.connect(ctx, p, by, func(s *socket) error {
		c.socket = s
		c.frameMax = frameBytesMax
		return c.handshake(p, by)
	})
	if err == nil {
		go contain(ctx, func() { c.fail(c.read()) })
	}
	return err
}

func (c *client091) handshake(p place, by caller) error {
	c.write([]byte(v091.Header))
	for {
		_, m, err := c.nextMethod()
		if err != nil {
			return err
		}
		switch m := m.(type) {
		case *wire.ConnectionStart:
			if err := c.logIn(m, p, by); err != nil {
				return err
			}
		case *wire.ConnectionTune:
			c.tune(m, p)
			c.method(0, &wire.ConnectionOpen{VirtualHost: p.vhostOr(by.vhost)})
		case *wire.ConnectionOpenOk:
			return nil
		case *wire.ConnectionClose:
			return refusal091(m.ReplyCode, m.ReplyText)
		default:
			return fmt.Errorf("the broker sent %v during the handshake", m.ID())
		}
	}
}

func (c *client091) logIn(start *wire.ConnectionStart, p place, by caller) error {
	about, _ := message.ParseTable(start.ServerProperties) // a broker without properties works too
	c.cluster = field[string](about, "cluster_name")
	c.ours = by.session.id != "" && field[bool](field[message.Table](about, "capabilities"), "session_resumption")
	own := append(by.properties(), message.Field{Key: "capabilities", Value: message.Table{
		{Key: "connection.blocked", Value: true}, {Key: "consumer_cancel_notify", Value: true}, {Key: "basic.nack", Value: true},
		{Key: "publisher_confirms", Value: true}, {Key: "authentication_failure_close", Value: true},
	}})
	for _, login := range p.sasl091(by.user) {
		if !slices.Contains(strings.Fields(string(start.Mechanisms)), login.Mechanism()) {
			continue
		}
		c.method(0, &wire.ConnectionStartOk{
			ClientProperties: message.AppendTable(nil, own),
			Mechanism:        login.Mechanism(),
			Response:         []byte(login.Response()),
			Locale:           "en_US",
		})
		return nil
	}
	return fmt.Errorf("the broker offers only the SASL mechanisms %.100q: name one with the URI's auth_mechanism", start.Mechanisms)
}

func (c *client091) tune(offer *wire.ConnectionTune, p place) {
	c.frameMax = max(min(cmp.Or(p.frameBytes, frameBytesMax), cmp.Or(int(offer.FrameMax), frameBytesMax)), wire.FrameMaxMin)
	interval := p.heartbeatOr(heartbeat)
	if offered := time.Duration(offer.Heartbeat) * time.Second; offered > 0 {
		interval = min(interval, offered)
	}
	channels := cmp.Or(offer.ChannelMax, 1<<16-1)
	c.channelMax = int(min(cmp.Or(p.channelMax, channels), channels))
	c.method(0, &wire.ConnectionTuneOk{
		ChannelMax: uint16(c.channelMax),
		FrameMax:   uint32(c.frameMax),
		Heartbeat:  uint16(interval / time.Second),
	})
	c.timeout = 2 * interval
	c.keepAlive(wire.AppendHeartbeat(nil), interval/2)
}

func refusal091(code uint16, text string) *amqp.Error {
	return &amqp.Error{Code: int(code), Reason: text, Server: true}
}

// refusedWith reports whether err is a broker's refusal with a reply code.
func refusedWith(err error, code int) bool {
	refused, is := errors.AsType[*amqp.Error](err)
	return is && refused.Code == code
}

func (c *client091) method(channel uint16, m wire.Method) {
	c.write(wire.AppendMethod(nil, channel, m))
}

// nextFrame returns the next frame that is no heartbeat. It must be of the given type.
func (c *client091) nextFrame(kind uint8) (f wire.Frame, err error) {
	for {
		b, err := c.in.Peek(wire.FrameOverhead)
		if err == nil {
			_, err = wire.Parse(b, frameBytesMax, &f)
		}
		if err == nil {
			b, err = c.take(wire.Want(b))
		}
		if err == nil {
			_, err = wire.Parse(b, frameBytesMax, &f)
		}
		switch {
		case err != nil, f.Type == kind:
			return f, err
		case f.Type != wire.FrameHeartbeat:
			return f, fmt.Errorf("the broker sent a frame of type %d instead of %d", f.Type, kind)
		}
	}
}

func (c *client091) nextMethod() (uint16, wire.Method, error) {
	f, err := c.nextFrame(wire.FrameMethod)
	if err != nil {
		return 0, nil, err
	}
	id, arguments, _ := wire.SplitMethod(f.Payload)
	m := wire.New(id)
	if m == nil {
		return 0, nil, errors.New("the broker sent an unknown method")
	}
	return f.Channel, m, m.Decode(arguments)
}

// nextContentFrame returns the next frame of a channel's message. A frame of another channel would give the message
// another queue's content.
func (c *client091) nextContentFrame(channel uint16, kind uint8) (wire.Frame, error) {
	f, err := c.nextFrame(kind)
	if err == nil && f.Channel != channel {
		err = errors.New("the broker has interleaved the messages of two channels")
	}
	return f, err
}

// nextContent reads a content header and its body.
func (c *client091) nextContent(channel uint16) (*parcel, error) {
	f, err := c.nextContentFrame(channel, wire.FrameHeader)
	if err != nil {
		return nil, err
	}
	var h wire.ContentHeader
	if err := h.Decode(f.Payload); err != nil {
		return nil, err
	}
	if h.BodySize > messageBytesMax {
		return nil, fmt.Errorf("a message has %d bytes, and a bridge carries at most %d", h.BodySize, messageBytesMax)
	}
	m := &parcel{properties: h.Properties, size: len(h.Properties) + int(h.BodySize)}
	for uint64(len(m.body)) < h.BodySize {
		if f, err = c.nextContentFrame(channel, wire.FrameBody); err != nil {
			return nil, err
		}
		if m.body == nil {
			m.body = f.Payload
		} else {
			m.body = append(m.body, f.Payload...)
		}
	}
	return m, nil
}

// read dispatches frames until the connection ends.
func (c *client091) read() error {
	for {
		channel, m, err := c.nextMethod()
		if err != nil {
			return err
		}
		var content *parcel
		switch x := m.(type) {
		case *wire.ConnectionClose:
			return refusal091(x.ReplyCode, x.ReplyText)
		case *wire.ConnectionCloseOk:
			return errClosed
		case *wire.BasicDeliver, *wire.BasicGetOk, *wire.BasicReturn:
			if content, err = c.nextContent(channel); err != nil {
				return err
			}
		}
		c.dispatch(channel, m, content)
	}
}

// receive passes a method to the call that waits for it, or to event.
func (c *client091) receive(channel uint16, m wire.Method, content *parcel) {
	switch x := m.(type) {
	case *wire.BasicDeliver, *wire.BasicGetOk, *wire.BasicReturn, *wire.BasicAck, *wire.BasicNack, *wire.BasicCancel, *wire.BasicGetEmpty,
		*wire.ConnectionBlocked, *wire.ConnectionUnblocked:
		c.event(m, content)
	case *wire.ChannelFlow:
		c.method(channel, &wire.ChannelFlowOk{Active: x.Active})
	case *wire.ChannelClose:
		c.method(channel, &wire.ChannelCloseOk{})
		if !c.reply(channel, m) && channel == c.main {
			c.event(m, nil)
		}
	default:
		c.reply(channel, m)
	}
}

// reply hands a method to the call that waits on a channel, and reports whether there is one.
func (c *client091) reply(channel uint16, m wire.Method) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	to := c.replies[channel]
	delete(c.replies, channel)
	if to != nil {
		to <- m
	}
	return to != nil
}

// call sends methods one by one and returns the last reply. A refusal is an *amqp.Error and leaves
// the channel closed.
func (c *client091) call(ctx context.Context, channel uint16, methods ...wire.Method) (reply wire.Method, err error) {
	for _, m := range methods {
		if reply, err = c.request(ctx, channel, wire.AppendMethod(nil, channel, m)); err != nil {
			return nil, err
		}
	}
	return reply, nil
}

// request sends encoded frames to which the broker sends one reply.
func (c *client091) request(ctx context.Context, channel uint16, frames []byte) (wire.Method, error) {
	replies := make(chan wire.Method, 1)
	c.mu.Lock()
	c.replies[channel] = replies
	c.mu.Unlock()
	c.write(frames)
	reply, err := await(ctx, c.socket, replies)
	if refused, is := reply.(*wire.ChannelClose); is {
		return nil, refusal091(refused.ReplyCode, refused.ReplyText)
	}
	return reply, err
}

// aside calls methods on a temporary channel, so that an error leaves the main channel open.
func (c *client091) aside(ctx context.Context, methods ...wire.Method) (wire.Method, error) {
	reply, err := c.call(ctx, c.side, append([]wire.Method{&wire.ChannelOpen{}}, methods...)...)
	if err == nil {
		_, err = c.call(ctx, c.side, &wire.ChannelClose{ReplyCode: 200})
	}
	return reply, err
}

// ensure declares the queue of a source or destination, unless it exists or is configured as
// predeclared. It returns the number of the queue's ready messages.
func (c *client091) ensure(ctx context.Context, t *terminus) (int, error) {
	reply, err := c.aside(ctx, &wire.QueueDeclare{Queue: t.queue, Passive: true})
	if refusedWith(err, amqp.NotFound) && !t.predeclared {
		reply, err = c.aside(ctx, &wire.QueueDeclare{
			Queue:     t.queue,
			Durable:   true,
			Arguments: message.AppendTable(nil, fields(t.queueArgs)),
		})
	}
	if declared, is := reply.(*wire.QueueDeclareOk); is && err == nil {
		return int(declared.MessageCount), nil
	}
	return 0, err
}

// leave closes the connection in good order, which also ends a named session.
func (c *client091) leave() {
	if c.carrier == nil {
		c.closeWith(wire.AppendMethod(nil, 0, &wire.ConnectionClose{ReplyCode: 200}))
		return
	}
	c.stopHolding()
	ctx, cancel := context.WithTimeout(context.Background(), partingTimeout)
	defer cancel()
	_, _ = c.call(ctx, c.main, &wire.ChannelClose{ReplyCode: 200}) // abort closes it in any case, but does not wait
	c.abort()
}
