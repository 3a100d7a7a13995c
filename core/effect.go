package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// EffectKind tells what the outside must do.
type EffectKind uint8

// The kinds of effect. Those that name a session are for the node where it is attached.
const (
	EffectNone EffectKind = iota
	// EffectReply: the command Command has been carried out. Name is a declared queue's name or a
	// consumer's tag; Messages and Consumers are counts where the command's reply has them. Not
	// emitted for commands with NoWait. The reply of an End is the last effect of its attachment; a
	// Detach has none. Count is 1 for a VhostPut or a QueueDeclare that made what it names. That of a
	// Credit says in Tag how many deliveries there were, in Count what is left, and in Messages how
	// many more are ready.
	EffectReply
	// EffectRefused: the command Command was refused with Code and Text (a channel error, or with
	// Code.Hard() a connection error). The channel (or session) is failed: later commands on it are
	// dead until it is closed. Command is KindNone where no command was at fault: a delivery was not
	// settled in time.
	EffectRefused
	// EffectAttached: session Session now belongs to the connection that made attempt Request on node
	// Node, under Epoch. State says how it came to that; Messages is how many deliveries it has in
	// flight, Count how many of those that it had were taken from it (as failed once too often), Name
	// its address (entry.Attach). Where the session was attached elsewhere, an EffectDetached under
	// the old epoch comes before.
	EffectAttached
	// EffectDetached: the attachment Epoch of the session is over. Text is the reason, for the client.
	// Command is KindAttach where another connection took the session over: the node closes the
	// connection with CodeConnectionForced at once, and says Answered if that was still alive. It is
	// KindNone where the node or the session is gone.
	EffectDetached
	// EffectStatus: the answer of a SessionStatus: Status.
	EffectStatus
	// EffectConfirmed: the next Count publishes of a confirming channel, in order, are confirmed.
	// Messages is how many waited ahead of the first of them in its queue, if that has consumers; a
	// big one counts for each 4 KiB.
	EffectConfirmed
	// EffectNacked: the next Count publishes of a confirming channel are refused: queue Name is full,
	// or with "" they are too old to tell whether they are repeated.
	EffectNacked
	// EffectReturned: a mandatory publish found no queue; Record is the message. Comes before its
	// confirm.
	EffectReturned
	// EffectDelivered: a delivery Tag to consumer Name of the channel.
	EffectDelivered
	// EffectGot: the answer of a Get: delivery Tag, Messages left in the queue.
	EffectGot
	// EffectGetEmpty: the other answer of a Get.
	EffectGetEmpty
	// EffectConsumerCancelled: the machine ended consumer Name (its queue was deleted).
	EffectConsumerCancelled
	// EffectNode: node Node has a new incarnation Incarnation for nonce Request, or with Incarnation 0
	// is down.
	EffectNode
	// EffectLink: the group's part in the standby link has changed by a command Command, as
	// Machine.Link tells: it was fenced (its clients are to be closed with Text), promoted, and so on.
	// For every node.
	EffectLink
	// EffectActive: the consumer of a channel whose client grants credit is, or is not, Active: its
	// quorum queue serves one alone. Else it says what the reply of a Credit does.
	EffectActive
	// EffectPublished: a publish whose message is traced has been answered. It comes behind its
	// confirm, where there is one: Extra.Step.
	EffectPublished
	// EffectReading: the reader Name of stream Tag (Kept.Stream) begins with the message at offset
	// Number, or the first behind it that came at Request (Unix ms) or later, and may have Count
	// unsettled. Record is the consumer's arguments, Incarnation the stamp, Text the stream's name.
	// Count is 0 where it is over.
	EffectReading
	// EffectBrowsed: message Number is ready in lane Count of the queue that a Browse names. If it is
	// not Active it has expired and has no content. The reply of the Browse follows the last one. The
	// message is not held for the browser, so its content may be gone by the time it is read.
	EffectBrowsed
)

// Effect is one thing that the outside must do because of an entry. One flat type for all kinds:
// they are made once per message, in order, in one slice.
type Effect struct {
	Kind        EffectKind
	Command     entry.Kind
	Code        Code
	Redelivered bool
	Resent      bool // this delivery was made before, and comes again under its tag
	NoAck       bool // the delivery needs no settlement by the client; it needs a Written
	Active      bool // EffectActive: the consumer is served, others wait
	Windowed    bool // the consumer has no prefetch: its window renews with Written
	Channel     uint16
	Count       uint32
	Messages    uint32
	Consumers   uint32
	State       SessionState
	Outcome     entry.Outcome // EffectRefused of a Settle: what the client had said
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

// Content says where a message's content is.
type Content struct {
	Number uint64         // vhost-wide message number
	Loc    message.Loc    // of the record
	Size   uint32         // of the record, in bytes
	Record []byte         // the record itself where the entry at hand carries it, else nil: read it by Loc
	Parts  []message.Part // of a fragmented body, ahead of the record's own body; nil for all others
	Extra  *Extra         // what the broker adds (Render); nil for nothing
}

// Effects gathers the effects of a run of entries.
type Effects struct {
	// Node limits what is gathered to sessions attached at that node; 0 gathers all (tests).
	Node uint64
	// Voters, if not nil, adds the effects of every node that is not among them: those may have no
	// replica. Feeds separates them.
	Voters []uint64
	List   []Effect
	// Linked says that an EffectLink is among them: they are rare, and nobody should have to look for
	// them. It is also set with a new Summary, and when the store has replaced the machine.
	Linked bool
	// Unread says that there are dead letters whose records are to be read: Machine.Unread.
	Unread bool
	// Steps are those of traced messages that Node is to tell of, and StepsOver how many there were
	// beyond stepsMax.
	Steps     []*Step
	StepsOver uint64

	// Watcher says which Events and Taps are wanted; nil means none. Rebound is set if the bindings
	// of an event exchange or a log exchange have changed.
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

// Code classes a refusal. Each protocol has one table from Code to its own reply code or condition.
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
	// From here on hard: the connection is closed.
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

// Hard says whether a refusal with this code ends the connection rather than the channel.
func (c Code) Hard() bool { return c >= CodeConnectionForced }
