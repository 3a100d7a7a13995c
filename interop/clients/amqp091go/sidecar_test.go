//go:build interop

package amqp091go

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestShippedIntegrationTestsPassThroughACutSidecar(t *testing.T) {
	node := harness.BehindCutSidecar(t, harness.StartNode(t, harness.Options{}))
	dir := copyModule(t, node)
	// Several cuts in a row can delay a delivery for longer than the library's test waits.
	const timeout = "):\n\t\t\t\tt.Fatalf(\"Timeout on recv\")"
	replace(t, dir, "integration_test.go", "200 * time.Millisecond"+timeout, "time.Minute"+timeout)
	passShipped(t, dir, node, testNames(t, dir, 90, shippedFiles...))
}
