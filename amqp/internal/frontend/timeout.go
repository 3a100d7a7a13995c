package frontend

import (
	"log/slog"

	"github.com/understudy-mq/understudy/session"
)

// LogTimeout logs a core.EffectTimedOut.
func LogTimeout(log *slog.Logger, e *session.Event) {
	log.Warn("a consumer has timed out, and its deliveries are requeued", "channel", e.Channel, "consumer", e.Name)
}
