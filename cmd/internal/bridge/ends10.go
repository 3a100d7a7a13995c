package bridge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"sync"
	"time"

	v10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"
)

// client10 is a connection of AMQP 1.0 with one session.
type client10 struct {
	conn    *v10.Conn
	session *v10.Session
	socket  net.Conn
	life    context.Context // ends with it
	end     context.CancelFunc
}

func (w *world) open10(ctx context.Context, p place, by who) (*client10, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	socket, err := w.dial(ctx, p, by)
	if err != nil {
		return nil, err
	}
	user, password := p.login(by.user)
	login := v10.SASLTypePlain(user, password)
	switch p.mechanism() {
	case mechanismAnonymous:
		login = v10.SASLTypeAnonymous()
	case mechanismExternal:
		login = v10.SASLTypeExternal("")
	}
	c := &client10{socket: socket}
	c.life, c.end = context.WithCancel(context.Background())
	c.conn, err = v10.NewConn(ctx, socket, &v10.ConnOptions{
		ContainerID: cmp.Or(p.containerID, by.title), HostName: p.openHostname(by.vhost), SASLType: login,
		IdleTimeout: p.heartbeatOr(6 * heartbeat), MaxFrameSize: uint32(p.frameBytes),
	})
	if err == nil {
		c.session, err = c.conn.NewSession(ctx, nil)
	}
	if err != nil {
		c.cut()
		return nil, err
	}
	return c, nil
}

func (c *client10) cut() {
	c.end()
	_ = c.socket.Close()
	if c.conn != nil {
		_ = c.conn.Close()
	}
}

func (c *client10) leave() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.cut()
}

func (c *client10) why() error {
	select {
	case <-c.conn.Done():
		return errors.Join(errClosed, c.conn.Err())
	default:
		return nil
	}
}

type source10 struct {
	*client10
	receiver *v10.Receiver
	in       chan message

	mu     sync.Mutex
	held   []*v10.Message // from tag first on
	first  uint64
	reason error
}

func (w *world) source10(ctx context.Context, at place, from *terminus, by who, prefetch int) (*source10, error) {
	c, err := w.open10(ctx, at, by)
	if err != nil {
		return nil, err
	}
	s := &source10{client10: c, in: make(chan message, 64), first: 1}
	if s.receiver, err = c.session.NewReceiver(ctx, from.address, &v10.ReceiverOptions{Credit: int32(prefetch)}); err != nil {
		c.cut()
		return nil, err
	}
	go s.receive()
	return s, nil
}

func (s *source10) receive() {
	defer close(s.in)
	for tag := uint64(1); ; tag++ {
		m, err := s.receiver.Receive(s.life, nil)
		s.mu.Lock()
		if err != nil {
			s.reason = err
		} else {
			s.held = append(s.held, m)
		}
		s.mu.Unlock()
		if err != nil {
			return
		}
		select {
		case s.in <- message{tag: tag, Publishing: from10(m), key: to(m), native: m, redelivered: m.Header != nil && m.Header.DeliveryCount > 0}:
		case <-s.life.Done():
			return
		}
	}
}

func (s *source10) messages() <-chan message { return s.in }

func (s *source10) settle(tag uint64) error {
	s.mu.Lock()
	n := int(tag + 1 - s.first)
	list := s.held[:n]
	s.held, s.first = s.held[n:], tag+1
	s.mu.Unlock()
	for _, m := range list {
		if err := s.receiver.AcceptMessage(s.life, m); err != nil {
			return err
		}
	}
	return nil
}

func (s *source10) broken() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Errorf("source: %w", errors.Join(s.reason, s.why()))
}

type destination10 struct {
	*client10
	to       *terminus
	sender   *v10.Sender
	about    map[string]any // of the bridge, for each message
	stamped  bool
	receipts chan v10.SendReceipt
	answers  chan bool
}

func (w *world) destination10(ctx context.Context, at place, to *terminus, by who, outstanding int) (*destination10, error) {
	c, err := w.open10(ctx, at, by)
	if err != nil {
		return nil, err
	}
	d := &destination10{client10: c, to: to, receipts: make(chan v10.SendReceipt, outstanding+1), answers: make(chan bool, outstanding+1)}
	if d.sender, err = c.session.NewSender(ctx, to.address, nil); err != nil {
		c.cut()
		return nil, err
	}
	go d.hear(outstanding > 0)
	return d, nil
}

// hear waits for the answers in the order of the messages.
func (d *destination10) hear(wanted bool) {
	defer close(d.answers)
	for {
		select {
		case <-d.life.Done():
			return
		case r := <-d.receipts:
			state, err := r.Wait(d.life)
			if err != nil {
				return
			}
			if _, accepted := state.(*v10.StateAccepted); wanted {
				d.answers <- accepted
			}
		}
	}
}

func (d *destination10) confirms() <-chan bool { return d.answers }

func (d *destination10) publish(ctx context.Context, m *message) error {
	out := m.native
	if out == nil {
		out = to10(m)
	} else {
		out = &v10.Message{Header: out.Header, Annotations: out.Annotations, Properties: out.Properties,
			ApplicationProperties: out.ApplicationProperties, Data: out.Data, Value: out.Value, Sequence: out.Sequence}
	}
	d.mark(out)
	r, err := d.sender.SendWithReceipt(ctx, out, nil)
	if err != nil {
		return err
	}
	select {
	case d.receipts <- r:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// mark gives a message what the bridge says.
func (d *destination10) mark(m *v10.Message) {
	if m.Properties == nil {
		m.Properties = &v10.MessageProperties{}
	}
	for name, v := range d.to.properties {
		properties10[name](m.Properties, v.(string)) // it was looked at when the definition was read
	}
	if m.ApplicationProperties == nil {
		m.ApplicationProperties = map[string]any{}
	}
	maps.Copy(m.ApplicationProperties, d.to.applicationProperties)
	maps.Copy(m.ApplicationProperties, d.about)
	if m.Annotations == nil {
		m.Annotations = v10.Annotations{}
	}
	for key, v := range d.to.annotations {
		m.Annotations[key] = v
	}
	if d.stamped {
		m.Annotations["x-opt-shovelled-timestamp"] = time.Now().Unix()
	}
}

// properties10 are those that AMQP 1.0 has and a definition may set.
var properties10 = map[string]func(*v10.MessageProperties, string){
	"message_id":        func(p *v10.MessageProperties, v string) { p.MessageID = v },
	"user_id":           func(p *v10.MessageProperties, v string) { p.UserID = []byte(v) },
	"to":                func(p *v10.MessageProperties, v string) { p.To = &v },
	"subject":           func(p *v10.MessageProperties, v string) { p.Subject = &v },
	"reply_to":          func(p *v10.MessageProperties, v string) { p.ReplyTo = &v },
	"correlation_id":    func(p *v10.MessageProperties, v string) { p.CorrelationID = v },
	"content_type":      func(p *v10.MessageProperties, v string) { p.ContentType = &v },
	"content_encoding":  func(p *v10.MessageProperties, v string) { p.ContentEncoding = &v },
	"group_id":          func(p *v10.MessageProperties, v string) { p.GroupID = &v },
	"reply_to_group_id": func(p *v10.MessageProperties, v string) { p.ReplyToGroupID = &v },
}

func (d *destination10) refused() error {
	if err := d.why(); err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	return nil
}

// to is where a message says that it goes: a routing key, for a destination that wants one.
func to(m *v10.Message) string {
	if m.Properties != nil && m.Properties.Subject != nil {
		return *m.Properties.Subject
	}
	return ""
}

// from10 is a message of AMQP 1.0 as 0-9-1 has it. A body that is no data comes as it is written, and its type says so, as RabbitMQ does it.
func from10(m *v10.Message) amqp.Publishing {
	out := amqp.Publishing{Headers: amqp.Table{}}
	for key, v := range m.ApplicationProperties {
		if n, unsigned := v.(uint64); unsigned && n <= math.MaxInt64 {
			v = int64(n)
		}
		if (amqp.Table{key: v}).Validate() != nil {
			v = fmt.Sprint(v)
		}
		out.Headers[key] = v
	}
	switch v := m.Value.(type) {
	case string:
		out.Body = []byte(v)
	case []byte:
		out.Body = v
	default:
		for _, part := range m.Data {
			out.Body = append(out.Body, part...)
		}
		if v != nil || len(m.Sequence) > 0 {
			out.Body, _ = (&v10.Message{Value: v, Sequence: m.Sequence}).MarshalBinary() // it came so
			out.Type = "amqp-1.0"
		}
	}
	if h := m.Header; h != nil {
		out.Priority = h.Priority
		if h.Durable {
			out.DeliveryMode = amqp.Persistent
		}
		if h.TTL > 0 {
			out.Expiration = fmt.Sprint(h.TTL.Milliseconds())
		}
	}
	if p := m.Properties; p != nil {
		out.ContentType, out.ContentEncoding, out.ReplyTo = orEmpty(p.ContentType), orEmpty(p.ContentEncoding), orEmpty(p.ReplyTo)
		out.UserId = string(p.UserID)
		if p.MessageID != nil {
			out.MessageId = fmt.Sprint(p.MessageID)
		}
		if p.CorrelationID != nil {
			out.CorrelationId = fmt.Sprint(p.CorrelationID)
		}
		if p.CreationTime != nil {
			out.Timestamp = *p.CreationTime
		}
	}
	return out
}

// to10 is a message of AMQP 0-9-1 as 1.0 has it. Headers that are tables or lists are annotations there.
func to10(m *message) *v10.Message {
	out := v10.NewMessage(m.Body)
	out.Header = &v10.MessageHeader{Durable: m.DeliveryMode == amqp.Persistent, Priority: m.Priority}
	if ms, err := time.ParseDuration(m.Expiration + "ms"); err == nil && m.Expiration != "" {
		out.Header.TTL = ms
	}
	p := &v10.MessageProperties{UserID: []byte(m.UserId)}
	out.Properties = p
	for _, x := range []struct {
		from string
		to   **string
	}{{m.ContentType, &p.ContentType}, {m.ContentEncoding, &p.ContentEncoding}, {m.ReplyTo, &p.ReplyTo}, {m.key, &p.Subject}} {
		if x.from != "" {
			*x.to = &x.from
		}
	}
	if m.MessageId != "" {
		p.MessageID = m.MessageId
	}
	if m.CorrelationId != "" {
		p.CorrelationID = m.CorrelationId
	}
	if !m.Timestamp.IsZero() {
		p.CreationTime = &m.Timestamp
	}
	out.ApplicationProperties, out.Annotations = map[string]any{}, v10.Annotations{}
	for key, v := range m.Headers {
		switch v.(type) {
		case amqp.Table, []any, amqp.Decimal:
			out.Annotations["x-opt-"+key] = fmt.Sprint(v)
		default:
			out.ApplicationProperties[key] = v
		}
	}
	return out
}
