package exact

import "github.com/understudy-mq/understudy/amqp/v091/wire"

// This file has the frames of a tunnel: a connection that carries the session of a client whose protocol ends at the
// sidecar. amqp/sidecar/PROTOCOL.md lists them.

// PropertyTunnel is the server property with the newest version of tunnels that a node has.
const PropertyTunnel = "x-exact-tunnel"

// TunnelVersion is the version of the frames in this file.
const TunnelVersion = 1

// Class is the class of a tunnel's content headers, and of the closes that have CloseNamed or CloseCredential.
const Class = class

// The flags in the method id of a close of Class.
const (
	CloseNamed      = 1 << iota // the refusal concerns a named session
	CloseCredential             // the user's credential has expired or was withdrawn
)

// The kinds of a tunnel's frames on channel 0.
const (
	KindTunnel Kind = iota + 16
	KindOpened
	KindQuery
	KindAnswer
)

// The kinds of an Event. A reply answers a command that has asked for one.
const (
	KindReply Kind = iota + 24
	KindEvent
	KindDelivery
)

// The kinds of a Command, and those of Settle and Discharge.
const (
	KindDeclareQueue Kind = iota + 32
	KindDeclareOwnQueue
	KindDeclareExchange
	KindBindQueue
	KindBindExchange
	KindUnbindQueue
	KindUnbindExchange
	KindPurgeQueue
	KindDeleteQueue
	KindDeleteExchange
	KindConsume
	KindCancel
	KindPrefetch
	KindResend
	KindCredit
	KindBrowse
	KindStatus
	KindProgress
	KindSettle
	KindDischarge
)

// ID returns the method id of a kind.
func (k Kind) ID() wire.ID { return wire.ID(class<<16 | uint32(k)) }

// isCommand reports whether a method is one of a tunnel's commands, which all begin with their flags.
func isCommand(id wire.ID) bool { return id >= KindDeclareQueue.ID() && id <= KindDischarge.ID() }

// counterparts has the methods of AMQP 0-9-1 whose rules for a resume apply to a tunnel's commands.
var counterparts = [KindDischarge + 1]wire.ID{
	KindDeclareQueue:    wire.IDQueueDeclare,
	KindDeclareOwnQueue: wire.IDQueueDeclare,
	KindDeclareExchange: wire.IDExchangeDeclare,
	KindBindQueue:       wire.IDQueueBind,
	KindBindExchange:    wire.IDExchangeBind,
	KindUnbindQueue:     wire.IDQueueUnbind,
	KindUnbindExchange:  wire.IDExchangeUnbind,
	KindPurgeQueue:      wire.IDQueuePurge,
	KindDeleteQueue:     wire.IDQueueDelete,
	KindDeleteExchange:  wire.IDExchangeDelete,
	KindConsume:         wire.IDBasicConsume,
	KindCancel:          wire.IDBasicCancel,
	KindSettle:          wire.IDBasicAck,
	KindDischarge:       wire.IDTxCommit,
}

// CountsAs returns the method of AMQP 0-9-1 that corresponds to a tunnel's command, and any other id unchanged.
func CountsAs(id wire.ID) wire.ID {
	if isCommand(id) && counterparts[id.Method()] != 0 {
		return counterparts[id.Method()]
	}
	return id
}

// Settles reports whether a method is a tunnel's command that settles deliveries.
func Settles(id wire.ID, args []byte) bool {
	return id == KindSettle.ID() || (id == KindDischarge.ID() && len(args) > 1 && args[1] != 0)
}

// AppendOn is Append for a frame on a channel.
func AppendOn(dst []byte, channel uint16, f Frame) []byte {
	start := len(dst)
	dst = Append(dst, f)
	dst[start+1], dst[start+2] = byte(channel>>8), byte(channel)
	return dst
}

// DecodeArguments reports whether the arguments of a method are well-formed for to, and reads them.
func DecodeArguments(args []byte, to Frame) bool {
	c := Coder{Buf: args, Decoding: true}
	to.code(&c)
	return !c.Failed
}

// Tunnel asks for a tunnel. It precedes the Hello.
type Tunnel struct {
	Version    uint64
	Container  string
	Properties []byte // of the application, as a field table
	ChannelMax uint16 // for listings
	Sole       bool   // no other connection may have the container id

	// Part asks for the session of a link that outlives its connection. Parent is Opened.Session of that connection.
	Part   string
	Expiry uint32
	Parent uint64
}

// Kind implements Frame.
func (*Tunnel) Kind() Kind { return KindTunnel }

func (x *Tunnel) code(c *Coder) {
	c.Numbers(&x.Version)
	c.Text(&x.Container)
	c.Bytes(&x.Properties)
	Small(c, &x.ChannelMax)
	c.Flags(&x.Sole)
	c.Text(&x.Part)
	Small(c, &x.Expiry)
	c.Numbers(&x.Parent)
}

// Opened has the node's settings that a tunnel's application sees, and the session's. It precedes connection.open-ok.
type Opened struct {
	User, Cluster              string
	Product, Version, Platform string
	MessageBytesMax            uint64
	FrameMax, HeartbeatSeconds uint32
	ReceivedTime               bool

	Group, Session uint64 // the session's Raft group, and its id there

	// These describe a named session.
	Named, KeepInFlight        bool
	State                      uint8
	Expiry, InFlight, Released uint32
	Address                    string
}

// Kind implements Frame.
func (*Opened) Kind() Kind { return KindOpened }

func (x *Opened) code(c *Coder) {
	for _, text := range []*string{&x.User, &x.Cluster, &x.Product, &x.Version, &x.Platform, &x.Address} {
		c.Text(text)
	}
	c.Numbers(&x.MessageBytesMax, &x.Group, &x.Session)
	for _, number := range []*uint32{&x.FrameMax, &x.HeartbeatSeconds, &x.Expiry, &x.InFlight, &x.Released} {
		Small(c, number)
	}
	Small(c, &x.State)
	c.Flags(&x.ReceivedTime, &x.Named, &x.KeepInFlight)
}

// Command is a request on a tunnel's channel. Its kind says which fields count, and names the options.
type Command struct {
	Of                Kind
	Reply             bool
	Options           [4]bool
	Name, Source, Key string
	Arguments         []byte
	Number            uint64
}

// Kind implements Frame.
func (x *Command) Kind() Kind { return x.Of }

func (x *Command) code(c *Coder) {
	c.Flags(&x.Reply, &x.Options[0], &x.Options[1], &x.Options[2], &x.Options[3])
	c.Numbers(&x.Number)
	c.Text(&x.Name)
	c.Text(&x.Source)
	c.Text(&x.Key)
	c.Bytes(&x.Arguments)
}

// Settle gives a range of deliveries an outcome.
type Settle struct {
	Outcome     uint8
	First, Last uint64
	Multiple    bool // all unsettled deliveries up to Last
	Until       uint64
	Annotations []byte // a field table
}

// Kind implements Frame.
func (*Settle) Kind() Kind { return KindSettle }

func (x *Settle) code(c *Coder) {
	var reply bool
	c.Flags(&reply, &x.Multiple)
	c.Failed = c.Failed || reply // HasReply would expect one
	Small(c, &x.Outcome)
	c.Numbers(&x.First, &x.Last, &x.Until)
	c.Bytes(&x.Annotations)
}

// Discharge commits the transaction of its channel together with settlements on other channels.
type Discharge struct{ Settled []Settled }

// Settled is a settlement of a Discharge. Group and Session are 0, or those of a part.
type Settled struct {
	Group, Session uint64
	Channel        uint16
	Settle
}

// Kind implements Frame.
func (*Discharge) Kind() Kind { return KindDischarge }

func (x *Discharge) code(c *Coder) {
	flags := uint64(1) // it always has a reply
	c.Numbers(&flags)
	c.Failed = c.Failed || flags != 1
	List(c, &x.Settled, func(s *Settled) {
		c.Numbers(&s.Group, &s.Session)
		Small(c, &s.Channel)
		s.Settle.code(c)
	})
}

// Duplicates is the rest of a tunnel's content header. A publish of a part with an ID that the part has stored has no
// effect, unless it is the First.
type Duplicates struct {
	ID         []byte
	First      bool
	Presettled bool // as in entry.Publish
}

// Code encodes or decodes x.
func (x *Duplicates) Code(c *Coder) {
	c.Flags(&x.First, &x.Presettled)
	c.Bytes(&x.ID)
}

// Event is output on a tunnel's channel. If it has a message, a content header and body frames follow.
type Event struct {
	Of              Kind
	Type            uint8
	Code            uint16 // a reply code
	Tag, Number     uint64
	Count, Messages uint32
	Name, Text      string
	Tags            []uint64

	Active, NoAck, Redelivered, Resent bool

	HasMessage bool
	Message
}

// Kind implements Frame.
func (x *Event) Kind() Kind { return x.Of }

func (x *Event) code(c *Coder) {
	c.Flags(&x.HasMessage, &x.Active, &x.NoAck, &x.Redelivered, &x.Resent)
	Small(c, &x.Type)
	Small(c, &x.Code)
	c.Numbers(&x.Tag, &x.Number)
	Small(c, &x.Count)
	Small(c, &x.Messages)
	c.Text(&x.Name)
	c.Text(&x.Text)
	List(c, &x.Tags, func(tag *uint64) { c.Numbers(tag) })
	if x.HasMessage {
		x.Message.code(c)
	}
}

// Message describes a message without its body.
type Message struct {
	Form                 uint8
	Exchange, RoutingKey []byte
	Properties, Sections []byte
	BodySize             uint64

	Failed      uint32 // the number of its failed deliveries
	Moved       bool   // it is a dead letter
	Annotations []byte // a field table
}

func (x *Message) code(c *Coder) {
	c.Flags(&x.Moved)
	Small(c, &x.Form)
	Small(c, &x.Failed)
	c.Numbers(&x.BodySize)
	for _, field := range [...]*[]byte{&x.Exchange, &x.RoutingKey, &x.Properties, &x.Sections, &x.Annotations} {
		c.Bytes(field)
	}
}
