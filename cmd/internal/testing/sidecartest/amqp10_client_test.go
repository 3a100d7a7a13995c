package sidecartest

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"

	v10 "github.com/understudy-mq/understudy/amqp/v10"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// peer10 is a client of AMQP 1.0 that writes the frames of a test, and records the frames that it receives.
type peer10 struct {
	net.Conn
	out []byte

	mu       sync.Mutex
	sessions map[uint16]*session10
	heard    map[string][]string // by link or session, because their order among each other is free
	closed   bool
	declared [][]byte // the ids of transactions
}

type session10 struct {
	channel      uint16
	nextIn, next uint32 // the ids of the next transfers
	deliveries   uint32 // the id of the client's next delivery
	window       uint32
	shut         bool // the broker takes no transfers
	links        map[uint32]*link10
	sent         map[uint32]*link10 // by delivery id
}

type link10 struct {
	*session10
	name, queue string
	handle      uint32
	receives    bool
	attached    bool // the broker has answered, and has not ended the link
	settleMode  uint8
	address     string
	count       uint32 // delivery-count
	credit      uint32 // of a sender
	unsettled   []uint32
	partial     []byte
	partialID   uint32
	unsent      []func() // each sends a frame of a sender's incomplete message
}

// dial10 pipelines a whole handshake.
func (s *site) dial10(address string, open *wire.Open) *peer10 {
	c := &peer10{Conn: s.connect(address), sessions: map[uint16]*session10{}, heard: map[string][]string{}}
	c.out = wire.AppendFrame([]byte(v10.HeaderSASL), wire.TypeSASL, 0,
		&wire.Init{Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")})
	c.out = append(c.out, v10.Header...)
	c.send(0, open, nil)
	c.flush()
	go c.read()
	return c
}

func (c *peer10) send(channel uint16, x wire.Composite, payload []byte) {
	b, at := wire.BeginFrame(c.out, wire.TypeAMQP, channel)
	c.out = wire.FinishFrame(append(wire.Append(b, x), payload...), at, 0)
}

func (c *peer10) flush() {
	_, _ = c.Write(c.out) // the transcript shows a closed connection
	c.out = nil
}

func (c *peer10) read() {
	for head := make([]byte, 8); ; {
		_, err := io.ReadFull(c, head)
		if err == nil && bytes.HasPrefix(head, []byte("AMQP")) {
			continue
		}
		b := append(bytes.Clone(head), make([]byte, max(wire.FrameBytes(head)-8, 0))...)
		if err == nil {
			_, err = io.ReadFull(c, b[8:])
		}
		c.mu.Lock()
		if f, wrong := wire.ReadFrame(b); err == nil && wrong == nil && len(f.Body) > 0 {
			c.hear(f)
		}
		c.closed = c.closed || err != nil
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (c *peer10) note(about, format string, arguments ...any) {
	c.heard[about] = append(c.heard[about], fmt.Sprintf(format, arguments...))
}

// varying matches generated names, times, and the numbers of log entries.
var varying = regexp.MustCompile(`amq\.(gen-|rabbitmq\.reply-to\.)[\w-]{22}|\b\d{12,}\b`)

// hosts matches the addresses that only a direct connection needs.
var hosts = regexp.MustCompile(` \{x-session-hosts [^}]*}`)

// take returns the frames since the last call.
func (c *peer10) take() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	var text strings.Builder
	for _, about := range slices.Sorted(maps.Keys(c.heard)) {
		fmt.Fprintf(&text, "  %s: %s\n", about, strings.Join(c.heard[about], "; "))
	}
	clear(c.heard)
	return varying.ReplaceAllString(hosts.ReplaceAllString(text.String(), ""), "*")
}

// shown describes encoded values.
func shown(b []byte) (text string) {
	for len(b) > 0 {
		value, rest, err := amqp10.Next(b)
		if err != nil {
			return text + fmt.Sprintf("malformed %x", b)
		}
		parsed, _ := amqp10.Parse(value)
		if d, ok := parsed.(amqp10.Described); ok && len(value) > 2000 {
			parsed = fmt.Sprint(d.Descriptor, len(value), crc32.ChecksumIEEE(value))
		}
		text += fmt.Sprintf("%v", parsed)
		b = rest
	}
	return text
}

func (c *peer10) hear(f wire.Frame) {
	code, list, payload, _ := wire.Split(f.Body)
	s := c.sessions[f.Channel]
	switch code {
	case wire.CodeAttach:
		var x wire.Attach
		var source wire.Source
		_ = wire.DecodeList(list, &x)
		l := cmp.Or(s.links[x.Handle], &link10{name: "a detached link"})
		l.attached = (l.receives && x.Source != nil) || (!l.receives && x.Target != nil)
		if wire.Decode(x.Source, &source) == nil && source.Address != nil {
			value, _ := amqp10.Parse(source.Address)
			l.address, _ = value.(string)
		}
		c.note(l.name, "attach %s", shown(list))
	case wire.CodeDetach:
		var x wire.Detach
		_ = wire.DecodeList(list, &x)
		if l := s.links[x.Handle]; l != nil {
			l.attached = false
			l.unsettled = nil
		}
		c.note(fmt.Sprintf("handle %d.%d", f.Channel, x.Handle), "detach %s", shown(list))
	case wire.CodeFlow:
		c.hearFlow(s, list)
	case wire.CodeTransfer:
		c.hearTransfer(s, list, payload)
	case wire.CodeDisposition:
		c.hearDisposition(s, list)
	default:
		c.note(fmt.Sprint("channel ", f.Channel), "%v %s", code, shown(list))
	}
}

func (c *peer10) hearFlow(s *session10, list []byte) {
	var x wire.Flow
	_ = wire.DecodeList(list, &x)
	l := s.links[x.Handle.Value]
	s.shut = x.IncomingWindow == 0
	switch {
	case !x.Handle.Set || l == nil:
	case l.receives:
		l.count = x.DeliveryCount.Value
		c.note(l.name, "flow count %d credit %d drain %v %s", l.count, x.LinkCredit.Value, x.Drain, shown(x.Properties))
	default:
		had := l.credit > 0
		if l.credit = x.DeliveryCount.Value + x.LinkCredit.Value - l.count; had != (l.credit > 0) {
			c.note(l.name, "has credit: %v", !had)
		}
	}
}

func (c *peer10) hearTransfer(s *session10, list, payload []byte) {
	var x wire.Transfer
	_ = wire.DecodeList(list, &x)
	s.nextIn++
	l := s.links[x.Handle]
	if l == nil {
		return
	}
	if x.Resume {
		c.note(l.name, "resume")
	}
	if x.DeliveryID.Set {
		l.partialID = x.DeliveryID.Value
	}
	if l.partial = append(l.partial, payload...); x.More {
		return
	}
	l.count++
	if !x.Settled {
		l.unsettled = append(l.unsettled, l.partialID)
	}
	c.note(l.name, "message settled=%v %s", x.Settled, shown(l.partial))
	l.partial = nil
}

func (c *peer10) hearDisposition(s *session10, list []byte) {
	var x wire.Disposition
	var declared wire.Declared
	_ = wire.DecodeList(list, &x)
	if wire.Is(x.State, wire.CodeDeclared) && wire.Decode(x.State, &declared) == nil {
		c.declared = append(c.declared, declared.TransactionID)
	}
	for id := x.First; id <= x.Last.Or(x.First); id++ {
		if x.Receiver {
			c.note(s.sent[id].name, "outcome of %d: %s", id, shown(x.State))
		} else {
			c.note(fmt.Sprint("channel ", s.channel), "settled %s", shown(x.State))
		}
	}
}

func (c *peer10) begin(channel uint16, window uint32) *session10 {
	s := &session10{channel: channel, window: window, links: map[uint32]*link10{}, sent: map[uint32]*link10{}}
	c.sessions[channel] = s
	c.send(channel, &wire.Begin{IncomingWindow: window, OutgoingWindow: 1 << 30, HandleMax: 100}, nil)
	return s
}

func encodedText(text string) []byte { return amqp10.Append(nil, text) }

// attach attaches a link that has a Source or a Target.
func (c *peer10) attach(s *session10, x *wire.Attach) *link10 {
	x.Receiver = x.Target == nil
	if !x.Receiver {
		x.InitialDeliveryCount = wire.Some(0)
	}
	l := &link10{session10: s, name: x.Name, handle: x.Handle, receives: x.Receiver, settleMode: x.SenderSettleMode}
	if x.Receiver {
		l.name += " <"
	}
	s.links[x.Handle] = l
	c.send(s.channel, x, nil)
	return l
}

// flow renews a session's window, and gives a link credit unless that is nil.
func (c *peer10) flow(s *session10, l *link10, credit uint32, drain, echo bool) {
	x := &wire.Flow{NextIncomingID: wire.Some(s.nextIn), IncomingWindow: s.window, NextOutgoingID: s.next, OutgoingWindow: 1 << 30}
	if l != nil {
		x.Handle, x.DeliveryCount, x.LinkCredit = wire.Some(l.handle), wire.Some(l.count), wire.Some(credit)
		x.Drain, x.Echo = drain, echo
	}
	c.send(s.channel, x, nil)
}

// transfer sends a message in frames of 100 kB, or aborts it in the last one.
func (c *peer10) transfer(l *link10, m []byte, settled, aborts bool, state []byte) {
	c.beginTransfer(l, m, settled, aborts, state)
	l.sendFrames(len(l.unsent))
}

func (l *link10) sendFrames(count int) {
	for _, send := range l.unsent[:count] {
		send()
	}
	l.unsent = l.unsent[count:]
}

// beginTransfer is transfer, but sends only the first frame.
func (c *peer10) beginTransfer(l *link10, m []byte, settled, aborts bool, state []byte) {
	x := &wire.Transfer{
		Handle: l.handle, DeliveryID: wire.Some(l.deliveries), DeliveryTag: fmt.Append(nil, l.deliveries), MessageFormat: wire.Some(0),
		Settled: settled, State: state,
	}
	l.sent[l.deliveries] = l
	l.deliveries++
	l.count++
	l.credit--
	for part := range slices.Chunk(m, 100_000) {
		l.unsent = append(l.unsent, func() {
			m = m[len(part):]
			x.More = len(m) > 0
			x.Aborted = aborts && !x.More
			c.send(l.channel, x, part)
			l.next++
		})
	}
	l.sendFrames(1)
}
