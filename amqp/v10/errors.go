package v10

import (
	"errors"
	"fmt"

	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/session"
)

// The conditions that are told.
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

// conditions are those of the machine's codes.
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

// fault is what is wrong, in the protocol's words.
type fault struct {
	condition amqp10.Symbol
	text      string
	tag       []byte        // of the delivery at fault, where nothing else tells it
	field     amqp10.Symbol // that is invalid, where clients look for its name
	silent    bool          // the connection ends without a frame, and only the log has the text
}

func (f *fault) Error() string { return string(f.condition) + ": " + f.text }

func refuse(condition amqp10.Symbol, format string, args ...any) *fault {
	return &fault{condition: condition, text: fmt.Sprintf(format, args...)}
}

// malformed is the fault of octets that do not decode.
func malformed(err error) *fault { return refuse(decodeError, "%v", err) }

// refusal is what a session refuses.
func refusal(err error) *fault {
	var e *session.Error
	if errors.As(err, &e) {
		if e.Credential {
			return refuse(unauthorized, "%s", e.Text)
		}
		return refused(e.Code, e.Text)
	}
	return refuse(internalError, "%v", err)
}

func refused(code core.Code, text string) *fault {
	if code == core.CodeConnectionForced {
		text = "Connection forced: " + text // what clients look for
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

// encoded is a fault as the field of another value, nil for none.
func encoded(f *fault) []byte {
	if f == nil {
		return nil
	}
	return wire.Append(nil, errorOf(f))
}
