package settings

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/internal/positions"
	"github.com/understudy-mq/understudy/core/message"
)

// Arguments of basic.consume.
const (
	ArgumentPriority = "x-priority"
	ArgumentTimeout  = "x-consumer-timeout"

	// ArgumentPresettled is 1 for a link whose client settles nothing. Its sidecar acknowledges each delivery that it has sent.
	ArgumentPresettled = "x-presettled"
)

// RefuseConsumer returns why a new consumer cannot have its arguments, or "". what names its queue.
func RefuseConsumer(what string, t message.Table) string {
	for _, x := range [...]struct {
		key   string
		check Check
	}{{ArgumentPriority, CheckInteger}, {ArgumentTimeout, CheckExpires}} {
		if value, ok := t.Get(x.key); ok {
			if wrong := x.check(value, t); wrong != "" {
				return fmt.Sprintf("invalid arg '%s' for %s: %s", x.key, what, wrong)
			}
		}
	}
	return ""
}

// TimeoutAction is the effect of an acknowledgement timeout. It is stored in rows: never renumber it.
type TimeoutAction uint8

// The actions.
const (
	ActionUnset TimeoutAction = iota
	ActionClose
	ActionRelease
)

// The policy key and the argument that name the action.
const (
	PolicyTimeoutAction   = "consumer-timeout-action"
	ArgumentTimeoutAction = "x-" + PolicyTimeoutAction
)

var timeoutActions = map[string]TimeoutAction{"close": ActionClose, "release": ActionRelease}

// TimeoutActionOf returns the action among arguments. An invalid one counts as unset, because the releases
// that ignored the argument accepted any value.
func TimeoutActionOf(arguments message.Table) TimeoutAction {
	return timeoutActions[arguments.Text(ArgumentTimeoutAction)]
}

// CheckTimeoutAction accepts the name of an action.
func CheckTimeoutAction(value any, _ message.Table) string {
	if name, _ := value.(string); timeoutActions[name] == ActionUnset {
		return "it must be the string close or release"
	}
	return ""
}

// CheckStreamArgument returns what is wrong with an argument of a stream's consumer, or "". named says that streams have positions.
func CheckStreamArgument(f message.Field, tag string, named bool) string {
	if named && (f.Key == positions.ArgumentName || f.Key == positions.ArgumentTracking) {
		return positions.CheckArgument(f.Key, f.Value, tag)
	}
	switch value := f.Value; f.Key {
	case positions.ArgumentOffset: // the state machine checks its value against the stream
	case "x-stream-filter":
		values, isList := value.([]any)
		if !isList {
			values = []any{value}
		}
		if slices.ContainsFunc(values, func(v any) bool {
			_, ok := v.(string)
			return !ok
		}) {
			return "it must be a string or an array of strings"
		}
	case "x-stream-match-unfiltered":
		if _, ok := value.(bool); !ok {
			return "it must be a boolean"
		}
	default:
		if named {
			return "the supported arguments are x-stream-offset, x-stream-consumer-name, x-stream-filter and x-stream-match-unfiltered"
		}
		return "the supported arguments are x-stream-offset, x-stream-filter and x-stream-match-unfiltered"
	}
	return ""
}
