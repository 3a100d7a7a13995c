package entry

// The kinds of command of subscriber sessions. They need feature.Subscribers.
const (
	KindSubscriberOpen Kind = iota + 227
	KindSubscriberUpdate
	KindSubscribe
	KindUnsubscribe
	KindHandshake
	KindSubscriberSlow // needs feature.StretchedQueues
	KindSubscriberSent // needs feature.RecordedAttempts
)

// SubscriberPrefix starts the key of a subscriber session: a named session that also has
// subscriptions, a will and exactly-once handshakes. The client's id follows, and belongs to one
// user of the vhost at a time. No client can request such a key, because a session id has no U+00A0.
const SubscriberPrefix = "mqtt\u00a0"

// The channels of a subscriber session.
const (
	ChannelReliable   = 1 // confirmed publishes and acknowledged deliveries
	ChannelBestEffort = 2 // unconfirmed publishes and no-ack deliveries
)

// Receipt identifies a publish that must take effect exactly once: its packet id in the upper half,
// and a checksum of the message in the lower half. The zero value means none.
type Receipt uint32

// NewReceipt returns the receipt of a packet id, which is not 0.
func NewReceipt(id, checksum uint16) Receipt { return Receipt(id)<<16 | Receipt(checksum) }

// ID returns the packet id.
func (r Receipt) ID() uint16 { return uint16(r >> 16) }

// Subscription binds a queue to a topic exchange, and consumes from the queue under the queue's
// name.
type Subscription struct {
	Name            string // the topic filter, after $share/GROUP/ if Shared; unique within the session
	Exchange, Queue string
	Key             string // the binding key; only its last word may be '#'
	Shared          bool   // other sessions may consume from the queue
	BestEffort      bool   // deliveries use ChannelBestEffort
	NoLocal         bool   // the session's own publishes are skipped
	Options         uint64 // stored for the endpoint, except OptionNarrow and the size limit
}

// OptionNarrow is the bit of Subscription.Options that restricts a subscription to the topics whose
// routing keys match Key. It is set if topic permissions grant the user no more than that.
const OptionNarrow uint64 = 1 << 63

// The size limit of a shared subscription is in the 23 bits of its Options below OptionNarrow.
const (
	sizeShift = 40
	sizeUnit  = 32
	sizeMask  = 1<<23 - 1
)

// SetSizeLimit states that the client of a new shared subscription takes no larger message. A limit near 256 MiB counts as none.
func (x *Subscription) SetSizeLimit(bytes uint64) {
	if units := bytes/sizeUnit + 1; units <= sizeMask {
		x.Options |= units << sizeShift
	}
}

// SizeLimit returns the limit of SetSizeLimit, rounded down, and whether there is one.
func (x *Subscription) SizeLimit() (bytes uint64, ok bool) {
	units := x.Options >> sizeShift & sizeMask
	return (units - 1) * sizeUnit, units > 0
}

// DeliveryChannel returns the channel of the subscription's deliveries.
func (x *Subscription) DeliveryChannel() uint16 {
	if x.BestEffort {
		return ChannelBestEffort
	}
	return ChannelReliable
}

// SendRetained selects when a Subscribe sends the matching retained messages.
type SendRetained uint8

// The values of SendRetained.
const (
	RetainedAlways SendRetained = iota
	RetainedIfNew
	RetainedNever
)

// HandshakeStep is a client's step in the exactly-once transfer of a message.
type HandshakeStep uint8

// The steps of a Handshake.
const (
	PublishReleased   HandshakeStep = iota // the client will not repeat its publish; forgets the Receipt
	DeliveryReceived                       // settles the delivery, and stores its packet id
	DeliveryCompleted                      // forgets the delivery's packet id; has no reply
	OrphansRequested                       // repeats the begun deliveries whose consumers have ended; has no reply
)

// Attempt describes the packet in which a delivery was first sent. A repeat must equal it.
type Attempt struct {
	Tag         uint64
	QoS         uint8
	Retain      bool
	Identifiers []uint32 // of the subscriptions
}

type (
	// SubscriberOpen is the first command after a subscriber session is attached. It opens both
	// channels, publishes or cancels the previous connection's will, and stores the new one. The reply
	// has a core.SubscriberState.
	SubscriberOpen struct {
		Ref
		WillDelay  uint32 // seconds
		WillRetain bool
		WillTrace  []byte // as Publish.Trace
		Will       []byte // a record, or empty
	}
	// SubscriberUpdate cancels an MQTT session's will, or changes the session's expiry. It has no
	// reply.
	SubscriberUpdate struct {
		Ref
		CancelWill, SetExpiry bool
		Expiry                uint32 // seconds
	}
	// SubscriberSlow says that a session's client has begun or ceased to read more slowly than the
	// broker writes. It has no reply. A new connection is not slow.
	SubscriberSlow struct {
		Ref
		Slow bool
	}
	// SubscriberSent reports which unsettled deliveries a connection has sent. It may follow the takeover
	// of that connection. The new connection then gets a reply with a new core.SubscriberState.
	SubscriberSent struct {
		Ref
		Begun []Attempt // adds to the earlier reports
		// A connection's final report sets UnsentFrom. No connection has sent the deliveries from that
		// tag on, or those in Unsent.
		Unsent     []uint64
		UnsentFrom uint64
	}
	// Subscribe adds a subscription, or replaces the one with the same name. A failure does not close
	// the channel: the reply has its Code and Text.
	Subscribe struct {
		Ref
		Subscription
		Retained  SendRetained
		Prefetch  uint32 // of the consumer, if that is new
		Arguments []byte // of the queue, if that is new
	}
	// Unsubscribe removes a subscription. The reply has CodeNotFound if there was none.
	Unsubscribe struct {
		Ref
		Name string
	}
	// Handshake records a step of an exactly-once transfer. The reply has the step in Messages and the
	// packet id in Count, and CodeNotFound if a released id was unknown.
	Handshake struct {
		Ref
		Step HandshakeStep
		ID   uint16
		Tag  uint64 // for DeliveryReceived
	}
)

func (*SubscriberOpen) Kind() Kind   { return KindSubscriberOpen }
func (*SubscriberUpdate) Kind() Kind { return KindSubscriberUpdate }
func (*SubscriberSlow) Kind() Kind   { return KindSubscriberSlow }
func (*SubscriberSent) Kind() Kind   { return KindSubscriberSent }
func (*Subscribe) Kind() Kind        { return KindSubscribe }
func (*Unsubscribe) Kind() Kind      { return KindUnsubscribe }
func (*Handshake) Kind() Kind        { return KindHandshake }

func (x *SubscriberOpen) code(c *coder) {
	x.Ref.code(c)
	c.u32(&x.WillDelay)
	c.boolean(&x.WillRetain)
	c.bytes(&x.WillTrace)
	c.bytes(&x.Will)
}

func (x *SubscriberUpdate) code(c *coder) {
	x.Ref.code(c)
	c.boolean(&x.CancelWill)
	c.boolean(&x.SetExpiry)
	c.u32(&x.Expiry)
}

func (x *SubscriberSlow) code(c *coder) {
	x.Ref.code(c)
	c.boolean(&x.Slow)
}

func (x *SubscriberSent) code(c *coder) {
	x.Ref.code(c)
	codeEach(c, &x.Begun, func(a *Attempt) {
		c.u64(&a.Tag)
		c.u8(&a.QoS)
		c.boolean(&a.Retain)
		codeEach(c, &a.Identifiers, c.u32)
	})
	codeEach(c, &x.Unsent, c.u64)
	c.u64(&x.UnsentFrom)
}

func (x *Subscribe) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Name)
	c.str(&x.Exchange)
	c.str(&x.Queue)
	c.str(&x.Key)
	c.boolean(&x.Shared)
	c.boolean(&x.BestEffort)
	c.boolean(&x.NoLocal)
	c.u64(&x.Options)
	c.u8((*uint8)(&x.Retained))
	c.u32(&x.Prefetch)
	c.bytes(&x.Arguments)
}

func (x *Unsubscribe) code(c *coder) {
	x.Ref.code(c)
	c.str(&x.Name)
}

func (x *Handshake) code(c *coder) {
	x.Ref.code(c)
	c.u8((*uint8)(&x.Step))
	c.u16(&x.ID)
	c.u64(&x.Tag)
}
