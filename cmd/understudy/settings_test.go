package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// saved writes a new file, and returns its path.
func saved(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	succeeds(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// prints runs a subcommand for the node, and expects an exit code and a text in the output.
func (s *server) prints(code int, want string, args ...string) string {
	s.t.Helper()
	out, errs, got := run(s.t, append(args, "--admin-url", s.admin)...)
	if got != code || !strings.Contains(out+errs, want) {
		s.t.Fatalf("%v: exit %d, want %d and %q:\n%s%s", args, got, code, want, out, errs)
	}
	return out
}

// awaitLog waits until the node has logged a text.
func (s *server) awaitLog(text string) {
	s.t.Helper()
	nodetest.Eventually(s.t, "the log has "+text, func() bool { return strings.Contains(ctlOn(s.t, s, 0, "log_tail", "-N", "9999"), text) })
}

func TestASignalAndACommandReloadTheSettings(t *testing.T) {
	t.Parallel()
	file := saved(t, "")
	s := serveNode(t, "--config", file)
	write := func(text string) { succeeds(t, os.WriteFile(file, []byte("data: "+s.data+"\n"+text), 0o600)) }
	write("log-level: debug\nweight: heavy")
	s.signal(syscall.SIGHUP)
	s.awaitLog("nothing has changed")
	s.prints(1, "line 3", "settings", "reload")
	s.prints(0, "info", "log-level", "show")

	write("log-level: debug\nweight: 2")
	s.signal(syscall.SIGHUP)
	s.awaitLog(`needs a restart" setting=weight`)
	s.prints(0, "debug", "log-level", "show")

	write("channel-max: 7\nweight: 2")
	s.prints(0, "needs a restart: weight: 1 -> 2", "settings", "reload", "--config", file, "--user", "no:login")
	ctlOn(t, s, 0, "stop_app")
	ctlOn(t, s, 0, "start_app")
	conn, err := nodetest.DialConfig(s.amqp, amqp.Config{})
	succeeds(t, err)
	defer conn.Close()
	if conn.Config.ChannelMax != 7 {
		t.Errorf("start_app has undone the reload: %d channels", conn.Config.ChannelMax)
	}

	s.prints(2, "not a component", "log-level", "set", "debug", "--component", "rafts")
	s.prints(2, "not a node id", "log-level", "set", "debug", "--node", "")
	s.prints(0, "amqp", "log-level", "set", "debug", "--component", "amqp", "--for", "1h")
	succeeds(t, conn.Close())
	s.awaitLog("DEBUG [amqp]")
	s.prints(0, "info,amqp=debug", "settings", "show", "log-level")
	if out := s.prints(0, "info", "log-level", "delete"); strings.Contains(out, "amqp") {
		t.Error(out)
	}
}
