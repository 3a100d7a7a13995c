package exact

import (
	"encoding/binary"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// The server properties of the extension.
const (
	// PropertyVersion is 1 or more at a broker that has the extension.
	PropertyVersion = "x-exact-resume"
	// PropertyUnavailable is present if the node knows that it would refuse every client.
	PropertyUnavailable = "x-unavailable"
	// PropertySlow is present if other nodes of the cluster are much faster.
	PropertySlow = "x-slow"
	// PropertyDeployment is a text that all sites of one deployment share. A node that does not know it has none.
	PropertyDeployment = "x-deployment"
	// PropertySite identifies the cluster of an unavailable node, for ReceiptV2.Reached.
	PropertySite = "x-site"
)

// PropertyTicket is the client property with ResumedV2.Ticket.
const PropertyTicket = "x-resume-ticket"

// class is the class id of the extension's methods, which are all sent on channel 0.
const class = 0xF000

// Kind is the method id of a frame.
type Kind uint16

// The kinds of frame.
const (
	KindNone Kind = iota // not a frame of the extension
	KindHello
	KindMemo
	KindReceipt
	KindResumed
	KindMark
	KindHosts
	KindUnprotected
	KindRetry
	KindLost
	KindRequests
	KindNote
	KindDiscarded
	KindReach
	KindPace
	KindMove
)

// Frame is a method of the extension.
type Frame interface {
	Kind() Kind
	code(*Coder)
}

// KindOf returns the kind of a frame.
func KindOf(f *wire.Frame) Kind {
	if f.Channel != 0 || f.Type != wire.FrameMethod || len(f.Payload) < 4 || binary.BigEndian.Uint16(f.Payload) != class {
		return KindNone
	}
	return Kind(binary.BigEndian.Uint16(f.Payload[2:]))
}

// Append appends a whole frame.
func Append(dst []byte, f Frame) []byte {
	c := Coder{Buf: binary.BigEndian.AppendUint32(wire.Begin(dst, wire.FrameMethod, 0), class<<16|uint32(f.Kind()))}
	f.code(&c)
	return wire.End(c.Buf, len(dst))
}

// Decode reports whether a frame is a well-formed one of to's kind, and reads it.
func Decode(f *wire.Frame, to Frame) bool {
	if KindOf(f) != to.Kind() {
		return false
	}
	c := Decoder(f.Payload[4:])
	to.code(c)
	return !c.Failed
}

// Hello asks for an exact session. It precedes connection.open.
type Hello struct {
	Session    string
	Attempt    uint64
	Generation uint64 // these three are from the last Resumed
	Group      uint64
	Number     uint64
	Received   uint64 // these three are from the last Mark
	Stored     uint64
	Answered   uint64

	// NewestGeneration is the highest that the client has seen for the vhost with the id VhostID.
	VhostID          string
	NewestGeneration uint64

	Resumes     bool // the client has had a Resumed for this session
	HasAllInput bool // it can resend from offset 0
	Recovering  bool // it has had a Resumed that said so, or a frame of KindLost

	HelloV2
}

// Kind implements Frame.
func (*Hello) Kind() Kind { return KindHello }

func (x *Hello) code(c *Coder) {
	c.Text(&x.Session)
	c.Numbers(&x.Attempt, &x.Generation, &x.Group, &x.Number, &x.Received, &x.Stored, &x.Answered)
	c.Text(&x.VhostID)
	c.Numbers(&x.NewestGeneration)
	c.Flags(&x.Resumes, &x.HasAllInput, &x.Recovering)
	x.HelloV2.code(c)
}

// Memo is state of the broker that the client keeps for it. In a Mark it replaces the memo with its key.
// After a Hello, the frames of one key are concatenated.
type Memo struct {
	Key  uint64
	Data []byte
}

// Kind implements Frame.
func (*Memo) Kind() Kind { return KindMemo }

func (x *Memo) code(c *Coder) {
	c.Numbers(&x.Key)
	c.Bytes(&x.Data)
}

// Receipt tells the broker which output it may forget.
type Receipt struct {
	Received, Answered uint64 // from a Mark
	Closing            bool   // the client waits for its input to be stored, so marks must not be delayed

	ReceiptV2
}

// Kind implements Frame.
func (*Receipt) Kind() Kind { return KindReceipt }

func (x *Receipt) code(c *Coder) {
	c.Numbers(&x.Received, &x.Answered)
	c.Flags(&x.Closing)
	x.ReceiptV2.code(c)
}

// Resumed accepts a Hello. It precedes connection.open-ok.
type Resumed struct {
	VhostID    string
	Generation uint64
	Received   uint64 // replaces the client's value
	From       uint64 // the offset from which the client must send its input
	Group      uint64 // the session's Raft group
	Number     uint64 // its id there
	// Recovering says that the client has seen output which a failover has lost. The broker then only recovers
	// the lost publishes, and the client must close the connection.
	Recovering bool

	ResumedV2
}

// Kind implements Frame.
func (*Resumed) Kind() Kind { return KindResumed }

func (x *Resumed) code(c *Coder) {
	c.Text(&x.VhostID)
	c.Numbers(&x.Generation, &x.Received, &x.From, &x.Group, &x.Number)
	c.Flags(&x.Recovering)
	x.ResumedV2.code(c)
}

// Mark completes the broker's frames since the previous one. An offset counts the bytes of the client's input.
type Mark struct {
	Received   uint64 // counts the broker's output
	Read       uint64 // the broker has processed or withheld the input before this offset
	Stored     uint64 // the input before this offset is as safe as a confirmed message
	Replicated uint64 // every standby has the input before this offset too
	Answered   uint64 // the end of the last request that was answered before it was stored
	Memos      []Memo
}

// Kind implements Frame.
func (*Mark) Kind() Kind { return KindMark }

func (x *Mark) code(c *Coder) {
	c.Numbers(&x.Received, &x.Read, &x.Stored, &x.Replicated, &x.Answered)
	List(c, &x.Memos, func(m *Memo) { m.code(c) })
}

// Hosts lists the nodes of all sites, as host:port.
type Hosts struct{ Addresses []string }

// Kind implements Frame.
func (*Hosts) Kind() Kind { return KindHosts }

func (x *Hosts) code(c *Coder) { List(c, &x.Addresses, c.Text) }

// Notice is a frame of the kind KindUnprotected, KindRetry, KindLost or KindDiscarded.
type Notice struct {
	Of     Kind
	Reason string
}

// Kind implements Frame.
func (x *Notice) Kind() Kind { return x.Of }

func (x *Notice) code(c *Coder) { c.Text(&x.Reason) }
