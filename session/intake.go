package session

import (
	"fmt"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

const (
	// PieceBytes is the largest body, or piece of a body, in one command.
	PieceBytes = 512 << 10
	// WithheldBytesMax limits the input that one connection buffers unprocessed. It leaves room for
	// the publishes that a client sends before it learns that publishers are blocked.
	WithheldBytesMax = 1 << 20
)

// Intake decides whether and when the broker takes a client's messages. Each connection, and each
// HTTP request that publishes, has one. The protocol words the refusal. An Intake belongs to the
// goroutine that reads the client's input.
type Intake struct {
	flow            *Flow
	messageBytesMax uint64

	vhost        string
	user         string
	impersonates func() bool
	session      *Session // see Serve; may be nil

	withheldBytes int    // this connection's share of Flow.blocked
	nodeFull      bool   // the node's limit, or the vhost's share of it, was reached when withheldBytes last changed
	withheldBy    *meter // set if the vhost's own budget was used up when the first of those bytes came

	admitting  bool // Admit is running
	awaitsRoom bool // see AwaitsRoom
	exempt     bool // see Exempt
	closing    bool // see BeginClose
}

// NewIntake returns the Intake of a client that has not logged in yet.
func NewIntake(flow *Flow, messageBytesMax uint64) Intake {
	return Intake{flow: flow, messageBytesMax: messageBytesMax}
}

// Open names the client once it has entered a vhost, and must precede any check of a user-id.
// impersonates reports whether the user may currently publish under another name.
func (in *Intake) Open(vhost, user string, impersonates func() bool) {
	in.vhost = vhost
	in.user = user
	in.impersonates = impersonates
}

// Fits reports whether a message of size bytes is within the size limit. A protocol asks as soon as
// it knows a lower bound of the size, so that it buffers no more than the limit.
func (in *Intake) Fits(size uint64) bool { return size <= in.messageBytesMax }

// CheckSize is Fits with the refusal in RabbitMQ's words.
func (in *Intake) CheckSize(size uint64) *Error {
	if in.Fits(size) {
		return nil
	}
	return in.tooLarge(size)
}

// tooLarge is a function of its own, so that the compiler inlines CheckSize.
func (in *Intake) tooLarge(size uint64) *Error {
	return invalid("message size %d is larger than configured max size %d", size, in.messageBytesMax)
}

// AllowsUserID reports whether the client may publish a message with this user-id.
func (in *Intake) AllowsUserID(id []byte) bool { return string(id) == in.user || in.impersonates() }

// CheckProperties checks the user-id and the expiration in a well-formed property list.
func (in *Intake) CheckProperties(properties []byte) *Error {
	if !message.HasAny(properties, message.PropUserID|message.PropExpiration) {
		return nil
	}
	return in.parseAndCheck(properties)
}

// CheckRecord checks the names and properties of a message, whose property list may be malformed.
func (in *Intake) CheckRecord(rec *message.Record) *Error {
	if err := ValidateMessage(rec); err != nil {
		return err
	}
	return in.parseAndCheck(rec.Properties)
}

func (in *Intake) parseAndCheck(properties []byte) *Error {
	p, err := message.ParseProperties(properties)
	if err != nil {
		return &Error{Code: core.CodeSyntaxError, Text: "content header: " + err.Error()}
	}
	if p.Has(message.PropUserID) && !in.AllowsUserID([]byte(p.UserID)) {
		return invalid("user_id property set to '%s' but authenticated user was '%s'", p.UserID, in.user)
	}
	if p.Has(message.PropExpiration) {
		if wrong := checkExpiration(p.Expiration); wrong != "" {
			return invalid("invalid expiration '%s': %s", p.Expiration, wrong)
		}
	}
	return nil
}

// Blocked reports whether the client's publishes have to wait, and why.
func (in *Intake) Blocked() (reason string, yes bool) {
	if in.admitting || in.exempt || in.takesResult() {
		return "", false
	}
	return in.flow.Blocked(in.vhost)
}

// Withhold counts input that the connection buffers unprocessed, against the limits of the
// connection and of the node. The connection must Release all of it before it ends.
func (in *Intake) Withhold(bytes int) {
	if in.withheldBytes == 0 {
		in.withheldBy = in.flow.overBudget(in.vhost)
	}
	in.withheldBytes += bytes
	in.awaitsRoom = in.awaitsRoom && in.withheldBytes > 0
	nodeHasRoom := in.flow.KeepBack(bytes)
	in.nodeFull = !in.withheldBy.keepBack(bytes) || !nodeHasRoom
}

// Release reverses Withhold, for input that is processed or discarded.
func (in *Intake) Release(bytes int) { in.Withhold(-bytes) }

// Withheld returns the bytes that the connection withholds.
func (in *Intake) Withheld() int { return in.withheldBytes }

// Full reports whether the connection withholds so much input that reading must pause. A connection
// that withholds nothing is read even at the node's limit, so that consumers can free space.
func (in *Intake) Full() bool { return in.FullWith(0) }

// FullWith is Full for a connection that also buffers part of a frame which it will withhold.
func (in *Intake) FullWith(partBytes int) bool {
	overLimit := in.withheldBytes+partBytes > WithheldBytesMax && !in.closing // a drain must read to the end
	return overLimit || (in.withheldBytes > 0 && in.nodeFull)
}

// PieceEncoder encodes a piece of a large body, before its publish. *Session implements it.
type PieceEncoder interface {
	Fragment(channel uint16, piece []byte)
}

// SplitBody encodes the leading pieces of a body that exceeds PieceBytes, and leaves the last piece
// in rec.Body. It reports whether it encoded any; the publish of rec must follow and say so.
func SplitBody(to PieceEncoder, channel uint16, rec *message.Record) (inPieces bool) {
	for len(rec.Body) > PieceBytes {
		to.Fragment(channel, rec.Body[:PieceBytes])
		rec.Body = rec.Body[PieceBytes:]
		inPieces = true
	}
	return inPieces
}

// During an alarm a publish waits (Intake.Blocked). All other additions to the state pass the
// functions below, whatever their protocol. They cannot wait, because a consumer may need them
// before it drains a queue. So they are counted against an allowance, and refused beyond it.

const (
	// objectBytes is the assumed memory of an object, without its arguments.
	objectBytes = 1 << 10
	// retainedCopyBytes is the assumed memory of a retained message in a subscription's queue.
	retainedCopyBytes = 64
	// remarkRowBytes is the assumed memory of a message's annotations, without their content.
	remarkRowBytes = 256
	// smallArgumentsBytes is the size up to which the arguments of a consumer, or of a repeated
	// declaration, are not counted. Larger ones count although the object exists, because a deletion
	// may precede the command in the log.
	smallArgumentsBytes = 8 << 10
	// alarmWillBytesMax limits the stored size of a will that is accepted during an alarm.
	alarmWillBytesMax = 1 << 10
)

// growth has the parts of a Broker that limit a session's additions during an alarm.
type growth struct {
	flow     *Flow // nil for the broker's own sessions, which have no limit
	presence func(vhost string, group uint64, cmd entry.Command) core.Presence
}

// alarm returns the reason of the alarm that limits the session's additions, or "".
func (s *Session) alarm() string {
	if s.growth.flow == nil {
		return ""
	}
	return s.growth.flow.alarm(s.vhost)
}

// creates reports whether a command can create an object that outlives the connection, and returns
// the arguments that the command stores.
func creates(cmd entry.Addressed) (yes bool, arguments []byte) {
	switch x := cmd.(type) {
	case *entry.QueueDeclare:
		return !x.Passive, x.Arguments
	case *entry.ExchangeDeclare:
		return !x.Passive, x.Arguments
	case *entry.QueueBind:
		return true, x.Arguments
	case *entry.ExchangeBind:
		return true, x.Arguments
	case *entry.Subscribe:
		return true, x.Arguments
	case *entry.Consume:
		return false, x.Arguments
	}
	return false, nil
}

// remarkBytes returns the assumed memory of the annotations that a command adds to messages.
func remarkBytes(cmd entry.Command) (bytes int) {
	switch x := cmd.(type) {
	case *entry.Modify:
		if len(x.Remarks) == 0 {
			return 0
		}
		if x.Multiple || x.First != x.Last { // no protocol annotates a range, whose size is unknown here
			return nodeAllowanceBytesMax
		}
		return remarkRowBytes + len(x.Remarks)
	case *entry.Discharge:
		for rest := x.Settled; len(rest) > 0; {
			var err error
			if cmd, rest, err = entry.Next(rest); err != nil {
				break
			}
			bytes += remarkBytes(cmd)
		}
	}
	return bytes
}

// checkGrowth returns the refusal of a permitted command that an alarm leaves no room for, or nil.
func (s *Session) checkGrowth(cmd entry.Addressed) *Error {
	reason := s.alarm()
	if reason == "" {
		return nil
	}
	code := core.CodePreconditionFailed // as at the limit of a vhost's queues
	if bytes := remarkBytes(cmd); bytes > 0 {
		return s.takeAllowance(bytes, code, reason)
	}
	object, arguments := creates(cmd)
	bytes := objectBytes + contentMemory(cmd, arguments)
	if len(arguments) > smallArgumentsBytes {
		return s.takeAllowance(bytes, code, reason)
	}
	if !object {
		return nil
	}
	if cmd.Kind() == entry.KindSubscribe {
		cmd.Address(s.id, s.epoch)
		code = core.CodeResourceError // as at the limit of a session's subscriptions
	}
	p := s.growth.presence(s.vhost, s.home.Group, cmd)
	if p.Exists {
		return nil
	}
	return s.takeAllowance(bytes+p.Retained*retainedCopyBytes, code, reason)
}

// checkAttachGrowth returns the refusal of a session or will that an alarm leaves no room for, or
// nil. subscriber may be nil. An existing session's first will is not counted, so that all devices
// of a fleet can return to drain their queues.
func (s *Session) checkAttachGrowth(cmd *entry.AttachOwned, subscriber *Subscriber) *Error {
	reason := s.alarm()
	if reason == "" || cmd.Key == "" {
		return nil
	}
	willBytes := 0
	if subscriber != nil && subscriber.Will != nil {
		willBytes = message.RecordBytes(subscriber.Will)
	}
	if willBytes > alarmWillBytesMax {
		const format = "the broker is %s, and accepts no will of more than %d bytes: connect with a smaller will, or after the alarm"
		return &Error{Code: core.CodeConnectionForced, Text: fmt.Sprintf(format, reason, alarmWillBytesMax)}
	}
	exists := s.growth.presence(s.vhost, s.home.Group, cmd).Exists
	bytes := 0
	if !exists && cmd.Expiry > 0 {
		bytes += objectBytes
	}
	if willBytes > 0 && (!exists || !s.growth.flow.allowance.firstResume(s.vhost, cmd.Key)) {
		bytes += objectBytes + willBytes
	}
	return s.takeAllowance(bytes, core.CodeConnectionForced, reason)
}

// takeAllowance counts an addition of the session's user, or returns its refusal.
func (s *Session) takeAllowance(bytes int, code core.Code, reason string) *Error {
	if bytes == 0 || s.growth.flow.allowance.take(s.principal(), bytes) {
		return nil
	}
	const format = "the broker is %s, and has no room for further queues, exchanges, bindings, subscriptions, sessions, " +
		"wills or annotations: use existing ones, or try again after the alarm"
	return &Error{Code: code, Text: fmt.Sprintf(format, reason)}
}
