package upkeep

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/task"
)

// ConsumerTimeoutTask writes this node's consumer timeout into the log of each group that it leads.
// All replicas of a group therefore use one value, even if their nodes' settings differ. seconds
// returns the current setting.
func ConsumerTimeoutTask(set *groups.Set, seconds func() float64, log *slog.Logger) task.Task {
	warn := sync.OnceFunc(func() {
		log.Warn(fmt.Sprintf("consumer-timeout-seconds needs feature level %d: "+
			"the timeout is 30 minutes until the cluster's upgrade is finished", feature.ConsumerTimeoutSetting))
	})
	step := func(context.Context) error {
		cmd := entry.ConsumerTimeout{Millis: int64(math.Ceil(seconds() * 1000))}
		again := false
		for _, id := range set.Data() {
			current := true
			if set.Leads(id) {
				set.View(id, func(m *core.Machine) { current = m.HasConsumerTimeout(cmd) })
			}
			if current || set.ReadOnly() != nil {
				continue
			}
			if level := set.Level(id); feature.ConsumerTimeoutSetting.In(level) {
				again = true
				if err := set.Propose(id, entry.Append(nil, &cmd)); err != nil {
					log.Debug("proposal refused", "group", id, "error", err)
				}
			} else if level > 0 { // a new group has no level yet
				warn()
			}
		}
		return task.AgainIf(again)
	}
	return task.Task{Name: "consumer timeout", Interval: time.Second, On: set.Changes(), Step: step}
}
