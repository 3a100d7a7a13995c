package entry

// These kinds need feature.LeasedSessions.
const (
	KindAttachLeased Kind = iota + 216
	KindLeaseUpdate
	KindRedo
	KindReinstate
)

// AttachLeased is AttachExact for a client of the protocol's second version. The session that it creates is
// leased: it gets deliveries only by a LeaseUpdate, and keeps its progress after its lease has ended.
type AttachLeased struct {
	AttachExact
	// Name is the key of the named session that the application asks for, or "". The other fields of Attach
	// then apply to that session.
	Name string
	Gone bool   // the application has disconnected, so the attach takes no session from another connection
	Stub string // lets a node check the ticket of a later resume; opaque to the state machine
}

// Kind implements Command.
func (*AttachLeased) Kind() Kind { return KindAttachLeased }

func (x *AttachLeased) code(c *coder) {
	x.AttachExact.code(c)
	c.str(&x.Name)
	c.boolean(&x.Gone)
	c.str(&x.Stub)
}

// LeaseUpdate says that the client of a leased session has changed its credit, or is closing.
type LeaseUpdate struct {
	Ref
	Credit uint32 // deliveries pause while this many bytes of effects are not received

	// Final says that the application will get nothing more. Of the deliveries after Advance.Received, it has
	// got the first Deliveries.
	Final      bool
	Deliveries uint32

	Release bool // the lease ends now
	Clean   bool // the application itself closes the connection

	Reached string // the standbys that the client can reach; opaque to the state machine
}

// Kind implements Command.
func (*LeaseUpdate) Kind() Kind { return KindLeaseUpdate }

func (x *LeaseUpdate) code(c *coder) {
	x.Ref.code(c)
	c.u32(&x.Credit)
	c.boolean(&x.Final)
	c.u32(&x.Deliveries)
	c.boolean(&x.Release)
	if c.booleanAndMore(&x.Clean, x.Reached != "") {
		c.str(&x.Reached)
	}
}

// Redo describes a leased session's next commands, up to another Redo or the end of the submit.
type Redo struct {
	Ref
	Again  bool // a lost primary has applied them, and the client has their replies
	Closed bool // the client has since closed their channel, so it expects no confirm either

	// Incomplete says that the results of jobs may be lost. Settlements then requeue, until the session has credit.
	Incomplete bool
	// Topology is the lost primary's count of new queues, bindings and policies, as the client last saw it. If the promotion
	// has lost some of those, the effect is that of Incomplete, because results could miss a queue.
	Topology uint32
}

// Kind implements Command.
func (*Redo) Kind() Kind { return KindRedo }

func (x *Redo) code(c *coder) {
	x.Ref.code(c)
	c.boolean(&x.Again)
	c.boolean(&x.Closed)
	c.boolean(&x.Incomplete)
	c.u32(&x.Topology)
}

// Reinstate repeats a delivery that a lost primary has made to a leased session, without an effect. If the
// message is no longer ready, the tag becomes void, as do the tags that the command skips.
type Reinstate struct {
	Ref
	Tag      uint64
	Number   uint64 // the message's; 0 for none
	Consumer string // the consumer's tag; "" for a get
	Queue    string // of a get
	NoAck    bool
}

// Kind implements Command.
func (*Reinstate) Kind() Kind { return KindReinstate }

func (x *Reinstate) code(c *coder) {
	x.Ref.code(c)
	c.u64(&x.Tag)
	c.u64(&x.Number)
	c.str(&x.Consumer)
	c.str(&x.Queue)
	c.boolean(&x.NoAck)
}

// KindKeepPieces needs feature.KeptPieces.
const KindKeepPieces Kind = 251

// KeepPieces says that the client of an exact session will not resend the channel's Fragment commands so far.
type KeepPieces struct{ Ref }

// Kind implements Command.
func (*KeepPieces) Kind() Kind { return KindKeepPieces }
