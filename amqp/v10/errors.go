package v10

import (
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// The AMQP 1.0 error conditions that the broker sends.
const (
	decodeError        amqp10.Symbol = "amqp:decode-error"
	framingError       amqp10.Symbol = "amqp:connection:framing-error"
	frameSizeTooSmall  amqp10.Symbol = "amqp:frame-size-too-small"
	handleInUse        amqp10.Symbol = "amqp:session:handle-in-use"
	internalError      amqp10.Symbol = "amqp:internal-error"
	invalidField       amqp10.Symbol = "amqp:invalid-field"
	limitExceeded      amqp10.Symbol = "amqp:resource-limit-exceeded"
	linkStolen         amqp10.Symbol = "amqp:link:stolen"
	messageSize        amqp10.Symbol = "amqp:link:message-size-exceeded"
	notFound           amqp10.Symbol = "amqp:not-found"
	notAllowed         amqp10.Symbol = "amqp:not-allowed"
	notImplemented     amqp10.Symbol = "amqp:not-implemented"
	preconditionFailed amqp10.Symbol = "amqp:precondition-failed"
	rolledBack         amqp10.Symbol = "amqp:transaction:rollback"
	resourceDeleted    amqp10.Symbol = "amqp:resource-deleted"
	transferLimit      amqp10.Symbol = "amqp:link:transfer-limit-exceeded"
	unknownTransaction amqp10.Symbol = "amqp:transaction:unknown-id"
	unattachedHandle   amqp10.Symbol = "amqp:session:unattached-handle"
	unauthorized       amqp10.Symbol = "amqp:unauthorized-access"
	windowViolation    amqp10.Symbol = "amqp:session:window-violation"
)

// conditions maps the state machine's error codes to AMQP 1.0 error conditions.
var conditions = map[core.Code]amqp10.Symbol{
	core.CodeContentTooLarge:    messageSize,
	core.CodeAccessRefused:      unauthorized,
	core.CodeNotFound:           notFound,
	core.CodeResourceLocked:     "amqp:resource-locked",
	core.CodePreconditionFailed: preconditionFailed,
	core.CodeConnectionForced:   "amqp:connection:forced",
	core.CodeSyntaxError:        decodeError,
	core.CodeResourceError:      limitExceeded,
	core.CodeNotAllowed:         notAllowed,
	core.CodeNotImplemented:     notImplemented,
}

// fault is an AMQP 1.0 error for the client.
type fault struct {
	condition amqp10.Symbol
	text      string
	tag       []byte        // tag of the offending delivery, if nothing else identifies it
	field     amqp10.Symbol // name of the invalid field, for clients that check it
	silent    bool          // the connection ends without a frame, and only the log has the text
}

func (f *fault) Error() string { return string(f.condition) + ": " + f.text }

func refuse(condition amqp10.Symbol, format string, args ...any) *fault {
	return &fault{condition: condition, text: fmt.Sprintf(format, args...)}
}

// malformed converts a decoding error to an AMQP 1.0 error for the client.
func malformed(err error) *fault { return refuse(decodeError, "%v", err) }

// refusal converts a session's error to an AMQP 1.0 error for the client.
func refusal(err error) *fault {
	if e, ok := errors.AsType[*session.Error](err); ok {
		if e.Credential {
			return refuse(unauthorized, "%s", e.Text)
		}
		return refused(e.Code, e.Text)
	}
	return refuse(internalError, "%v", err)
}

func refused(code core.Code, text string) *fault {
	if code == core.CodeConnectionForced {
		text = "Connection forced: " + text // clients match this prefix
	}
	if condition, ok := conditions[code]; ok {
		return &fault{condition: condition, text: text}
	}
	return &fault{condition: internalError, text: text}
}

func errorOf(f *fault) *wire.Error {
	x := &wire.Error{Condition: f.condition, Description: f.text}
	if f.tag != nil {
		x.Info = amqp10.Map{{Key: amqp10.Symbol("delivery-tag"), Value: amqp10.Binary(f.tag)}}
	}
	if f.field != "" {
		x.Info = amqp10.Map{{Key: amqp10.Symbol("invalid-field"), Value: f.field}}
	}
	return x
}

// encoded returns f as an encoded error field, or nil if f is nil.
func encoded(f *fault) []byte {
	if f == nil {
		return nil
	}
	return wire.Append(nil, errorOf(f))
}
