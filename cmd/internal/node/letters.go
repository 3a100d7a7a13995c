package node

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/tracing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
)

// Bounds of what is read for dead letters in one go, and the time after which what nobody has taken note of is read again.
const (
	lettersMax  = 1000
	lettersSize = 1 << 20
	lettersLook = time.Second
)

// lettersWait wakes readLetters.
func (n *Node) lettersWait() {
	select {
	case n.letters <- struct{}{}:
	default:
	}
}

// readLetters reads the records of dead letters in the groups that this node leads, for a machine cannot: core.Machine.Unread.
func (n *Node) readLetters(ctx context.Context) {
	look := time.NewTicker(lettersLook)
	defer look.Stop()
	work := map[uint64]core.Work{}
	told := map[uint64]core.Unread{} // the first of those that were read last, by group
	for {
		select {
		case <-n.letters:
		case <-look.C:
			clear(told)
			n.logOverruns(work)
		case <-ctx.Done():
			return
		}
		for _, g := range n.groups.Locals() {
			n.readLettersOf(g.ID, told)
		}
	}
}

func (n *Node) readLettersOf(group uint64, told map[uint64]core.Unread) {
	var list []core.Unread
	n.groups.TryView(group, func(m *core.Machine) { list = m.Unread(lettersMax) })
	if len(list) == 0 || list[0] == told[group] || n.groups.IsStandby() || !n.groups.Leads(group) {
		return
	}
	told[group] = list[0]
	var commands []byte
	for _, x := range list {
		record, err := n.groups.Content(group, x.Loc, x.Size)
		if err != nil {
			log := n.log
			if x.Trace != "" {
				log = log.With("trace_id", tracing.ID(x.Trace))
			}
			log.Warn("a dead letter waits, for its message cannot be read", "group", group, "error", err)
			record = nil
		}
		if commands = entry.Append(commands, x.Read(record)); len(commands) >= lettersSize {
			break
		}
	}
	if err := n.groups.Propose(group, commands); err != nil {
		n.log.Debug("proposal refused", "group", group, "error", err)
	}
}
