package exact

// This file has the fields and frames that version 2 of the protocol adds.

// Version is the newest version of the protocol.
const Version = 2

// Optional reports whether the fields of a later version follow. They are encoded only if they are set.
func (c *Coder) Optional(set bool) bool {
	if c.Decoding {
		return len(c.Buf) > 0
	}
	return set
}

// HelloV2 continues Hello.
type HelloV2 struct {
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

func (x *HelloV2) code(c *Coder) {
	if c.Optional(*x != HelloV2{}) {
		c.Numbers(&x.Version)
		c.Text(&x.Seed)
		c.Text(&x.Name)
		c.Numbers(&x.End, &x.Applied, &x.Sent, &x.Doubtful, &x.RedoEnd)
		c.Flags(&x.Gone, &x.Unwritten, &x.Anonymous, &x.Incomplete)
	}
}

// ResumedV2 continues Resumed.
type ResumedV2 struct {
	Name     string // of the application's named session, or ""
	Ticket   string // replaces the login of a resume
	Leased   bool   // the session follows version 2
	Redoes   bool   // a promotion has lost some of its history, which the resent input repeats
	Released bool   // its lease has ended while it held something; Recovering is set too

	Process string // the same for all connections to one running node; see Pace
}

func (x *ResumedV2) code(c *Coder) {
	if c.Optional(*x != ResumedV2{}) {
		c.Text(&x.Name)
		c.Text(&x.Ticket)
		c.Flags(&x.Leased, &x.Redoes, &x.Released)
	}
	if c.Optional(x.Process != "") {
		c.Text(&x.Process)
	}
}

// ReceiptV2 continues Receipt.
type ReceiptV2 struct {
	Written    uint64 // Received of the last Mark whose output the application has completely
	Credit     uint32 // the bytes of deliveries that may follow Written
	Deliveries uint32 // with Final: the deliveries from queues after Written that the application has

	Final   bool // the application gets no more output
	Release bool // the session's deliveries, consumers and exclusive queues are to be freed now
	Clean   bool // the application itself closes the connection

	Reached string // the standbys that the client can reach, as reach.Report writes them
}

func (x *ReceiptV2) code(c *Coder) {
	if c.Optional(*x != ReceiptV2{}) {
		c.Numbers(&x.Written)
		Small(c, &x.Credit)
		Small(c, &x.Deliveries)
		c.Flags(&x.Final, &x.Release, &x.Clean)
	}
	if c.Optional(x.Reached != "") {
		c.Text(&x.Reached)
	}
}

// Requests says which of a channel's requests have been answered. It follows a Hello. A channel without this frame
// has the replies to all requests before HelloV2.End.
type Requests struct {
	Channel    uint16
	Unanswered uint64 // the offset of the first request without a reply, or HelloV2.End
	Closed     uint64 // the offset of the last answered channel.close, or 0
}

// Kind implements Frame.
func (*Requests) Kind() Kind { return KindRequests }

func (x *Requests) code(c *Coder) {
	Small(c, &x.Channel)
	c.Numbers(&x.Unanswered, &x.Closed)
}

// Reach answers connection.start in place of a login, and ends the connection. It is ReceiptV2.Reached for a client
// that may have no session. Only a node with PropertyDeployment takes it.
type Reach struct {
	Client  uint64 // a random number that tells the clients of one host apart
	Reached string
}

// Kind implements Frame.
func (*Reach) Kind() Kind { return KindReach }

func (x *Reach) code(c *Coder) {
	c.Numbers(&x.Client)
	c.Text(&x.Reached)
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
