package effect

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/annotation"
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
	// Text the stream's name. Reading has the other fields.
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

// Content says where a message's content is.
type Content struct {
	Number uint64         // vhost-wide message number
	Loc    message.Loc    // the record's location in the log
	Size   uint32         // the record's size in bytes
	Record []byte         // the record, if it is in the current entry; otherwise nil, and read from Loc
	Parts  []message.Part // the leading parts of a large body, which precede the record's own body; usually nil
	Extra  *Extra         // the broker's additions, for Render; may be nil
}

// Extra is what the broker adds to a message when it is delivered: its content stays as it was
// published. It is not changed once made, and may be read from any goroutine.
type Extra struct {
	annotation.Shown
	Step *Step // set for a traced message; not sent to the client
}
