package migration

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/google/uuid"
)

// This file warns of durable auto-delete queues. A broker deletes its half with that half's last consumer, although the
// queue still has consumers at the other broker.

// AutoDeleteAdvice is the remedy for such a queue. To stop its consumers first would delete it, and lose its publishes.
const AutoDeleteAdvice = "start the new consumers before you stop the old ones; for no risk, first pause the publishers until the queue is empty"

func (q *queue) durableAutoDelete() bool {
	return q.Durable && q.AutoDelete && !q.private() && !isPlumbing(q.Name)
}

// IsGenerated reports whether a queue's name ends with a UUID, as those of Celery's results and broadcasts do. Such a queue
// belongs to one process, whose successor at the other broker generates another name.
func IsGenerated(name string) bool {
	const length = 36
	return len(name) >= length && uuid.Validate(name[len(name)-length:]) == nil
}

func (q *queue) ofOneProcess() bool {
	return IsGenerated(q.Name) && (q.Consumers == nil || *q.Consumers <= 1)
}

// overlapWarnings returns the notes about durable auto-delete queues, which may be newer than the migration.
func (v *view) overlapWarnings(s *survey) (notes []string) {
	for name, selected := range s.selected {
		q := cmp.Or(s.at[there].queues[name], s.at[here].queues[name])
		if !selected || !q.durableAutoDelete() {
			continue
		}
		if halves := v.queueStatus(s, name).halves; halves[there].consumers > 0 && halves[here].consumers > 0 {
			notes = append(notes, fmt.Sprintf("auto-delete queue '%s' has consumers at both brokers, and loses messages if the migration "+
				"is interrupted just as the last one leaves a broker: for no risk, first pause its publishers until it is empty", name))
		} else if !q.ofOneProcess() && v.o.Review == nil { // otherwise the check names it
			notes = append(notes, fmt.Sprintf("auto-delete queue '%s' is durable: %s", name, AutoDeleteAdvice))
		}
	}
	slices.Sort(notes)
	return notes
}
