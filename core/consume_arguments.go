package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// checkStreamArguments refuses x-stream-* arguments of a consumer that would have no effect: on a
// queue that is not a stream, with an unknown name, or with a value of the wrong type.
func (q *queue) checkStreamArguments(arguments []byte) (Code, string) {
	if !q.vhost.has(feature.StreamConsumerArguments) {
		return CodeOK, ""
	}
	for _, f := range message.TableOf(arguments) {
		if !strings.HasPrefix(f.Key, "x-stream-") {
			continue
		}
		wrong := "it applies only to consumers of a stream"
		if q.stream != nil {
			wrong = checkStreamArgument(f.Key, f.Value)
		}
		if wrong != "" {
			return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", f.Key, q.vhost.named("queue", q.Name), wrong)
		}
	}
	return CodeOK, ""
}

// checkStreamArgument returns what is wrong with an argument of a stream's consumer, or "".
func checkStreamArgument(key string, value any) string {
	switch key {
	case argumentOffset: // checkReader checks its value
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
		return "the supported arguments are x-stream-offset, x-stream-filter and x-stream-match-unfiltered"
	}
	return ""
}
