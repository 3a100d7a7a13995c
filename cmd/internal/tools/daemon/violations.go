package daemon

import (
	"log/slog"

	"github.com/understudy-mq/understudy/internal/invariant"
)

// logViolations logs the broken assertions for the rest of the process's life.
func logViolations(log *slog.Logger) {
	for v := range invariant.Violations() {
		log.Error("an invariant is broken: this is a bug, please report it", "what", v.What, "count", v.Count, "stack", v.Stack)
	}
}
