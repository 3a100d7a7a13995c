//go:build interop

package amqp091go

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
)

func TestShippedIntegrationTestsPassThroughACutSidecar(t *testing.T) {
	node := harness.BehindCutSidecar(t, harness.StartNode(t, harness.Options{}))
	dir := copyModule(t, node)
	passShipped(t, dir, node, testNames(t, dir, 90, shippedFiles...))
}
