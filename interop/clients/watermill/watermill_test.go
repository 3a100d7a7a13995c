//go:build interop

package watermill

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// passesMin guards against a run that skips the suite. It counts tests and subtests.
const passesMin = 150

func TestShippedTestsOfWatermillPass(t *testing.T) {
	cmd := exec.Command("go", "test", "-vet=off", "-short", "-count=1", "-v", "-timeout=10m", "./pkg/amqp")
	cmd.Dir = programs.GoModule(t, "github.com/ThreeDotsLabs/watermill-amqp/v3@v3.0.1")
	cmd.Env = append(os.Environ(), "WATERMILL_TEST_AMQP_URI="+programs.Broker(t))
	out, err := cmd.CombinedOutput()
	var verdicts strings.Builder
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(strings.TrimSpace(line), "--- ") {
			verdicts.WriteString(line)
		}
	}
	passed := strings.Count(verdicts.String(), "--- PASS")
	if err != nil || passed < passesMin {
		t.Fatalf("%d tests pass, want at least %d: %v\n%s\nthe output ends with:\n%s",
			passed, passesMin, err, &verdicts, out[max(0, len(out)-8000):])
	}
	t.Logf("%d tests pass, %d skip themselves", passed, strings.Count(verdicts.String(), "--- SKIP"))
}
