package programs

import (
	"os"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// Broker starts a node and returns its URL. If INTEROP_AMQP_URL is set, it returns that instead,
// for comparisons with another broker.
func Broker(t testing.TB) string {
	t.Helper()
	if url := os.Getenv("INTEROP_AMQP_URL"); url != "" {
		return url
	}
	return watched(t, harness.StartNode(t, harness.Options{}))
}
