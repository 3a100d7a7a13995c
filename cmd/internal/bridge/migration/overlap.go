package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"
)

// This file finds the queues whose consumers must not overlap at the two brokers. A broker deletes its half of an
// auto-delete queue with that half's last consumer, although the queue still has consumers at the other broker.

func (q *queue) durableAutoDelete() bool {
	return q.Durable && q.AutoDelete && !q.private() && !isPlumbing(q.Name)
}

// ofOneProcess reports whether a client has generated the queue's name, as Celery does for its results. The
// client's successor at the other broker generates another.
func (q *queue) ofOneProcess() bool {
	id, err := uuid.Parse(q.Name)
	return err == nil && id.String() == q.Name && (q.Consumers == nil || *q.Consumers <= 1)
}

// DurableAutoDelete returns the names of the durable auto-delete queues that several processes may share.
func (c Catalog) DurableAutoDelete(ctx context.Context) (names []string, err error) {
	var queues []queue
	err = c.read(ctx, Queues, &queues)
	for _, q := range queues {
		if q.durableAutoDelete() && !q.ofOneProcess() {
			names = append(names, q.Name)
		}
	}
	return names, err
}

// overlapWarnings returns the notes about durable auto-delete queues, which may be newer than the migration.
func (v *view) overlapWarnings(s *survey) (notes []string) {
	var names []string
	for name, selected := range s.selected {
		q := cmp.Or(s.at[there].queues[name], s.at[here].queues[name])
		if !selected || !q.durableAutoDelete() {
			continue
		}
		if !q.ofOneProcess() {
			names = append(names, name)
		}
		if halves := v.queueStatus(s, name).halves; halves[there].consumers > 0 && halves[here].consumers > 0 {
			notes = append(notes, fmt.Sprintf("auto-delete queue '%s' has consumers at both brokers, and can lose messages: "+
				"pause its publishers and let it empty, before you stop the last consumer at either broker", name))
		}
	}
	slices.Sort(notes)
	if len(names) > 0 {
		notes = append(notes, fmt.Sprintf("for durable auto-delete queues, such as '%s', stop the consumers at one broker "+
			"before you start them at the other", slices.Min(names)))
	}
	return notes
}
