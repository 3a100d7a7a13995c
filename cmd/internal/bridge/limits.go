package bridge

import (
	"encoding/json"
	"fmt"
	"log/slog"

	"github.com/understudy-mq/understudy/internal/limits"
)

// reportPrefetch reports a bridge that asks for a larger prefetch than it gets. A prefetch of 0
// leaves the choice to the broker.
func reportPrefetch(log *slog.Logger, b Bridge) {
	value := []byte(b.CurrentValue())
	if l := (link{}); b.Component != ComponentShovel && json.Unmarshal([]byte(b.Value), &l) == nil {
		value, _ = json.Marshal(l.Definition)
	}
	if x, err := read(value); err == nil && x.number(0, "src-prefetch-count", "prefetch-count") > prefetchMax {
		limits.BridgePrefetch.Report(log, fmt.Sprintf("%s '%s' in vhost '%s'", b.Component, b.Name, b.Vhost))
	}
}
