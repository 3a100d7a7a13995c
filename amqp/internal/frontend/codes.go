package frontend

import (
	"slices"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
)

// replyCodes maps the state machine's error codes to AMQP 0-9-1 reply codes.
var replyCodes = [...]uint16{
	core.CodeOK:                 wire.ReplyReplySuccess,
	core.CodeContentTooLarge:    wire.ReplyContentTooLarge,
	core.CodeNoRoute:            wire.ReplyNoRoute,
	core.CodeAccessRefused:      wire.ReplyAccessRefused,
	core.CodeNotFound:           wire.ReplyNotFound,
	core.CodeResourceLocked:     wire.ReplyResourceLocked,
	core.CodePreconditionFailed: wire.ReplyPreconditionFailed,
	core.CodeConnectionForced:   wire.ReplyConnectionForced,
	core.CodeInvalidPath:        wire.ReplyInvalidPath,
	core.CodeFrameError:         wire.ReplyFrameError,
	core.CodeSyntaxError:        wire.ReplySyntaxError,
	core.CodeCommandInvalid:     wire.ReplyCommandInvalid,
	core.CodeChannelError:       wire.ReplyChannelError,
	core.CodeUnexpectedFrame:    wire.ReplyUnexpectedFrame,
	core.CodeResourceError:      wire.ReplyResourceError,
	core.CodeNotAllowed:         wire.ReplyNotAllowed,
	core.CodeNotImplemented:     wire.ReplyNotImplemented,
	core.CodeInternalError:      wire.ReplyInternalError,
}

// ReplyCode returns the reply code of AMQP 0-9-1 for an error code.
func ReplyCode(c core.Code) uint16 {
	if int(c) < len(replyCodes) {
		return replyCodes[c]
	}
	return wire.ReplyInternalError
}

// CodeOf reverses ReplyCode.
func CodeOf(reply uint16) core.Code {
	if at := slices.Index(replyCodes[:], reply); at >= 0 {
		return core.Code(at)
	}
	return core.CodeInternalError
}
