package toolchain

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// FingerprintLine matches the line with which internal/replay ends each run. Its group is the name
// of the top-level test.
var FingerprintLine = regexp.MustCompile(`(?m)^replay: ([^/ ]+)\S* took \d+ turns, fingerprint .*$`)

// Go returns the name of the go command.
func Go() string { return cmp.Or(os.Getenv("GO"), "go") }

// Output returns the standard output of a short command.
func Output(name string, args ...string) (string, error) {
	out, err := exec.Command(name, args...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %w: %s", name, args[0], err, exit.Stderr)
	}
	return string(out), err
}

// Overlay writes the overlay for exact replay, and returns the path to pass to go test -overlay.
func Overlay() (string, error) {
	path, err := Output(Go(), "run", "./cmd/internal/testing/overlay")
	return strings.TrimSpace(path), err
}

// verdict is the script that gotestsum runs after the tests.
const verdict = `[ $TESTS_SKIPPED = 0 ] || { echo a test was skipped; exit 1; }; [ $TESTS_TOTAL != 0 ] || { echo no test ran; exit 1; }`

// Test returns the command that runs `go test` with args, and prints the results in a format of
// gotestsum. The command also fails if a test is skipped, or none runs.
func Test(format string, args ...string) []string {
	return append([]string{
		Go(), "tool", "gotestsum", "--format=" + format, "--format-hide-empty-pkg", "--format-icons=text",
		"--post-run-command=sh -c '" + verdict + "'", "--raw-command", "--", Go(), "test", "-json",
	}, args...)
}
