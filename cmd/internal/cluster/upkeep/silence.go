package upkeep

import (
	"context"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/task"
)

const (
	// A node that runs sends something every second. It is marked down before silenceEnds.
	silenceBegins = 1500 * time.Millisecond
	silenceEnds   = 10 * time.Second
	silencePause  = time.Second
)

// SilenceTask tells the groups when another node stalls, or when this node's disk or commands wait. Their timers
// would otherwise act against that node's clients.
func SilenceTask(set *groups.Set) task.Task {
	return task.Task{Name: "unresponsive nodes", Interval: silencePause, Step: func(context.Context) error {
		wait := silenceBegins
		for _, node := range set.Members() {
			silence := set.Node().Silence(node)
			if node == set.Self() {
				silence = set.Node().DiskWait()
			}
			switch {
			case silence > silenceEnds:
			case silence < silenceBegins:
				wait = min(wait, silenceBegins-silence)
			default:
				reportSilence(set, node)
				wait = min(wait, silencePause)
			}
		}
		return task.After(max(min(wait, reportSlowCommands(set)), time.Millisecond)) // a shorter wait may not advance a slow clock
	}}
}

// reportSlowCommands covers a node that answers its peers, but is too slow for its clients. It returns the time
// until the next check.
func reportSlowCommands(set *groups.Set) time.Duration {
	wait := silenceBegins
	for _, group := range set.Data() {
		raft, err := set.Raft(group)
		if err != nil {
			continue
		}
		waited := raft.CommandWait()
		if waited < silenceBegins {
			wait = min(wait, silenceBegins-waited)
			continue
		}
		wait = min(wait, silencePause)
		if set.ReadOnly() == nil {
			proposeSilence(set, group)
		}
	}
	return wait
}

func proposeSilence(set *groups.Set, group uint64) {
	_ = set.Propose(group, entry.Append(nil, &entry.WatchStalls{Silence: true})) // the next step repeats it
}

func reportSilence(set *groups.Set, node uint64) {
	for _, group := range set.Data() {
		// The leader reports the others. Its own stall shows in its Ticks.
		if set.Leads(group) == (node == set.Self()) || set.ReadOnly() != nil {
			continue
		}
		if hasClients(set.Replica(group), node) {
			proposeSilence(set, group)
		}
	}
}

// hasClients reports whether a node has sessions in a group that watches for stalls. r may be nil.
func hasClients(r *groups.Replica, node uint64) (found bool) {
	if r == nil {
		return false
	}
	var vhosts []core.VhostInfo
	r.View(func(m *core.View) {
		if _, nonce, _ := m.Incarnation(node); nonce != 0 && m.WatchesStalls() {
			vhosts = m.Vhosts()
		}
	})
	there := func(s core.SessionInfo) bool { return s.Attached && s.Node == node }
	for i := 0; i < len(vhosts) && !found; i++ {
		_ = r.ViewPortions(func(m *core.View, at *core.Place) { // the next step tries again
			found = slices.ContainsFunc(m.Sessions(vhosts[i].Name, at, groups.Portion), there) || found
		})
	}
	return found
}
