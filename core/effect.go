package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// EffectKind identifies the action that an effect requires of the node.
type EffectKind uint8

// The kinds of effect. Those that name a session are for the node where it is attached.
const (
	EffectNone EffectKind = iota
	// EffectReply: Command has succeeded. Name is a declared queue's name or a consumer's tag;
	// Messages and Consumers are set if the command's reply has those counts. It is not emitted for
	// commands with NoWait, or for a Detach. The reply to an End is the attachment's last effect.
	// Count is 1 if a VhostPut or QueueDeclare created its object. In the reply to a Credit, Tag is
	// the number of deliveries so far, Count the remaining credit, and Messages the ready messages.
	EffectReply
	// EffectRefused: Command was refused with Code and Text. This is a channel error, or a connection
	// error if Code.Hard(). Later commands on that channel or session are ignored until it is closed.
	// Command is KindNone for an acknowledgement timeout.
	EffectRefused
	// EffectAttached: Session now belongs to the connection that made attempt Request on Node, under
	// Epoch. State is the kind of attach, Messages the number of deliveries in flight, Count the
	// number removed for failing too often, and Name the session's address (entry.Attach). If the
	// session was attached elsewhere, an EffectDetached with the old epoch comes first.
	EffectAttached
	// EffectDetached: the session's attachment Epoch has ended, and Text is the reason for the client.
	// Command is KindAttach after a takeover: the node closes the old connection at once with
	// CodeConnectionForced, and submits Answered if it was still alive. Command is KindNone if the
	// node or the session is gone.
	EffectDetached
	// EffectStatus: Status is the reply to a SessionStatus command.
	EffectStatus
	// EffectConfirmed: the channel's next Count publishes are confirmed. Messages is the backlog ahead
	// of the first in its queue, if that queue has consumers; large messages count once per 4 KiB.
	EffectConfirmed
	// EffectNacked: the channel's next Count publishes are rejected, because the queue Name is full
	// or, if Name is "", because they are too old to check for duplicates.
	EffectNacked
	// EffectReturned: a mandatory publish found no queue; Record is the message. Comes before its
	// confirm.
	EffectReturned
	// EffectDelivered: a delivery Tag to consumer Name of the channel.
	EffectDelivered
	// EffectGot: a Get has returned the delivery Tag. Messages is the number left in the queue.
	EffectGot
	// EffectGetEmpty: a Get has found the queue empty.
	EffectGetEmpty
	// EffectConsumerCancelled: the machine ended consumer Name (its queue was deleted, or it timed out).
	EffectConsumerCancelled
	// EffectNode: node Node has a new incarnation Incarnation for nonce Request, or with Incarnation 0
	// is down.
	EffectNode
	// EffectLink: Command has changed the group's replication state (View.Link), for example by a
	// promotion or a fence. After a fence, clients are closed with Text. Every node gets this effect.
	EffectLink
	// EffectActive: Active is whether an AMQP 1.0 consumer is now the single active consumer of its
	// quorum queue. The other fields are as in the reply to a Credit.
	EffectActive
	// EffectPublished: a traced publish is complete, and Extra.Step describes it. It follows the
	// publish's confirm, if there is one.
	EffectPublished
	// EffectReading: consumer Name starts reading the stream Tag (Kept.Stream) at offset Number, and
	// skips messages from before Request (Unix ms). Count limits its unsettled deliveries; 0 means
	// that the consumer has ended. Record is its arguments, Incarnation the current timestamp, and
	// Text the stream's name.
	EffectReading
	// EffectBrowsed: message Number is ready in lane Count of the queue that a Browse names. If it is
	// not Active it has expired and has no content. The reply of the Browse follows the last one. The
	// message is not held for the browser, so its content may be gone by the time it is read.
	EffectBrowsed
	// EffectTimedOut: consumer Name has not settled a delivery in time, and all its deliveries so far
	// are requeued. Its channel stays open. Code and Text are the error for a client that cannot be told
	// so. For a consumer of AMQP 0-9-1, an EffectConsumerCancelled follows.
	EffectTimedOut
)

// Effect is an action that a node must take because of an entry. All kinds share one flat type,
// because effects are created for every message and kept in order in one slice.
type Effect struct {
	Kind        EffectKind
	Command     entry.Kind
	Code        Code
	Redelivered bool
	Resent      bool // this delivery was made before, and comes again under its tag
	NoAck       bool // the client does not settle the delivery; entry.Written does
	Active      bool // for EffectActive: this is now the single active consumer
	Windowed    bool // the consumer has no prefetch limit, so entry.Written gives it new credit
	Unsynced    bool // the client must not see the effect before the next EffectSynced
	Grouped     bool // the message's queue has message groups, so others may wait for its settlement
	Channel     uint16
	Count       uint32
	Messages    uint32
	Consumers   uint32
	State       SessionState
	Outcome     entry.Outcome // for a refused Settle, the outcome that the client requested
	Exact       bool          // the effect is for an exact session, all of whose effects must keep their order
	Numbered    bool          // the effect is in that session's transcript
	Sequence    uint32        // the low bits of its number there
	Session     uint64
	Epoch       uint64
	Node        uint64
	Tag         uint64 // delivery tag
	Request     uint64
	Incarnation uint64
	Name        string
	Text        string
	Status      *SessionStatus
	Content
}

// answersNode reports whether an effect without a session is only for the node e.Node.
func (e *Effect) answersNode() bool {
	return e.Command == entry.KindAttach || e.Kind == EffectTopology || e.Kind == EffectSynced
}

// Content says where a message's content is.
type Content struct {
	Number uint64         // vhost-wide message number
	Loc    message.Loc    // the record's location in the log
	Size   uint32         // the record's size in bytes
	Record []byte         // the record, if it is in the current entry; otherwise nil, and read from Loc
	Parts  []message.Part // the leading parts of a large body, which precede the record's own body; usually nil
	Extra  *Extra         // the broker's additions, for Render; may be nil
}

// Effects gathers the effects of a run of entries.
type Effects struct {
	// Node limits what is gathered to sessions attached at that node; 0 gathers all (tests).
	Node uint64
	// Voters, if not nil, also collects the effects for every node that is not listed, because those
	// nodes may have no replica. The type Feeds separates their effects from this node's.
	Voters []uint64
	List   []Effect
	// Linked is set if List has an EffectLink, which saves searching for that rare kind. It is also
	// set with a new Summary, and when the store has replaced the state machine.
	Linked bool
	// Unread says that there are dead letters whose records are to be read: View.Unread.
	Unread bool
	// Steps are the trace steps that this node must report. StepsOver counts those dropped beyond
	// stepsMax.
	Steps     []*Step
	StepsOver uint64

	// Watcher says which events and firehose messages to collect; nil means none. Rebound is set if
	// the bindings of an event exchange or a log exchange may have changed.
	Watcher Watcher
	Events  []Event
	Taps    []Tap
	Rebound bool

	// Grown has the streams with new messages that this node reads without having a replica.
	Grown []StreamEnd

	begun    int  // the place in List at which the last entry's effects begin, if Feeds is used
	foreign  bool // the last entry may have added something for another node
	outdated bool // the last entry may have changed the Summary
}

// Code classifies a refusal. Each protocol has one table from Code to its own reply code or
// condition.
type Code uint8

// The codes, named after AMQP 0-9-1's where it has one.
const (
	CodeOK Code = iota
	CodeContentTooLarge
	CodeNoRoute
	CodeAccessRefused
	CodeNotFound
	CodeResourceLocked
	CodePreconditionFailed
	// The codes from here on are connection errors: they close the connection, not only the channel.
	CodeConnectionForced
	CodeInvalidPath
	CodeFrameError
	CodeSyntaxError
	CodeCommandInvalid
	CodeChannelError
	CodeUnexpectedFrame
	CodeResourceError
	CodeNotAllowed
	CodeNotImplemented
	CodeInternalError
)

// Hard reports whether a refusal with this code ends the connection rather than the channel.
func (c Code) Hard() bool { return c >= CodeConnectionForced }
