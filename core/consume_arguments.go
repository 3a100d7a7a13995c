package core

import (
	"fmt"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// checkStreamArguments refuses x-stream-* arguments of a consumer that would have no effect: on a
// queue that is not a stream, with an unknown name, or with a value of the wrong type.
func (q *queue) checkStreamArguments(x *entry.Consume) (Code, string) {
	if !q.vhost.has(feature.StreamConsumerArguments) {
		return CodeOK, ""
	}
	for _, f := range message.TableOf(x.Arguments) {
		if !strings.HasPrefix(f.Key, "x-stream-") {
			continue
		}
		wrong := "it applies only to consumers of a stream"
		if q.stream != nil {
			wrong = settings.CheckStreamArgument(f, x.Tag, q.vhost.has(feature.StreamPositions))
		}
		if wrong != "" {
			return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", f.Key, q.vhost.named("queue", q.Name), wrong)
		}
	}
	return CodeOK, ""
}
