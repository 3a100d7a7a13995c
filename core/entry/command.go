package entry

import "fmt"

// Kind identifies a command's type; it is the command's first octet. Kinds are never renumbered or
// reused.
type Kind uint8

// The kinds of command.
const (
	KindNone Kind = iota
	// Control: idempotent, also outside the batch sequence.
	KindNodeUp
	KindNodeDown
	KindLeaderUp
	KindTick
	KindClusterInit
	KindVhostCreate
	// Session.
	KindAttach
	KindDetach
	KindEnd
	// Channel.
	KindChannelOpen
	KindChannelClose
	KindConfirmSelect
	KindQos
	KindExchangeDeclare
	KindExchangeDelete
	KindExchangeBind
	KindExchangeUnbind
	KindQueueDeclare
	KindQueueDelete
	KindQueuePurge
	KindQueueBind
	KindQueueUnbind
	KindConsume
	KindCancel
	KindGet
	KindPublish
	KindFragment
	KindSettle
	KindRecover
	KindWritten
	KindTxSelect
	KindTxCommit
	KindTxRollback
	// Further control commands.
	KindVhostDelete
	KindVhostLimit
	KindPolicySet
	KindPolicyDelete
	kindEnd
)

// Command is one request to the machine.
type Command interface {
	Kind() Kind
	code(*coder)
}

// Ref says on whose behalf a command comes: a session of the group, the epoch of the attachment it
// was sent under, and an AMQP channel number (0: the session itself).
type Ref struct {
	Session uint64
	Epoch   uint64
	Channel uint16
}

// Address sets the command's session and epoch, and leaves its channel unchanged.
func (r *Ref) Address(session, epoch uint64) {
	r.Session = session
	r.Epoch = epoch
}

// Addressed is a command on behalf of a session.
type Addressed interface {
	Command
	Address(session, epoch uint64)
}

func (r *Ref) code(c *coder) {
	c.u64(&r.Session)
	c.u64(&r.Epoch)
	c.u16(&r.Channel)
}

type (
	// NodeUp registers a node that has started. The machine assigns the next incarnation once per
	// nonce, and detaches what older incarnations held.
	NodeUp struct{ Node, Nonce uint64 }
	// NodeDown is proposed by the leader when a node has been unreachable for too long. It names the
	// incarnation, so that a late one cannot affect a newer registration.
	NodeDown struct{ Node, Incarnation uint64 }
	// LeaderUp is a new leader's first entry. It restarts the timers of detached sessions.
	LeaderUp struct{ Node, Term uint64 }
	// Tick runs the timers that are due, and continues unfinished work.
	Tick struct{}
	// ClusterInit sets the cluster's UUID, which is local state of group 0. Only the first takes
	// effect, unless Former names the current UUID: a cluster that is rebuilt from one survivor needs
	// a new UUID to reject its former members.
	ClusterInit struct{ ID, Former string }
	// VhostCreate creates a virtual host in this group, with a default queue type ("" for classic). If
	// the ID exists, it updates the name and queue type. It does nothing while another vhost has the
	// name.
	VhostCreate struct{ ID, Name, QueueType string }

	// ChannelOpen opens a channel of the session.
	ChannelOpen struct{ Ref }
	// ChannelClose closes a channel and requeues its deliveries. Reply is false for the client's
	// close-ok after a channel error.
	ChannelClose struct {
		Ref
		Reply bool
	}
	// ConfirmSelect turns on publisher confirms.
	ConfirmSelect struct {
		Ref
		NoWait bool
	}
	// Qos sets the prefetch count for new consumers, or with Global for the whole channel. 0 is no
	// limit.
	Qos struct {
		Ref
		Prefetch uint32
		Global   bool
	}
	// ExchangeDeclare declares an exchange. Arguments is a field table (message.ParseTable).
	ExchangeDeclare struct {
		Ref
		Name, Type                                     string
		Passive, Durable, AutoDelete, Internal, NoWait bool
		Arguments                                      []byte
		Hashing                                        Hashing // of a new hashing exchange; 0 for the default
	}
	// ExchangeDelete deletes an exchange.
	ExchangeDelete struct {
		Ref
		Name             string
		IfUnused, NoWait bool
	}
	// ExchangeBind binds exchange Destination to exchange Source.
	ExchangeBind struct{ Binding }
	// ExchangeUnbind undoes ExchangeBind.
	ExchangeUnbind struct{ Binding }
	// QueueDeclare declares a queue. Generated marks a server-named queue, whose Name the node has
	// generated.
	QueueDeclare struct {
		Ref
		Name                                                       string
		Passive, Durable, Exclusive, AutoDelete, NoWait, Generated bool
		Arguments                                                  []byte
	}
	// QueueDelete deletes a queue.
	QueueDelete struct {
		Ref
		Name                      string
		IfUnused, IfEmpty, NoWait bool
	}
	// QueuePurge drops a queue's ready messages.
	QueuePurge struct {
		Ref
		Name   string
		NoWait bool
	}
	// QueueBind binds queue Destination to exchange Source.
	QueueBind struct{ Binding }
	// QueueUnbind undoes QueueBind.
	QueueUnbind struct{ Binding }
	// Binding is the body of the four binding commands.
	Binding struct {
		Ref
		Destination, Source, Key string
		NoWait                   bool
		Arguments                []byte
		// Position gives a new binding of a hashing exchange the keys that it had in an exchange with
		// the method Hashing. It is ignored if it means nothing to the source's method, or is 0.
		Hashing  Hashing
		Position uint64
	}
	// Consume starts a consumer. Tag is never empty: the node makes one where the client sent none.
	Consume struct {
		Ref
		Queue, Tag                        string
		NoLocal, NoAck, Exclusive, NoWait bool
		Arguments                         []byte
	}
	// Cancel ends a consumer; its deliveries stay with the channel.
	Cancel struct {
		Ref
		Tag    string
		NoWait bool
	}
	// Get asks for one message.
	Get struct {
		Ref
		Queue string
		NoAck bool
	}
	// Publish routes one message. Record is the content (package message), kept as it is. If
	// Fragmented is set, the body begins with the pieces that the channel's Fragment commands have
	// carried.
	//
	// A named session's publish can be deduplicated by DedupID, or by Publisher (at most
	// PublisherBytesMax) and Sequence (from 1); anonymous sessions ignore these. A duplicate is
	// confirmed and dropped. A Sequence too far below the publisher's highest to check is nacked. A
	// nacked or unroutable message may be sent again. The encoder removes the corresponding headers
	// from Record, so that a consumer cannot republish them by accident. With a Checksum, only the
	// same message is a duplicate.
	Publish struct {
		Ref
		Mandatory, Fragmented bool
		DedupID               []byte // of any length; only its digest is stored
		Publisher             []byte
		Sequence              uint64
		Record                []byte
		First                 bool // not a retransmission: record DedupID, but skip the duplicate check
		// Trace is the message's trace context, at most TraceBytesMax bytes, or empty if it is not
		// traced. The state machine stores it without interpreting it.
		Trace []byte
		// Queue, if set, bypasses routing and names the only destination. It lets a message from another
		// broker keep its original exchange and routing key.
		Queue []byte

		Retain  bool    // keep the message for later subscriptions; only in a subscriber session
		Receipt Receipt // a repeat is confirmed and dropped; only in a subscriber session

		// Lifetime, unless it is 0, replaces the effect of the message's expiration. It is in milliseconds,
		// and needs Queue and feature.UnchangedMoves.
		Lifetime uint64

		// Presettled is set if the publisher learns no outcome, although its channel is in confirm mode. It
		// excludes Retain and Receipt.
		Presettled bool
	}
	// Fragment carries a piece (at most 1 MiB) of a big message's body, ahead of its Publish.
	Fragment struct {
		Ref
		Piece []byte
	}
	// Settle settles deliveries with an outcome. Without Multiple, every tag from First to Last must
	// be unsettled. With Multiple, it covers all unsettled tags up to Last, or all if Last is 0.
	//
	// In a named session, an already settled tag is no error; only one above the channel's highest is.
	// Multiple covers only the deliveries that were last sent on the same attachment as Last. The node
	// replaces a client's tag 0 by the highest that it has written on this attachment, and submits
	// nothing if it has written none.
	Settle struct {
		Ref
		Outcome     Outcome
		Multiple    bool
		First, Last uint64
	}
	// Recover returns all unsettled deliveries of the channel to their queues. With Requeue false they
	// are sent again on the channel instead: only a session with KeepInFlight may ask for that.
	Recover struct {
		Ref
		Requeue, NoWait bool
	}
	// Written says that delivery Tag, and every one that the channel was sent before it on this
	// attachment, has reached the socket: windows of consumers without a prefetch renew, and no-ack
	// deliveries are settled. After a resume old tags are sent again, so that the last one sent need
	// not be the highest.
	Written struct {
		Ref
		Tag uint64
	}
	// TxSelect makes the channel transactional: publishes are routed and settlements checked as they
	// come, and take effect together with TxCommit, or never after TxRollback.
	TxSelect struct{ Ref }
	// TxCommit applies the channel's transaction atomically.
	TxCommit struct{ Ref }
	// TxRollback discards the channel's transaction.
	TxRollback struct{ Ref }

	// VhostDelete deletes the virtual host with that id, if it exists. Its sessions end at once, and
	// its queues are freed incrementally.
	VhostDelete struct{ ID string }
	// VhostLimit sets how many queues and connections a virtual host may have; -1 is no limit.
	VhostLimit struct {
		Vhost                  string
		MaxQueues, Connections int64
	}
	// PolicySet creates or replaces a policy, or with Operator an operator policy. Definition is a
	// field table with RabbitMQ's keys. ApplyTo is "all", "queues", "classic_queues", "quorum_queues",
	// "exchanges" or another value that core.CheckPolicy accepts. The state machine ignores an invalid
	// policy; core.CheckPolicy explains the error.
	PolicySet struct {
		Vhost, Name, Pattern, ApplyTo string
		Priority                      int64
		Operator                      bool
		Definition                    []byte
	}
	// PolicyDelete removes a policy, if it exists.
	PolicyDelete struct {
		Vhost, Name string
		Operator    bool
	}
)

// Outcome is how a delivery was settled, in the terms of AMQP 1.0.
type Outcome uint8

// The outcomes. In AMQP 0-9-1, an ack is Accepted, and a reject or nack without requeue is
// Rejected. With requeue, a nack is Released and a reject is Modified, which counts as a failed
// delivery.
const (
	Accepted Outcome = iota
	Rejected
	Released
	Modified
	// Declined is Rejected without a failed delivery. It needs feature.ClientIdentity.
	Declined
	// ByNack is a flag on Rejected: the client sent basic.nack, not basic.reject. It matters only for
	// reporting a refusal.
	ByNack Outcome = 1 << 7
	// ByBroker is a flag on Released: no consumer has given the delivery back, so QuorumRules do not
	// apply. It shares the bit of ByNack, which all versions ignore on Released.
	ByBroker = ByNack
	// Settled is a flag on any outcome of a Multiple settlement: the last tag may already be settled.
	// Version 0.1.0 does not know it.
	Settled Outcome = 1 << 6
)

// Fate returns the outcome without its flags.
func (o Outcome) Fate() Outcome { return o &^ (ByNack | Settled) }

func (o *Outcome) code(c *coder) { c.u8((*uint8)(o)) }

// makers has the constructor for each kind of command, and nil for unknown kinds.
var makers = [256]func() Command{
	KindNodeUp:               func() Command { return new(NodeUp) },
	KindNodeDown:             func() Command { return new(NodeDown) },
	KindLeaderUp:             func() Command { return new(LeaderUp) },
	KindTick:                 func() Command { return new(Tick) },
	KindClusterInit:          func() Command { return new(ClusterInit) },
	KindVhostCreate:          func() Command { return new(VhostCreate) },
	KindAttach:               func() Command { return new(Attach) },
	KindDetach:               func() Command { return new(Detach) },
	KindEnd:                  func() Command { return new(End) },
	KindChannelOpen:          func() Command { return new(ChannelOpen) },
	KindChannelClose:         func() Command { return new(ChannelClose) },
	KindConfirmSelect:        func() Command { return new(ConfirmSelect) },
	KindQos:                  func() Command { return new(Qos) },
	KindExchangeDeclare:      func() Command { return new(ExchangeDeclare) },
	KindExchangeDelete:       func() Command { return new(ExchangeDelete) },
	KindExchangeBind:         func() Command { return new(ExchangeBind) },
	KindExchangeUnbind:       func() Command { return new(ExchangeUnbind) },
	KindQueueDeclare:         func() Command { return new(QueueDeclare) },
	KindQueueDelete:          func() Command { return new(QueueDelete) },
	KindQueuePurge:           func() Command { return new(QueuePurge) },
	KindQueueBind:            func() Command { return new(QueueBind) },
	KindQueueUnbind:          func() Command { return new(QueueUnbind) },
	KindConsume:              func() Command { return new(Consume) },
	KindCancel:               func() Command { return new(Cancel) },
	KindGet:                  func() Command { return new(Get) },
	KindPublish:              func() Command { return new(Publish) },
	KindFragment:             func() Command { return new(Fragment) },
	KindSettle:               func() Command { return new(Settle) },
	KindRecover:              func() Command { return new(Recover) },
	KindWritten:              func() Command { return new(Written) },
	KindTxSelect:             func() Command { return new(TxSelect) },
	KindTxCommit:             func() Command { return new(TxCommit) },
	KindTxRollback:           func() Command { return new(TxRollback) },
	KindVhostDelete:          func() Command { return new(VhostDelete) },
	KindVhostLimit:           func() Command { return new(VhostLimit) },
	KindPolicySet:            func() Command { return new(PolicySet) },
	KindPolicyDelete:         func() Command { return new(PolicyDelete) },
	KindUserPut:              func() Command { return new(UserPut) },
	KindUserDelete:           func() Command { return new(UserDelete) },
	KindUserLimits:           func() Command { return new(UserLimits) },
	KindPermissionSet:        func() Command { return new(PermissionSet) },
	KindPermissionClear:      func() Command { return new(PermissionClear) },
	KindTopicPermissionSet:   func() Command { return new(TopicPermissionSet) },
	KindTopicPermissionClear: func() Command { return new(TopicPermissionClear) },
	KindRefuse:               func() Command { return new(Refuse) },
	KindAnswered:             func() Command { return new(Answered) },
	KindAbandoned:            func() Command { return new(Abandoned) },
	KindUnreadable:           func() Command { return new(Unreadable) },
	KindUnsent:               func() Command { return new(Unsent) },
	KindSessionStatus:        func() Command { return new(SessionStatus) },
	KindSessionClose:         func() Command { return new(SessionClose) },
	KindRevoked:              func() Command { return new(Revoked) },
	KindSessionHandOver:      func() Command { return new(SessionHandOver) },
	KindLinkAttach:           func() Command { return new(LinkAttach) },
	KindLinkAccept:           func() Command { return new(LinkAccept) },
	KindLinkCancel:           func() Command { return new(LinkCancel) },
	KindLinkPromote:          func() Command { return new(LinkPromote) },
	KindLinkDrain:            func() Command { return new(LinkDrain) },
	KindLinkFence:            func() Command { return new(LinkFence) },
	KindLinkFenceCancel:      func() Command { return new(LinkFenceCancel) },
	KindLinkFenced:           func() Command { return new(LinkFenced) },
	KindLinkGate:             func() Command { return new(LinkGate) },
	KindLinkGuard:            func() Command { return new(LinkGuard) },
	KindLinkRegister:         func() Command { return new(LinkRegister) },
	KindLinkRevive:           func() Command { return new(LinkRevive) },
	KindVhostPut:             func() Command { return new(VhostPut) },
	KindVhostBury:            func() Command { return new(VhostBury) },
	KindVhostFound:           func() Command { return new(VhostFound) },
	KindNodeAlarm:            func() Command { return new(NodeAlarm) },
	KindLevelRaise:           func() Command { return new(LevelRaise) },
	KindFragmentedPut:        func() Command { return new(FragmentedPut) },
	KindFragmentedFound:      func() Command { return new(FragmentedFound) },
	KindFragmentCreate:       func() Command { return new(FragmentCreate) },
	KindTopologyProbe:        func() Command { return new(TopologyProbe) },
	KindTopologyRequest:      func() Command { return new(TopologyRequest) },
	KindTopologyCopy:         func() Command { return new(TopologyCopy) },
	KindTopologyReply:        func() Command { return new(TopologyReply) },
	KindPullOffer:            func() Command { return new(PullOffer) },
	KindPullPart:             func() Command { return new(PullPart) },
	KindPullAccept:           func() Command { return new(PullAccept) },
	KindVhostPlace:           func() Command { return new(VhostPlace) },
	KindCopyStep:             func() Command { return new(CopyStep) },
	KindCopyContent:          func() Command { return new(CopyContent) },
	KindCopyState:            func() Command { return new(CopyState) },
	KindRestoreReplace:       func() Command { return new(RestoreReplace) },
	KindRestorePut:           func() Command { return new(RestorePut) },
	KindRestorePart:          func() Command { return new(RestorePart) },
	KindCredit:               func() Command { return new(Credit) },
	KindDischarge:            func() Command { return new(Discharge) },
	KindModify:               func() Command { return new(Modify) },
	KindParameter:            func() Command { return new(Parameter) },
	KindLetterRead:           func() Command { return new(LetterRead) },
	KindRetainedRead:         func() Command { return new(RetainedRead) },
	KindRetainedDelete:       func() Command { return new(RetainedDelete) },
	KindReplicationMode:      func() Command { return new(ReplicationMode) },
	KindClientRules:          func() Command { return new(ClientRules) },
	KindQuorumRules:          func() Command { return new(QuorumRules) },
	KindQuotas:               func() Command { return new(Quotas) },
	KindAttachWill:           func() Command { return new(AttachWill) },
	KindReaderNote:           func() Command { return new(ReaderNote) },
	KindPositionSet:          func() Command { return new(PositionSet) },
	KindProgress:             func() Command { return new(Progress) },
	KindVhostParameter:       func() Command { return new(VhostParameter) },
	KindNodeAddress:          func() Command { return new(NodeAddress) },
	KindBrowse:               func() Command { return new(Browse) },
	KindSyncPoint:            func() Command { return new(SyncPoint) },
	KindRelax:                func() Command { return new(Relax) },
	KindConsumerTimeout:      func() Command { return new(ConsumerTimeout) },
	KindBar:                  func() Command { return new(Bar) },
	KindSetProtocol:          func() Command { return new(SetProtocol) },
	KindAttachEarly:          func() Command { return new(AttachEarly) },
	KindAnsweredEarly:        func() Command { return new(AnsweredEarly) },
	KindAttachExact:          func() Command { return new(AttachExact) },
	KindAdvance:              func() Command { return new(Advance) },
	KindAttachLeased:         func() Command { return new(AttachLeased) },
	KindWatchStalls:          func() Command { return new(WatchStalls) },
	KindWaiting:              func() Command { return new(Waiting) },
	KindKeepPieces:           func() Command { return new(KeepPieces) },
	KindLeaseUpdate:          func() Command { return new(LeaseUpdate) },
	KindRedo:                 func() Command { return new(Redo) },
	KindReinstate:            func() Command { return new(Reinstate) },
	KindEcho:                 func() Command { return new(Echo) },
	KindDrain:                func() Command { return new(Drain) },
	KindBarrier:              func() Command { return new(Barrier) },
	KindAttachOwned:          func() Command { return new(AttachOwned) },
	KindAttachClient:         func() Command { return new(AttachClient) },
	KindMove:                 func() Command { return new(Move) },
	KindQueuePause:           func() Command { return new(QueuePause) },
	KindStreamTruncate:       func() Command { return new(StreamTruncate) },
	KindTally:                func() Command { return new(Tally) },
	KindRemove:               func() Command { return new(Remove) },
	KindDelayEnd:             func() Command { return new(DelayEnd) },
	KindSubscriberOpen:       func() Command { return new(SubscriberOpen) },
	KindSubscriberUpdate:     func() Command { return new(SubscriberUpdate) },
	KindSubscribe:            func() Command { return new(Subscribe) },
	KindUnsubscribe:          func() Command { return new(Unsubscribe) },
	KindHandshake:            func() Command { return new(Handshake) },
	KindSubscriberSlow:       func() Command { return new(SubscriberSlow) },
	KindSubscriberSent:       func() Command { return new(SubscriberSent) },
}

// Append appends an encoded command to dst.
func Append(dst []byte, cmd Command) []byte {
	c := coder{buf: append(dst, byte(cmd.Kind())), encoding: true}
	cmd.code(&c)
	return c.buf
}

// Next decodes the first command of b and returns what follows it. Byte fields are views into b.
// The machine reads the hot kinds (Publish, Settle, Written) with their own decoders instead, which
// allocate nothing.
func Next(b []byte) (cmd Command, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, fmt.Errorf("%w: empty command", ErrMalformed)
	}
	k := Kind(b[0])
	make := makers[k]
	if make == nil {
		return nil, nil, fmt.Errorf("%w: command kind %d", ErrUnknown, k)
	}
	cmd = make()
	rest, err = Decode(b, cmd)
	return cmd, rest, err
}

// Decode decodes the first command of b into cmd, which must be of the same kind.
func Decode(b []byte, cmd Command) (rest []byte, err error) {
	if len(b) == 0 || Kind(b[0]) != cmd.Kind() {
		return nil, fmt.Errorf("%w: not a command of kind %d", ErrMalformed, cmd.Kind())
	}
	c := coder{buf: b[1:]}
	cmd.code(&c)
	return c.buf, c.err
}
