package frames

import (
	"errors"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

// Closure is a connection.close, as an error.
type Closure struct {
	wire.ConnectionClose
	Resumable bool // another try may succeed
	Rescues   bool // the session is gone, but a new one can deliver its publishes
	LockedOut bool // that needs another login
}

func (e *Closure) Error() string { return e.ReplyText }

// Frame returns the encoded close.
func (e *Closure) Frame() []byte { return wire.AppendMethod(nil, 0, &e.ConnectionClose) }

// CloseWith returns a close of the sidecar's own.
func CloseWith(code uint16, format string, arguments ...any) *Closure {
	text := wire.ReplyName(code) + " - sidecar: " + fmt.Sprintf(format, arguments...)
	if len(text) > 255 {
		text = strings.ToValidUTF8(text[:252], "") + "..."
	}
	return &Closure{ConnectionClose: wire.ConnectionClose{ReplyCode: code, ReplyText: text}}
}

// Forced is CloseWith for the reply code 320.
func Forced(format string, arguments ...any) *Closure {
	return CloseWith(wire.ReplyConnectionForced, format, arguments...)
}

// CloseOk returns the encoded reply to a close.
func CloseOk() []byte { return wire.AppendMethod(nil, 0, &wire.ConnectionCloseOk{}) }

// Final returns the close with which err ends the application's connection, or nil.
func Final(err error) *Closure {
	if e, ok := errors.AsType[*Closure](err); ok && !e.Resumable {
		return e
	}
	return nil
}

// Reason returns the text of an error, without the prefix of CloseWith.
func Reason(err error) string {
	if _, reason, own := strings.Cut(err.Error(), " - sidecar: "); own {
		return reason
	}
	return err.Error()
}
