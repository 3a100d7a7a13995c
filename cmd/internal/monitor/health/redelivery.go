package health

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// redeliveryLoops reports the queues in which a message is redelivered without end. A standby only
// replays its primary's loops.
func redeliveryLoops(f *Facts) (found []api.Problem) {
	for _, l := range f.Loops {
		if f.Standby || f.Now.After(time.UnixMilli(l.Until)) {
			continue
		}
		queue := fmt.Sprintf("queue '%s' in vhost '%s'", l.Queue, l.Vhost)
		cause, remedy := explainLoop(l)
		found = append(found, api.Problem{
			ID: api.ProblemRedelivery, Severity: api.Warning, About: queue,
			What:   "A message of " + queue + " is redelivered without end",
			Why:    fmt.Sprintf("It was requeued at least %d times, and may block the messages behind it. %s", l.Requeues, cause),
			Remedy: remedy,
		})
	}
	return found
}

func explainLoop(l core.Loop) (cause, remedy string) {
	const reject = "let the consumer reject the message without requeueing it."
	switch {
	case !l.Quorum:
		return "A classic queue has no delivery limit.", "Use a quorum queue, or " + reject
	case l.Limited:
		return "A nack does not count toward the queue's delivery limit, as in RabbitMQ 4.3.",
			"Set quorum-nack-counts to true on every node, as RabbitMQ behaved up to 4.2, or " + reject
	}
	return "The queue has no delivery limit.",
		"Give the queue a policy with delivery-limit and set quorum-nack-counts to true on every node, or " + reject
}
