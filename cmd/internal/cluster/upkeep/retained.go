package upkeep

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// The limits of one batch of retained messages, in messages and in bytes read, and the time after
// which a batch that was not applied is read again.
const (
	retainedMax   = 1000
	retainedBytes = 8 << 20
	retainedRetry = 5 * time.Second
)

// The intervals of the task while it has nothing to do, and between its batches.
const (
	retainedInterval      = 100 * time.Millisecond
	retainedBatchInterval = 10 * time.Millisecond
)

// retainedBatch describes the last batch that was proposed to a group.
type retainedBatch struct {
	last core.KeyedRetained // the last message that was read
	at   time.Time
}

// RetainedTopicsTask reads the topics of the retained messages that an earlier feature level stored
// under their routing keys, in the groups that this node leads. See core.View.KeyedRetained.
func RetainedTopicsTask(set *groups.Set, log *slog.Logger) task.Task {
	proposed := map[uint64]retainedBatch{}
	step := func(context.Context) (next error) {
		for _, id := range set.Data() {
			var list []core.KeyedRetained
			if set.Leads(id) && set.ReadOnly() == nil {
				set.TryView(id, func(m *core.View) { list = m.KeyedRetained(retainedMax) })
			}
			if len(list) == 0 {
				continue
			}
			if before := proposed[id]; time.Since(before.at) < retainedRetry && slices.Contains(list, before.last) {
				next = cmp.Or(next, error(task.Again))
				continue
			}
			proposed[id] = retainedBatch{last: proposeTopics(set, id, list, log), at: time.Now()}
			next = task.After(retainedBatchInterval)
		}
		return next
	}
	return task.Task{Name: "topics of retained messages", Interval: retainedInterval, On: set.Changes(), Step: step}
}

// proposeTopics proposes the topics of the first messages of a list, and returns the last of those.
// It skips a message that cannot be read, which then stays under its routing key.
func proposeTopics(set *groups.Set, group uint64, list []core.KeyedRetained, log *slog.Logger) (last core.KeyedRetained) {
	var commands []byte
	var failure error
	last = list[0]
	for bytes := 0; len(list) > 0 && bytes < retainedBytes; list = list[1:] {
		x := list[0]
		record, err := set.Content(group, x.Loc, x.Size)
		var cmd *entry.RetainedRead
		if err == nil {
			cmd, err = x.Read(record)
		}
		if err != nil {
			failure = err
			continue
		}
		bytes += len(record)
		commands = entry.Append(commands, cmd)
		last = x
	}
	if failure != nil {
		log.Warn("a retained message is still matched by its routing key: its topic cannot be read", "group", group, "error", failure)
	}
	if len(commands) == 0 {
		return last
	}
	if err := set.Propose(group, commands); err != nil {
		log.Debug("proposal refused", "group", group, "error", err)
	}
	return last
}
