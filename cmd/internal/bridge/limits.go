package bridge

import (
	"encoding/json"
	"log/slog"

	"github.com/understudy-mq/understudy/internal/limits"
)

// reasonQueued is the status text of a bridge that waits for a free slot on its node.
var reasonQueued = limits.Bridges.Reason()

// Queued reports whether the bridge has not started because its node runs bridgesMax others.
func (s Status) Queued() bool { return s.State == Waiting && s.Reason == reasonQueued }

// reportPrefetch reports a bridge that asks for a larger prefetch than it gets. A prefetch of 0
// leaves the choice to the broker.
func reportPrefetch(log *slog.Logger, b Bridge) {
	value := []byte(b.CurrentValue())
	if l := (link{}); b.Component != ComponentShovel && json.Unmarshal([]byte(b.Value), &l) == nil {
		value, _ = json.Marshal(l.Definition)
	}
	if x, err := read(value); err == nil && x.number(0, "src-prefetch-count", "prefetch-count") > prefetchMax {
		limits.BridgePrefetch.ReportIn(log, b.Vhost, b.title())
	}
}
