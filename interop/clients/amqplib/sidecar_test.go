//go:build interop

package amqplib

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestShippedTestsOfAmqplibPassThroughACutSidecar(t *testing.T) {
	passShipped(t, harness.BehindCutSidecar(t, harness.Start(t, harness.Options{}).Node(1)))
}
