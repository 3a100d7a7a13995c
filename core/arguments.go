package core

import (
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
)

// preconditionFailed returns the refusal with a text, or CodeOK if the text is "".
func preconditionFailed(text string) (Code, string) {
	if text == "" {
		return CodeOK, ""
	}
	return CodePreconditionFailed, text
}

func malformed(err error) (Code, string) {
	return CodeSyntaxError, "malformed arguments: " + err.Error()
}

// checkQueueArguments refuses a new queue whose arguments are invalid.
func (v *vhost) checkQueueArguments(x *entry.QueueDeclare) (Code, string) {
	t, err := message.ParseTable(x.Arguments)
	if err != nil {
		return malformed(err)
	}
	what, level := v.named("queue", x.Name), v.header.Level
	text := settings.RefuseQueue(what, t, level)
	if text == "" {
		text = settings.RefuseGroups(what, t, v.groupSources, level)
	}
	if text == "" {
		text = settings.RefuseStream(what, x, level)
	}
	return preconditionFailed(text)
}

// checkConsumer refuses a new consumer whose arguments are invalid.
func checkConsumer(q *queue, arguments []byte) (Code, string) {
	t, err := message.ParseTable(arguments)
	if err != nil {
		return malformed(err)
	}
	return preconditionFailed(settings.RefuseConsumer(q.vhost.named("queue", q.Name), t))
}

// compareArguments refuses a repeated declare if any argument in keys differs from the existing
// object's.
func compareArguments(what string, current, received []byte, keys []string) (Code, string) {
	if len(current) == 0 && len(received) == 0 {
		return CodeOK, ""
	}
	wanted, err := message.ParseTable(received)
	if err != nil {
		return malformed(err)
	}
	old, _ := message.ParseTable(current)
	return preconditionFailed(settings.Difference(what, old, wanted, keys))
}

// QueueType is the type of a queue with such arguments: "classic", "quorum" or "stream".
func QueueType(arguments []byte) string { return settings.TypeOf(message.TableOf(arguments)).String() }

const (
	none      = settings.None      // a limit or a time that is not set
	expiryMax = settings.ExpiryMax // the longest TTL, expiry or timeout, in milliseconds
)
