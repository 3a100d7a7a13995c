package exact

import (
	"encoding/binary"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// The server properties of the extension.
const (
	// PropertyVersion is Version or more at a broker that has the extension.
	PropertyVersion = "x-exact-resume"
	// PropertyUnavailable is present if the node knows that it would refuse every client.
	PropertyUnavailable = "x-unavailable"
	// PropertySlow is present if other nodes of the cluster are much faster.
	PropertySlow = "x-slow"
	// PropertyDeployment is a text that all sites of one deployment share. A node that does not know it has none.
	PropertyDeployment = "x-deployment"
	// PropertyDefaultVhost is the vhost of an AMQP 1.0 client that names none, unless that is "/".
	PropertyDefaultVhost = "x-default-vhost"
	// PropertySite identifies the cluster of an unavailable node, for Receipt.Reached.
	PropertySite = "x-site"
)

// PropertyTicket is the client property with Resumed.Ticket.
const PropertyTicket = "x-resume-ticket"

// Version is the version of the protocol. Neither side has exact sessions with a lower one.
const Version = 2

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

	Version uint64
	Seed    string // a secret, from which the broker derives the ticket and the names that it generates
	Name    string // from the last Resumed

	// These are offsets of the input.
	End      uint64 // its end so far
	Applied  uint64 // the highest Read of any Mark
	Sent     uint64 // brokers may have applied the input before this offset
	Doubtful uint64 // Sent, as of the last change of the generation
	RedoEnd  uint64 // End, as of the last Resumed with Redoes

	Gone      bool // the application has disconnected
	Unwritten bool // automatic acknowledgements are unsafe: the application lacks output, or a standby lacks publishes
	Anonymous bool // the connection is the client's own, and must not take the application's named session
	// Incomplete says that a standby may lack publishes which the connection's own input does not repeat.
	Incomplete bool
}

// Kind implements Frame.
func (*Hello) Kind() Kind { return KindHello }

func (x *Hello) code(c *Coder) {
	c.Text(&x.Session)
	c.Numbers(&x.Attempt, &x.Generation, &x.Group, &x.Number, &x.Received, &x.Stored, &x.Answered)
	c.Text(&x.VhostID)
	c.Numbers(&x.NewestGeneration)
	c.Flags(&x.Resumes, &x.HasAllInput, &x.Recovering)
	c.Tail(func() {
		c.Numbers(&x.Version)
		c.Text(&x.Seed)
		c.Text(&x.Name)
		c.Numbers(&x.End, &x.Applied, &x.Sent, &x.Doubtful, &x.RedoEnd)
		c.Flags(&x.Gone, &x.Unwritten, &x.Anonymous, &x.Incomplete)
	})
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

	Written    uint64 // Received of the last Mark whose output the application has completely
	Credit     uint32 // the bytes of deliveries that may follow Written
	Deliveries uint32 // with Final: the deliveries from queues after Written that the application has

	Final   bool // the application gets no more output
	Release bool // the session's deliveries, consumers and exclusive queues are to be freed now
	Clean   bool // the application itself closes the connection

	Reached string // the standbys that the client can reach, as reach.Report writes them
}

// Kind implements Frame.
func (*Receipt) Kind() Kind { return KindReceipt }

func (x *Receipt) code(c *Coder) {
	c.Numbers(&x.Received, &x.Answered)
	c.Flags(&x.Closing)
	c.Tail(func() {
		c.Numbers(&x.Written)
		Small(c, &x.Credit)
		Small(c, &x.Deliveries)
		c.Flags(&x.Final, &x.Release, &x.Clean)
		c.Tail(func() { c.Text(&x.Reached) })
	})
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

	Name     string // of the application's named session, or ""
	Ticket   string // replaces the login of a resume
	Leased   bool   // a client cannot use a session without it
	Redoes   bool   // a promotion has lost some of its history, which the resent input repeats
	Released bool   // its lease has ended while it held something; Recovering is set too

	Process string // the same for all connections to one running node; see Pace
	Pass    string // see Reach
}

// Kind implements Frame.
func (*Resumed) Kind() Kind { return KindResumed }

func (x *Resumed) code(c *Coder) {
	c.Text(&x.VhostID)
	c.Numbers(&x.Generation, &x.Received, &x.From, &x.Group, &x.Number)
	c.Flags(&x.Recovering)
	c.Tail(func() {
		c.Text(&x.Name)
		c.Text(&x.Ticket)
		c.Flags(&x.Leased, &x.Redoes, &x.Released)
		c.Tail(func() {
			c.Text(&x.Process)
			c.Tail(func() { c.Text(&x.Pass) })
		})
	})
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

// Requests says which of a channel's requests have been answered. It follows a Hello. A channel without this frame
// has the replies to all requests before Hello.End.
type Requests struct {
	Channel    uint16
	Unanswered uint64 // the offset of the first request without a reply, or Hello.End
	Closed     uint64 // the offset of the last answered channel.close, or 0
}

// Kind implements Frame.
func (*Requests) Kind() Kind { return KindRequests }

func (x *Requests) code(c *Coder) {
	Small(c, &x.Channel)
	c.Numbers(&x.Unanswered, &x.Closed)
}

// Reach answers connection.start in place of a login, and ends the connection. It is Receipt.Reached for a client
// that may have no session. Only a node with PropertyDeployment takes it.
type Reach struct {
	Client  uint64 // a random number that tells the clients of one host apart
	Reached string
	Pass    string // from the last Resumed; it proves an earlier login
}

// Kind implements Frame.
func (*Reach) Kind() Kind { return KindReach }

func (x *Reach) code(c *Coder) {
	c.Numbers(&x.Client)
	c.Text(&x.Reached)
	c.Tail(func() { c.Text(&x.Pass) })
}

// Pace lets the broker send an idle connection fewer frames, until the client's next frame other than a heartbeat.
type Pace struct {
	Seconds uint16 // the longest time between two frames; 0 means 1
}

// Kind implements Frame.
func (*Pace) Kind() Kind { return KindPace }

func (x *Pace) code(c *Coder) { Small(c, &x.Seconds) }

// Move suggests that the client resumes at another node. The connection continues if the client ignores it.
type Move struct{ Address string }

// Kind implements Frame.
func (*Move) Kind() Kind { return KindMove }

func (x *Move) code(c *Coder) { c.Text(&x.Address) }

// Note names the messages of deliveries with consecutive tags. The client adds it to its input unchanged, so a
// promoted standby that lacks the deliveries finds it before their acknowledgements.
type Note struct {
	Channel    uint16
	Source     string // the consumer's tag, or the queue of a get
	NoAck, Get bool
	FirstTag   uint64
	Numbers    []uint64
}

// Kind implements Frame.
func (*Note) Kind() Kind { return KindNote }

func (x *Note) code(c *Coder) {
	Small(c, &x.Channel)
	c.Text(&x.Source)
	c.Flags(&x.NoAck, &x.Get)
	c.Numbers(&x.FirstTag)
	List(c, &x.Numbers, func(n *uint64) { c.Numbers(n) })
}
