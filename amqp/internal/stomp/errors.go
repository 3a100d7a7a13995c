package stomp

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/core"
)

// The titles that several errors share. Applications match on titles, so they are RabbitMQ's where
// it has the same error.
const (
	titleConnect            = "Bad CONNECT"
	titleTransaction        = "Bad transaction"
	titleInvalidHeader      = "Invalid header"
	titleInvalidDestination = "Invalid destination"
	titleMalformed          = "Malformed frame"
	titleTooLarge           = "Frame too large"
)

// codeTitles names the session's refusals.
var codeTitles = map[core.Code]string{
	core.CodeContentTooLarge:    "content_too_large",
	core.CodeAccessRefused:      "access_refused",
	core.CodeNotFound:           "not_found",
	core.CodeResourceLocked:     "resource_locked",
	core.CodePreconditionFailed: "precondition_failed",
	core.CodeConnectionForced:   "connection_forced",
	core.CodeSyntaxError:        "syntax_error",
	core.CodeCommandInvalid:     "command_invalid",
	core.CodeResourceError:      "resource_error",
	core.CodeNotAllowed:         "not_allowed",
	core.CodeNotImplemented:     "not_implemented",
}

// fault is an error for the client.
type fault struct {
	title string // the header "message"
	text  string // the body
	fatal bool   // the connection ends
	about header // identifies the frame or subscription; may be empty
}

// skipped returns an error for a frame that has had no effect. The connection continues.
func skipped(title, format string, args ...any) *fault {
	return &fault{title: title, text: fmt.Sprintf(format, args...)}
}

func fatal(title, format string, args ...any) *fault {
	return &fault{title: title, text: fmt.Sprintf(format, args...), fatal: true}
}

// refusal returns a fatal error in the form that AMQP 0-9-1 gives the session's refusals.
func refusal(code core.Code, format string, args ...any) *fault {
	title := cmp.Or(codeTitles[code], "internal_error")
	return fatal(title, "%s - %s", strings.ToUpper(title), fmt.Sprintf(format, args...))
}

func missing(title string, f *frame, name string) *fault {
	return skipped(title, "%s needs the header '%s'", f.command, name)
}

// send writes the ERROR frame.
func (x *fault) send(s *sender) {
	s.frame(&frame{
		command: "ERROR",
		headers: []header{{"message", x.title}, {"content-type", "text/plain"}, {"version", versions}, x.about},
		body:    []byte(strings.ToValidUTF8(strings.ReplaceAll(x.text, "\x00", "?"), "?")),
	}, nil)
	if x.fatal {
		s.close()
	}
}
