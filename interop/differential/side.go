package differential

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/rawclient"
)

// The conversation uses the channels below barrierChannel. That channel is for round trips that
// flush pending replies, and each channel above it probes one queue.
const (
	barrierChannel = 10
	probeChannel   = 11
)

// side is one broker in a conversation: the client's state, and the broker's replies since the last
// methods were sent.
type side struct {
	Broker
	vhost string
	mark  string // makes this conversation's names unique
	conns [2]*conn
	named string          // the last name that the broker generated
	maybe map[string]bool // declared queues that existed at the last probe
	tidy  []string        // all queues that were declared, in order

	said  map[string][]string // replies, grouped into independently ordered sequences
	turns map[string][]string // by connection and channel: the queues whose deliveries came, in order
}

// conn is a connection with its channels.
type conn struct {
	*rawclient.Frames
	number   int
	channels map[uint16]*channel
}

// channel is the client's state of an AMQP channel.
type channel struct {
	open       bool
	committing bool                // RabbitMQ accepts no other method during a commit
	awaiting   int                 // answers that settle waits for
	next       uint64              // the next expected delivery tag
	held       []held              // unsettled deliveries
	asked      []consumer          // get and consume that wait for an answer, in order
	consumers  map[string]consumer // by tag
	confirmed  map[uint64]bool     // by publish sequence number
}

type held struct {
	tag  uint64
	name string // queue and body: the same with both brokers
}

type consumer struct {
	queue string
	noAck bool
}

func newChannel(open bool) *channel {
	return &channel{open: open, next: 1, consumers: map[string]consumer{}, confirmed: map[uint64]bool{}}
}

func newSide(b Broker, mark string) (*side, error) {
	u, err := url.Parse(b.URL)
	if err != nil {
		return nil, err
	}
	s := &side{Broker: b, vhost: strings.TrimPrefix(u.Path, "/"), mark: mark, named: "amq.gen-none", maybe: map[string]bool{}}
	s.forget()
	for i := range s.conns {
		if err := s.connect(i); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

func (s *side) close() (err error) {
	for _, c := range s.conns {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}

// forget clears the recorded replies before the next methods are sent.
func (s *side) forget() {
	s.said = map[string][]string{}
	s.turns = map[string][]string{}
}

// connect opens connection i and its channels. Only the first connection announces
// consumer_cancel_notify.
func (s *side) connect(i int) error {
	capabilities := table{"consumer_cancel_notify": i == 0, "basic.nack": true, "publisher_confirms": true}
	f, err := rawclient.DialFrames(s.URL, rawclient.Handshake{Properties: table{"capabilities": capabilities}})
	if err != nil {
		return err
	}
	f.Timeout = 30 * time.Second // a disk may stall
	s.conns[i] = &conn{Frames: f, number: i, channels: map[uint16]*channel{}}
	for n := range uint16(probeChannel + len(queueNames)) {
		if n == 1 || n == 2 || n >= barrierChannel {
			if _, err := f.Call("channel.open-ok", n, "channel.open"); err != nil {
				return err
			}
			s.conns[i].channels[n] = newChannel(true)
		}
	}
	return nil
}

// do sends a sequence of AMQP methods in one write.
func (s *side) do(m move) error {
	s.forget()
	var b []byte
	c := s.conns[m.conn]
	for _, step := range m.steps {
		ch := c.channels[m.channel]
		arguments, _ := s.resolve(ch, step.arguments).(list)
		if ch.open || step.method == "channel.open" {
			s.expect(ch, step.method, arguments)
		}
		b = rawclient.AppendCall(b, m.channel, step.method, arguments...)
		if step.method == "basic.publish" {
			p := step.properties
			p.Headers, _ = s.resolve(ch, p.Headers).(table)
			b = rawclient.AppendContent(b, m.channel, c.FrameMax, &p, []byte(step.body))
		}
	}
	return c.Write(b)
}

// name replaces the placeholders in text with the conversation's unique id and the last
// broker-generated name.
func (s *side) name(text string) string {
	return strings.ReplaceAll(strings.ReplaceAll(text, markPlace, s.mark), namedPlace, s.named)
}

// resolve replaces the placeholders for names and delivery tags in a method's argument.
func (s *side) resolve(ch *channel, a any) any {
	switch a := a.(type) {
	case string:
		return s.name(a)
	case table:
		t := table{}
		for k, v := range a {
			t[k] = s.resolve(ch, v)
		}
		if a == nil {
			t = nil
		}
		return t
	case list:
		l := list{}
		for _, v := range a {
			l = append(l, s.resolve(ch, v))
		}
		return l
	case tagOf:
		if int(a) >= len(ch.held) {
			return 1000 + int(a) // a tag that matches no delivery
		}
		return slices.SortedFunc(slices.Values(ch.held), func(a, b held) int {
			return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.tag, b.tag))
		})[a].tag
	}
	return a
}

// expect updates the channel's expected replies and unsettled deliveries for a request that is
// being sent.
func (s *side) expect(ch *channel, method string, arguments list) {
	is := func(i int) bool {
		v, _ := arguments[i].(bool)
		return v
	}
	switch method {
	case "basic.get":
		ch.asked = append(ch.asked, consumer{s.plain(arguments[0].(string)), is(1)})
	case "basic.consume":
		ch.asked = append(ch.asked, consumer{s.plain(arguments[0].(string)), is(3)})
	case "basic.ack", "basic.nack":
		ch.settle(arguments[0], is(1))
	case "basic.reject":
		ch.settle(arguments[0], false)
	case "basic.recover":
		ch.held = nil
	case "channel.close":
		ch.open = false // settle skips closed channels
	case "tx.commit":
		ch.committing = true
		ch.awaiting++
	}
}

func (c *channel) settle(tag any, multiple bool) {
	t, ok := tag.(uint64)
	if i, isInt := tag.(int); isInt {
		t, ok = uint64(i), true
	}
	c.held = slices.DeleteFunc(c.held, func(h held) bool { return ok && (h.tag == t || (multiple && (h.tag < t || t == 0))) })
}

// given matches the queue names and consumer tags that a broker generates.
var given = regexp.MustCompile(`amq\.(gen|ctag)-[-_A-Za-z0-9]{22}`)

// plain removes the parts of a text that are specific to this conversation and broker.
func (s *side) plain(text string) string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, s.mark, ""), "vhost '"+s.vhost+"'", "vhost")
	return given.ReplaceAllString(text, "amq.$1")
}

// settle makes round trips whose replies follow all visible effects of the methods just sent: first
// on the conversation's channels, then to the queues, then on the channels again.
func (s *side) settle() error {
	for _, probe := range []bool{false, true, false} {
		for _, c := range s.conns {
			if err := s.ask(c, probe); err != nil {
				return err
			}
		}
		for i := range s.conns {
			if err := s.answers(i); err != nil {
				return fmt.Errorf("connection %d: %w", i, err)
			}
		}
	}
	return nil
}

func (s *side) ask(c *conn, probe bool) error {
	var b []byte
	for n, ch := range c.channels {
		if n < barrierChannel && ch.open && !ch.committing && !probe {
			ch.awaiting++
			b = rawclient.AppendCall(b, n, "channel.flow", true)
		}
	}
	c.channels[barrierChannel].awaiting++
	b = rawclient.AppendCall(b, barrierChannel, "exchange.declare", "amq.direct", "", true)
	for i, name := range queueNames {
		n := uint16(probeChannel + i)
		if name = s.name(name); probe && s.maybe[name] {
			c.channels[n].awaiting++
			b = rawclient.AppendCall(b, n, "queue.declare", name, true)
		}
	}
	return c.Write(b)
}

// answers reads from connection i until every request has its reply.
func (s *side) answers(i int) error {
	for {
		c := s.conns[i] // handling a reply may have replaced the connection
		waiting := 0
		for _, ch := range c.channels {
			waiting += ch.awaiting
		}
		if waiting == 0 {
			return nil
		}
		e, err := c.Next()
		if err != nil {
			return err
		}
		if err := s.take(c, e); err != nil {
			return err
		}
	}
}
