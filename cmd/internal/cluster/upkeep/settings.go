package upkeep

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
)

// ConsumerTimeoutTask writes this node's consumer timeout into the log of each group that it leads.
// seconds returns the current setting.
func ConsumerTimeoutTask(set *groups.Set, seconds func() float64, log *slog.Logger) task.Task {
	return setting[*entry.ConsumerTimeout]{
		name:   "consumer timeout",
		gate:   feature.ConsumerTimeoutSetting,
		tooOld: "consumer-timeout-seconds needs feature level %d: the timeout is 30 minutes until the cluster's upgrade is finished",
		command: func() *entry.ConsumerTimeout {
			return &entry.ConsumerTimeout{Millis: int64(math.Ceil(seconds() * 1000))}
		},
		applied: func(m *core.Machine, cmd *entry.ConsumerTimeout) bool { return m.HasConsumerTimeout(*cmd) },
	}.task(set, log)
}

// QuotasTask writes this node's limits for each user into the log of each group that it leads. quotas
// returns the current settings, none of which is 0.
func QuotasTask(set *groups.Set, quotas func() entry.Quotas, log *slog.Logger) task.Task {
	return setting[*entry.Quotas]{
		name: "quotas of users",
		gate: feature.UserQuotas,
		tooOld: "the limits on each user's wills, retained messages and parked sessions need feature level %d: " +
			"they do not apply until the cluster's upgrade is finished",
		command: func() *entry.Quotas { return new(quotas()) },
		applied: func(m *core.Machine, cmd *entry.Quotas) bool { return m.Quotas() == *cmd },
	}.task(set, log)
}

// QuorumRulesTask writes this node's rules for quorum queues into the log of each group that it leads.
// rules returns the current settings.
func QuorumRulesTask(set *groups.Set, rules func() entry.QuorumRules, log *slog.Logger) task.Task {
	return setting[*entry.QuorumRules]{
		name: "rules of quorum queues",
		gate: feature.OlderQuorumRules,
		tooOld: "quorum-delivery-limit, quorum-nack-counts, quorum-requeue-to-back and quorum-timeout-releases need feature level %d: " +
			"they do not apply until the cluster's upgrade is finished",
		command: func() *entry.QuorumRules { return new(rules()) },
		applied: func(m *core.Machine, cmd *entry.QuorumRules) bool { return m.QuorumRules() == *cmd },
		urgent:  func() bool { return rules() != entry.QuorumRules{} }, // the default limit drops messages
	}.task(set, log)
}

// setting is a node's setting that the state machines need. Only a group's leader proposes it, so all
// replicas use one value, even if their nodes' settings differ.
type setting[C entry.Command] struct {
	name    string
	gate    feature.Gate
	tooOld  string // the warning for a group below the gate's level, with a verb for that level
	command func() C
	applied func(*core.Machine, C) bool
	urgent  func() bool // reports whether a new group needs the setting at once; may be nil
}

// newGroupPause is the interval at which an urgent setting looks for the feature level of a new group.
const newGroupPause = 10 * time.Millisecond

func (s setting[C]) task(set *groups.Set, log *slog.Logger) task.Task {
	warn := sync.OnceFunc(func() { log.Warn(fmt.Sprintf(s.tooOld, s.gate)) })
	step := func(context.Context) error {
		cmd := s.command()
		again := false
		for _, id := range set.Data() {
			current := true
			if set.Leads(id) {
				set.View(id, func(m *core.Machine) { current = s.applied(m, cmd) })
			}
			if current || set.ReadOnly() != nil {
				continue
			}
			if level := set.Level(id); s.gate.In(level) {
				again = true
				if err := set.Propose(id, entry.Append(nil, cmd)); err != nil {
					log.Debug("proposal refused", "group", id, "error", err)
				}
			} else if level > 0 { // a new group has no level yet
				warn()
			}
		}
		if s.urgent != nil && s.urgent() && slices.ContainsFunc(set.Data(), func(id uint64) bool { return set.Level(id) == 0 }) {
			return task.After(newGroupPause)
		}
		return task.AgainIf(again)
	}
	return task.Task{Name: s.name, Interval: time.Second, On: set.Changes(), Step: step}
}
