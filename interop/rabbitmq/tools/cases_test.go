//go:build interop

package tools

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// notThere lists the tests that RabbitMQ 4.2.5 cannot pass, each with the reason.
var notThere = map[string]string{
	"TestDelayedExchangeDelaysOnEveryRoute":      "the plugin for delays is not a part of it",
	"TestDelayMayBeTextAndAppliesOnlyOnce":       "likewise",
	"TestMistypedKeysAreRefused":                 "the policies' keys of plugins that it runs without",
	"TestADirectReplyAddressIsNoQueue":           "its channel crashes on the passive declare",
	"TestDeathsAreShortenedToFitTheClientsFrame": "it sends frames that are too long, too",
	"TestAtLeastOnceDeadLetterWaitsForARoute":    "it tries again after minutes only",
}

// The tests of package cases run against RabbitMQ. This proves that they expect RabbitMQ's
// behaviour, apart from the differences listed there.
func TestTheCasesPassOnRabbitMQToo(t *testing.T) {
	admin, amqp := harness.StartRabbitMQ(t)
	cmd := exec.CommandContext(t.Context(), "go", "test", "-count=1", "-timeout=10m", "-v",
		"-skip", "^("+strings.Join(slices.Collect(maps.Keys(notThere)), "|")+")$", "./interop/rabbitmq/cases")
	cmd.Dir = "../../.."
	cmd.Env = append(os.Environ(), "INTEROP_AMQP_URL="+amqp, "INTEROP_ADMIN_URL="+admin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	passed := strings.Count("\n"+string(out), "\n--- PASS: Test")
	t.Logf("%d tests passed", passed)
	if passed < 100 {
		t.Errorf("only %d tests ran:\n%s", passed, out)
	}
}
