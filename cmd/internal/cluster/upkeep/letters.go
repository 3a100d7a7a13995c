package upkeep

import (
	"context"
	"log/slog"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

// The limits of one batch of dead letters, in letters and bytes, and the time after which a batch
// that was not applied is read again.
const (
	lettersMax   = 1000
	lettersSize  = 1 << 20
	lettersRetry = time.Second
)

// LetterReader reads the messages of dead letters from the log, which a state machine cannot do.
// See core.View.Unread.
type LetterReader struct {
	groups  *groups.Set
	log     *slog.Logger
	traceID func(trace string) string
	woken   task.Signal
}

// NewLetterReader returns a LetterReader. traceID extracts the id from a message's trace, for the log.
func NewLetterReader(set *groups.Set, log *slog.Logger, traceID func(trace string) string) *LetterReader {
	return &LetterReader{groups: set, log: log, traceID: traceID, woken: task.NewSignal()}
}

// Wake makes the task run, because a group has new dead letters. It never blocks.
func (l *LetterReader) Wake() { l.woken.Wake() }

// Task returns the task that reads pending dead letters in the groups that this node leads.
func (l *LetterReader) Task() task.Task {
	work := map[uint64]core.Work{}
	told := map[uint64]core.Unread{} // the first letter of the last batch, by group
	var due time.Time
	return task.Task{
		Name:     "dead letters",
		Interval: lettersRetry,
		On:       l.groups.Changes(),
		Wake:     l.woken,
		Step: func(ctx context.Context) error {
			early := time.Now().Before(due)
			if !early {
				due = time.Now().Add(task.UntilTick(ctx, lettersRetry))
				clear(told)
				l.logOverruns(work)
			}
			for _, g := range l.groups.Locals() {
				l.read(g.ID, told)
			}
			return task.AgainIf(early || len(told) > 0)
		},
	}
}

func (l *LetterReader) read(group uint64, told map[uint64]core.Unread) {
	var list []core.Unread
	l.groups.TryView(group, func(m *core.View) { list = m.Unread(lettersMax) })
	if len(list) == 0 || list[0] == told[group] || l.groups.IsStandby() || !l.groups.Leads(group) {
		return
	}
	told[group] = list[0]
	var commands []byte
	for _, x := range list {
		record, err := l.groups.Content(group, x.Loc, x.Size)
		if err != nil {
			log := l.log
			if x.Trace != "" {
				log = log.With("trace_id", l.traceID(x.Trace))
			}
			log.Warn("a dead letter is delayed: its message cannot be read", "group", group, "error", err)
			record = nil
		}
		if commands = entry.Append(commands, x.Read(record)); len(commands) >= lettersSize {
			break
		}
	}
	if err := l.groups.Propose(group, commands); err != nil {
		l.log.Debug("proposal refused", "group", group, "error", err)
	}
}

// logOverruns logs dead letters and delayed messages that have reached the work limit since the
// last call, because no client receives an error for them. seen has that call's counters, by group.
func (l *LetterReader) logOverruns(seen map[uint64]core.Work) {
	for _, g := range l.groups.All() {
		var now core.Work
		l.groups.View(g, func(m *core.View) { now = m.Work() }) // a new replica counts from 0
		warn := func(text string, now, before core.Overrun) {
			if now.Count > before.Count {
				l.log.Warn(text, "group", g, "count", now.Count-before.Count, "reason", now.Text)
			}
		}
		warn("messages are held back at the work limit", now.Held, seen[g].Held)
		warn("copies of dead letters were dropped at the work limit", now.Dropped, seen[g].Dropped)
		seen[g] = now
	}
}
