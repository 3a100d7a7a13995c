package health

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/understudy-mq/understudy/interop/harness"
)

// onTerminal runs the binary on a pseudo-terminal into which a line is typed. It returns the
// standard error, which has the prompt.
func onTerminal(t *testing.T, line string, args ...string) (string, error) {
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer keyboard.Close()
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer terminal.Close()
	_, err = keyboard.WriteString(line + "\n")
	must(t, err)
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Stdin = terminal
	cmd.Stdout = terminal
	cmd.Stderr = &stderr
	err = cmd.Run()
	return stderr.String(), err
}

func TestPromoteOnATerminalAsksForTheNameOfALivePrimary(t *testing.T) {
	t.Parallel()
	r := startRig(t, shape{primary: 1, standby: 1})
	standby := r.standby.Node(1)
	must(t, r.primary.Node(1).Put(t.Context(), "/api/cluster-name", `{"name":"prod-eu"}`))
	awaitRoute(t, standby, "/api/link/plan", `"source":"prod-eu","planned":true`)
	args := []string{"link", "promote", "--admin-url", "http://" + standby.Admin}
	for _, c := range []struct{ typed, role string }{{"", "standby"}, {"yes", "standby"}, {"prod-eu", "promoted"}} {
		prompt, err := onTerminal(t, c.typed, args...)
		if !strings.Contains(prompt, `"prod-eu" is running`) || (err == nil) != (c.role == "promoted") {
			t.Fatalf("typing %q: %v\n%s", c.typed, err, prompt)
		}
		must(t, route(t.Context(), standby, "/api/link", true, `"role":"`+c.role+`","cluster"`))
	}
	if prompt, err := onTerminal(t, "", args...); err != nil || prompt != "" {
		t.Errorf("once promoted: %v\n%s", err, prompt)
	}
}
