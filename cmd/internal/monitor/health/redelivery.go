package health

import (
	"fmt"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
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
			ID: api.ProblemRedelivery, Severity: api.Warning, Vhost: l.Vhost, About: queue,
			What: "A message of " + queue + " is redelivered without end",
			Why: fmt.Sprintf("Message number %d was requeued at least %d times, and may block the messages behind it. %s",
				l.Number, l.Requeues, cause),
			Remedy: remedy + " " + removalRemedy(l),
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

// removalRemedy returns the commands that take a looping message out of its queue.
func removalRemedy(l core.Loop) string {
	return fmt.Sprintf("To take the message out, run understudy queues pause %[1]s, find its handle with understudy queues messages --handles %[1]s, "+
		"run understudy messages move --handle HANDLE --to QUEUE %[1]s, and then understudy queues resume %[1]s",
		queueArguments(l.Vhost, l.Queue))
}

// pausedQueues reports the queues that an operator has paused, and may have forgotten.
func pausedQueues(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, q := range f.Paused {
		queue := fmt.Sprintf("queue '%s' in vhost '%s'", q.Queue, q.Vhost)
		found = append(found, api.Problem{
			ID: api.ProblemQueuePaused, Severity: api.Warning, Vhost: q.Vhost, About: queue, What: "The " + queue + " is paused",
			Why:    "Its consumers get no messages.",
			Remedy: "When the repair is done, run: understudy queues resume " + queueArguments(q.Vhost, q.Queue),
		})
	}
	return found
}

// strandedLetters reports the queues whose dead letters no queue accepts. No consumer gets them, and no length shows them.
func strandedLetters(f *Facts) (found []api.Problem) {
	if f.role() != api.RolePrimary {
		return nil
	}
	for _, q := range f.Stranded {
		queue := fmt.Sprintf("queue '%s' in vhost '%s'", q.Queue, q.Vhost)
		found = append(found, api.Problem{
			ID: api.ProblemLettersWait, Severity: api.Warning, Vhost: q.Vhost, About: queue, What: "Dead letters wait in the " + queue,
			Why: fmt.Sprintf("%d cannot pass the exchange '%s': it has no route for them, or the route leads to a full queue or into a cycle.",
				q.Count, q.Exchange),
			Remedy: "Repair the route, or run: understudy queues move --to QUEUE " + queueArguments(q.Vhost, q.Queue),
		})
	}
	return found
}

// queueArguments returns the last arguments of a command about a queue. A client has chosen the name,
// which must not be taken for a flag.
func queueArguments(vhost, queue string) string {
	return "--vhost " + safetext.ShellWord(vhost) + " -- " + safetext.ShellWord(queue)
}
