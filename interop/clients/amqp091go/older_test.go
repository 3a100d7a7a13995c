//go:build interop

package amqp091go

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestShippedIntegrationTestsOfTwoYearsAgoPass(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	dir := programs.GoModule(t, module+"@v1.10.0")
	replace(t, dir, "integration_test.go", "j < 10000;", "j < 500;") // the newest release runs it in full
	passShipped(t, dir, node, testNames(t, dir, 60, "connection_test.go", "integration_test.go"))
}
