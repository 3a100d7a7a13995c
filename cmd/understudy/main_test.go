package main

import (
	"bufio"
	"bytes"
	"errors"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	v091 "github.com/understudy-mq/understudy/amqp/v091"
	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/tools/amqpclient"
	"github.com/understudy-mq/understudy/cmd/internal/tools/contexts"
	"github.com/understudy-mq/understudy/internal/loopback"
)

// Environment variables of a child process. asProgram makes the test binary run main, and openFiles
// sets its limit of file descriptors.
const (
	asProgram = "TEST_AS_UNDERSTUDY"
	openFiles = "TEST_OPEN_FILES"
)

// timeout bounds every wait of these tests.
const timeout = 2 * time.Minute

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		if limit, err := strconv.ParseUint(os.Getenv(openFiles), 10, 64); err == nil {
			if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: limit, Max: limit}); err != nil {
				panic(err)
			}
		}
		main()
		return
	}
	// No test may read or change the developer's saved contexts.
	if err := os.Setenv(contexts.FileVariable, ""); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// program returns a command that runs the test binary as understudy.
func program(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	cmd.SysProcAttr = process.ChildAttributes()
	return cmd
}

// run runs the program, and returns its standard output, standard error and exit code.
func run(t *testing.T, args ...string) (out, errors string, code int) {
	t.Helper()
	cmd := program(t, args...)
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()
}

func TestFailuresAreOneLineAndANonZeroExit(t *testing.T) {
	nobody := "127.0.0.1:1" // nothing listens on port 1
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"frobnicate"}, 2, "unknown command"},
		{[]string{"quues"}, 2, "did you mean queues?"},
		{[]string{"queues", "lsit"}, 2, "did you mean list?"},
		{[]string{"serve", "--standby", "yes"}, 2, "as in --FLAG=yes"},
		{[]string{"serve", "--no-such-flag"}, 2, "unknown flag"},
		{[]string{"queues", "list", "--no-such-flag"}, 2, "(see understudy help queues list)"},
		{[]string{"permissions", "topic", "frobnicate"}, 2, "(see understudy help permissions topic)"},
		{[]string{"--no-such-flag"}, 2, "(see understudy help)"},
		{[]string{"serve", "extra"}, 2, "usage: understudy serve"},
		{[]string{"serve", "--config", "/no/such/file"}, 2, "/no/such/file"},
		{
			[]string{
				"serve", "--data", t.TempDir(), "--amqp", "127.0.0.1:0", "--admin",
				"127.0.0.1:0", "--log-level", "error", "--default-user", "admin",
			},
			2,
			"--default-user: admin needs a password",
		},
		{[]string{"status", "--admin-url", "http://" + nobody}, 1, "is the node running?"},
		{[]string{"health", "ready", "--admin-url", "http://" + nobody}, 1, "is the node running?"},
		{[]string{"status", "--user", "guest"}, 2, "USER:PASSWORD"},
		{[]string{"status", "--admin-url", nobody}, 2, "is not http://HOST:PORT"},
		{[]string{"users", "delete", ""}, 2, "a name is empty"},
		{[]string{"vhosts", "add", ""}, 2, "a name is empty"},
		{[]string{"queues", "purge", ""}, 2, "a name is empty"},
		{[]string{"queues", "add", "q", "--arguments", "x-max-length=3"}, 2, `such as '{"x-max-length":1000}'`},
		{[]string{"get", "q", "--amqp-url", nobody}, 2, "--amqp-url"},
		{[]string{"get", "q", "--count", "0"}, 2, "--count"},
		{[]string{"consume", "q", "--count", "-1"}, 2, "--count"},
		{[]string{"consume", "q", "--prefetch", "70000"}, 2, "--prefetch"},
		{[]string{"fingerprint", "--at", "1=2"}, 2, "--data"},
		{[]string{"standby", "lost-tail"}, 2, "--data"},
		{[]string{"standby", "switchover", "--drain-timeout", "-1"}, 2, "--drain-timeout: the drain time is -1 seconds"},
		{[]string{"standby", "switchover", "--drain-timeout", "NaN"}, 2, "--drain-timeout"},
		{[]string{"standby", "switchover", "--drain-timeout", "1e9"}, 2, "from 0 to 100"},
		{[]string{"nodes", "add", "2"}, 2, "ID=HOST:PORT"},
		{[]string{"nodes", "promote", "x"}, 2, "not a node id"},
		{[]string{"nodes", "transfer-leader", "x", "1"}, 2, "not the number of a group"},
		{[]string{"nodes", "frobnicate"}, 2, "unknown subcommand"},
		{[]string{"policies", "set", "p", "x", "max-length=1"}, 2, "JSON object"},
		{[]string{"publish", "q", "x", "--amqp-url", "amqp://" + nobody + "/"}, 1, "connect"},
		{[]string{"recover", "--data", "/no/such/folder"}, 2, "--force-new-cluster"},
		{[]string{"dump-log", "--data", t.TempDir()}, 1, "not the data directory of a node"},
		{[]string{"backup", "run", "--to", ".", "--link-token-file", "token"}, 2, "--source: it must name"},
		{[]string{"backup", "run", "--to", ".", "--follow"}, 2, "use understudy backup set"},
		{[]string{"backup", "set"}, 2, "--to must name"},
		{[]string{"backup", "set", "--to", "/backups", "--every", "often"}, 2, "--every: expected a duration"},
		{[]string{"backup", "set", "--to", "s3://b", "--s3-credentials-file", os.DevNull}, 2, "ACCESS_KEY:SECRET_KEY"},
		{[]string{"backup", "run", "--source", "127.0.0.1:1"}, 2, "--to must name"},
		{[]string{"backup", "run", "--source", "127.0.0.1:1", "--to", "/no/such/folder"}, 2, "/no/such/folder does not exist: mount"},
		{[]string{"backup", "verify", "--from", t.TempDir()}, 1, "has no such backup"},
		{[]string{"backup", "erase", "--from", t.TempDir(), "x"}, 1, "there is no backup x"},
		{[]string{"positions", "set", "s", "p"}, 2, "either --offset or --time"},
		{[]string{"queues", "truncate", "s"}, 2, "either --before-offset or --before-time"},
		{[]string{"restore", "--from", t.TempDir(), "--data", t.TempDir()}, 1, "there is no backup"},
		{[]string{"restore", "--from", t.TempDir(), "--at", "noon"}, 2, "is not a time such as"},
	} {
		_, text, code := run(t, c.args...)
		if code != c.code || !strings.Contains(text, c.says) || strings.Count(text, "\n") != 1 {
			t.Errorf("%v: exit %d, want %d and one line with %q:\n%s", c.args, code, c.code, c.says, text)
		}
	}
}

func TestCommandsForAStoppedNodeCreateNothingAtAMisspelledPath(t *testing.T) {
	misspelled := filepath.Join(t.TempDir(), "misspelled")
	for _, args := range [][]string{
		{"dump-log"},
		{"recover", "--force-new-cluster"},
		{"fingerprint", "--at", "1=2"},
		{"standby", "lost-tail"},
		{"standby", "rejoin", "--source", "127.0.0.1:1", "--link-token-file", "/no/such/file"},
	} {
		_, text, code := run(t, append(args, "--data", misspelled)...)
		if code != exitFailure || !strings.Contains(text, misspelled+" is not the data directory of a node") {
			t.Errorf("%v: exit %d:\n%s", args, code, text)
		}
		if _, err := os.Stat(misspelled); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("%v made the folder: %v", args, err)
		}
	}
}

func TestWrongSettingsAreListedAllAtOnceWithExit2(t *testing.T) {
	_, text, code := run(t, "serve", "--groups", "0", "--node-id", "0", "--log-level", "loud", "--data", filepath.Join(t.TempDir(), "d"))
	if code != exitUsage {
		t.Errorf("exit %d, want 2", code)
	}
	for _, key := range []string{"--groups", "--node-id", "--log-level"} {
		if !strings.Contains(text, key) {
			t.Errorf("no word of %s in:\n%s", key, text)
		}
	}
}

func TestPrintConfigPrintsTheEffectiveSettings(t *testing.T) {
	out, _, code := run(t, "serve", "--print-config", "--groups", "9")
	if code != 0 || !strings.Contains(out, "groups: 9\n") || !strings.Contains(out, "amqp: :5672\n") {
		t.Errorf("exit %d:\n%s", code, out)
	}
}

func TestAnInterruptedDemoCleansUp(t *testing.T) {
	dir := t.TempDir()
	cmd := program(t, "demo")
	cmd.Env = append(cmd.Env, "TMPDIR="+dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stuck := time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() })
	defer stuck.Stop()
	lines := bufio.NewScanner(out)
	if !lines.Scan() { // the clusters are up
		t.Error("it said nothing")
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	for lines.Scan() {
	}
	if err := lines.Err(); err != nil {
		t.Error(err)
	}
	_ = cmd.Wait()
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); cmd.ProcessState.ExitCode() != exitFailure || len(left) > 0 {
		t.Errorf("%v, it left %v", cmd.ProcessState, left)
	}
}

func TestTheVersionIsTheModules(t *testing.T) {
	for built, want := range map[string]string{
		"v0.2.0": "0.2.0",
		"v0.2.1-0.20270301120000-0123456789ab+dirty": "0.2.1-0.20270301120000-0123456789ab+dirty",
		"(devel)": unreleased,
		"":        unreleased,
	} {
		if got := versionOf(&debug.BuildInfo{Main: debug.Module{Version: built}}); got != want {
			t.Errorf("built as %q: %q, want %q", built, got, want)
		}
	}
}

func TestVersionHelpAndCompletion(t *testing.T) {
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"--version"}, version()},
		{[]string{"help", "serve"}, "--node-id"},
		{[]string{"completion", "bash"}, "understudy"},
		{[]string{"help", "recover"}, "lose"},
	} {
		if out, _, code := run(t, c.args...); code != 0 || !strings.Contains(out, c.says) {
			t.Errorf("%v: exit %d, no %q in\n%.300s", c.args, code, c.says, out)
		}
	}
}

// server is a running node.
type server struct {
	t           *testing.T
	cmd         *exec.Cmd
	lines       *bufio.Scanner
	admin, amqp string // URLs
	data        string
	log         *bytes.Buffer // standard error; to be read after exit
}

// serveNode starts a node and waits for its ready line.
func serveNode(t *testing.T, args ...string) *server {
	t.Helper()
	ports := loopback.Addresses(t, 3)
	s := &server{
		t:     t,
		admin: "http://" + ports[0],
		amqp:  "amqp://guest:guest@" + ports[1] + "/",
		data:  filepath.Join(t.TempDir(), "d"),
	}
	args = append([]string{
		"serve", "--data", s.data, "--admin", ports[0], "--amqp", ports[1], "--peer", ports[2], "--groups", "1", "--disk-free-min", "0",
	}, args...)
	s.cmd = program(t, args...)
	s.start()
	return s
}

// start starts the process, and waits for its ready line.
func (s *server) start() {
	t := s.t
	t.Helper()
	s.log = &bytes.Buffer{}
	s.cmd.Stderr = s.log
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := s.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
	})
	s.lines = bufio.NewScanner(out)
	if !s.lines.Scan() || !strings.HasPrefix(s.lines.Text(), "ready") {
		t.Fatalf("it printed %q, want a line that begins with ready", s.lines.Text())
	}
}

func (s *server) signal(sig os.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil {
		s.t.Fatal(err)
	}
}

// exit waits for the node's process to end, and returns its exit code.
func (s *server) exit() int {
	s.t.Helper()
	killed := time.AfterFunc(timeout, func() { _ = s.cmd.Process.Kill() })
	defer killed.Stop()
	if s.lines.Scan() {
		s.t.Errorf("more than one line on standard output: %q", s.lines.Text())
	}
	_ = s.cmd.Wait()
	return s.cmd.ProcessState.ExitCode()
}

func TestANodesFilesAreReadableOnlyByTheirOwner(t *testing.T) {
	s, files := serveNode(t), 0
	err := filepath.WalkDir(s.data, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // the store's files come and go
			return nil
		}
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s may be used by others: %v", path, info.Mode())
		}
		files++
		return nil
	})
	if err != nil || files < 10 {
		t.Errorf("%d files, %v", files, err)
	}
}

func TestCommandsWorkOnARunningNode(t *testing.T) {
	s := serveNode(t)
	declare(t, s.amqp, "q")
	admin := []string{"--admin-url", s.admin}
	for _, c := range []struct {
		args []string
		says string // text expected on standard output
	}{
		{[]string{"publish", "q", "hello", "--amqp-url", s.amqp}, ""},
		{append([]string{"queues", "list"}, admin...), "/      q     1      0"},
		{append([]string{"queues", "list", "--json", "--vhost", "/"}, admin...), `"messages_ready":1`},
		{append([]string{"queues", "list", "--sort", "messages", "--only", "unconsumed", "--vhost", "/"}, admin...),
			"/      q     1      0"},
		{append([]string{"queues", "list", "--sort", "name", "--first", "1", "--json"}, admin...),
			`{"filtered_count":1,"item_count":1,"items":[{"name":"q"`},
		{append([]string{"queues", "list", "--only", "dead-letters", "--first", "9"}, admin...), "VHOST  NAME"},
		{append([]string{"queues", "messages", "q"}, admin...), "0      1       false                  q    5      hello"},
		{append([]string{"queues", "messages", "q", "--truncate", "2", "--json"}, admin...), `"payload":"he"`},
		{append([]string{"queues", "unacked", "q"}, admin...), "SINCE  QUEUE"},
		{append([]string{"queues", "unacked", "q", "--json"}, admin...), "[]"},
		{append([]string{"problems"}, admin...), "all is well\n"},
		{append([]string{"problems", "--json"}, admin...), "[]"},
		{append([]string{"history"}, admin...), "PUBLISH/S"},
		{append([]string{"history", "--ago", "2h", "--json"}, admin...), `{"step_seconds":60,"fields":["messages_ready",`},
		{[]string{"get", "q", "--requeue", "--amqp-url", s.amqp}, "hello\n"},
		{[]string{"get", "q", "--requeue", "--json", "--amqp-url", s.amqp}, `"redelivered":true`},
		{[]string{"consume", "q", "--count", "1", "--amqp-url", s.amqp}, "hello\n"},
		{[]string{"get", "q", "--amqp-url", s.amqp}, ""},
		{append([]string{"status"}, admin...), "voter"},
		{append([]string{"status", "--json"}, admin...), `"groups":[{"group":0`},
		{append([]string{"nodes", "list"}, admin...), "NODE  ADDRESS"},
		{append([]string{"health", "live"}, admin...), "ok\n"},
		{append([]string{"health", "ready", "--json"}, admin...), `{"status":"ok"}`},
		{append([]string{"health", "may-stop", "--user", "nobody:x"}, admin...), "ok\n"},
		{append([]string{"upgrade", "finish"}, admin...), ""},
		{append([]string{"upgrade", "status"}, admin...), "no upgrade is in progress"},
		{append([]string{"upgrade", "status", "--json"}, admin...), `"held_by":[],"readers":[{"name":"node 1","version":"`},
		{append([]string{"fingerprint"}, admin...), `[{"group":0,"applied":`},
		{append([]string{"exchanges", "list"}, admin...), "amq.topic"},
		{append([]string{"bindings", "list"}, admin...), "queue  q"},
		{append([]string{"consumers", "list"}, admin...), "PREFETCH"},
		{append([]string{"connections", "list"}, admin...), "CHANNELS"},
		{append([]string{"policies", "set", "p", "^q", `{"max-length":3}`, "--priority", "2", "--apply-to", "queues"}, admin...), ""},
		{append([]string{"policies", "set", "o", "", `{"message-ttl":9}`, "--operator"}, admin...), ""},
		{append([]string{"policies", "list"}, admin...), `/      p     ^q       queues    2         {"max-length":3}`},
		{append([]string{"policies", "list", "--operator", "--json", "--vhost", "/"}, admin...), `"name":"o"`},
		{append([]string{"policies", "delete", "p"}, admin...), ""},
		{[]string{"publish", "q", "again", "--amqp-url", s.amqp}, ""},
		{append([]string{"queues", "add", "shelf", "--arguments", `{"x-max-length":1000}`}, admin...), ""},
		{append([]string{"queues", "add", "shelf", "--arguments", `{"x-max-length":1000}`}, admin...), ""},
		{append([]string{"queues", "delete", "shelf"}, admin...), ""},
		{append([]string{"queues", "purge", "q"}, admin...), ""},
		{append([]string{"queues", "delete", "q", "--if-empty", "--if-unused"}, admin...), ""},
	} {
		out, text, code := run(t, c.args...)
		if code != 0 || !strings.Contains(out, c.says) || (c.says == "" && out != "") {
			t.Errorf("%v: exit %d, want 0 and %q:\n%s%s", c.args, code, c.says, out, text)
		}
	}
	for _, c := range []struct {
		args []string
		says string
	}{
		{[]string{"publish", "nowhere", "x", "--amqp-url", s.amqp}, "NO_ROUTE"},
		{[]string{"get", "nowhere", "--amqp-url", s.amqp}, "NOT_FOUND"},
		{append([]string{"nodes", "delete", "7"}, admin...), "not a member"},
		{append([]string{"connections", "close", "nobody"}, admin...), "404 not found: /api/connections/nobody does not exist"},
		{append([]string{"policies", "set", "p", "(", `{"max-length":3}`}, admin...), "pattern of policy"},
		{append([]string{"policies", "delete", "p"}, admin...), "404"},
		{append([]string{"queues", "delete", "q"}, admin...), "no queue 'q'"},
		{append([]string{"queues", "add", "q", "--arguments", `{"x-max-length":-1}`}, admin...), "x-max-length"},
		{append([]string{"queues", "purge", "q"}, admin...), "no queue 'q'"},
		{append([]string{"queues", "messages", "q"}, admin...), "no queue 'q'"},
		{append([]string{"queues", "list", "--only", "slow"}, admin...), `unknown filter only="slow": use one of unconsumed`},
		{append([]string{"sessions", "deliveries", "s"}, admin...), "404 not found: /api/sessions/%2F/s/deliveries does not exist"},
		{append([]string{"status", "--user", "guest:wrong"}, admin...), `Login failed (as user "guest"; use --user USER:PASSWORD`},
		{[]string{"dump-log", "--data", s.data}, "in use by another process"},
		{[]string{"recover", "--data", s.data, "--force-new-cluster"}, "in use by another process"},
	} {
		if _, text, code := run(t, c.args...); code != exitFailure || !strings.Contains(text, c.says) || strings.Count(text, "\n") != 1 {
			t.Errorf("%v: exit %d, want 1 and one line with %q:\n%s", c.args, code, c.says, text)
		}
	}
	wantVariables(t, s)
	s.signal(syscall.SIGTERM)
	if code := s.exit(); code != 0 {
		t.Errorf("exit %d after SIGTERM, want 0", code)
	}
	out, text, code := run(t, "dump-log", "--data", s.data)
	if code != 0 || !strings.Contains(out, "Publish") || !strings.Contains(out, "ClusterInit") {
		t.Errorf("dump-log: exit %d:\n%s%s", code, out, text)
	}
	if _, text, code = run(t, "dump-log", "--group", "9", "--data", s.data); code != exitUsage || !strings.Contains(text, "groups 0 to 1") {
		t.Errorf("dump-log of a group that is none: exit %d:\n%s", code, text)
	}
	out, text, code = run(t, "dump-log", "--json", "--group", "0", "--data", s.data)
	if code != 0 || strings.Contains(out, `"group":1`) || !strings.Contains(out, `"kind":"ClusterInit","command":{"ID":"`) {
		t.Errorf("dump-log --json: exit %d:\n%s%s", code, out, text)
	}
}

// wantVariables checks that the environment stands in for flags that are not given.
func wantVariables(t *testing.T, s *server) {
	t.Helper()
	t.Setenv("UNDERSTUDY_ADMIN_URL", s.admin)
	t.Setenv("UNDERSTUDY_USER", "nobody:x")
	t.Setenv("UNDERSTUDY_AMQP_URL", strings.Replace(s.amqp, "guest:guest", "nobody:x", 1))
	for _, c := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"status"}, exitFailure, `as user "nobody"`},
		{[]string{"status", "--user", "guest:guest"}, 0, ""},
		{[]string{"get", "q"}, exitFailure, "check the host, user, password and vhost in --amqp-url"},
	} {
		if _, text, code := run(t, c.args...); code != c.code || !strings.Contains(text, c.says) {
			t.Errorf("%v by variables: exit %d, want %d and %q:\n%s", c.args, code, c.code, c.says, text)
		}
	}
}

// declare declares a queue over AMQP.
func declare(t *testing.T, url, queue string) {
	t.Helper()
	err := amqpclient.WithChannel(url, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// An unresponsive client delays a graceful shutdown by half of --drain-seconds, which here exceeds
// the test's timeout. A second signal must end the process without that wait.
func TestASecondSignalEndsTheProcessAtOnce(t *testing.T) {
	s := serveNode(t, "--drain-seconds", "600")
	address := strings.TrimSuffix(strings.SplitN(s.amqp, "@", 2)[1], "/")
	silent, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	openSilently(t, silent)
	s.signal(syscall.SIGTERM)
	awaitRefusal(t, address)
	go func() { // a signal that follows the first one too soon counts as a duplicate
		for s.cmd.Process.Signal(syscall.SIGTERM) == nil {
			time.Sleep(50 * time.Millisecond)
		}
	}()
	if code := s.exit(); code != exitFailure {
		t.Errorf("exit %d, want %d", code, exitFailure)
	}
}

// openSilently completes the AMQP handshake on a connection that will never respond to
// connection.close. Without the handshake, a stopping node would drop it at once.
func openSilently(t *testing.T, c net.Conn) {
	t.Helper()
	hello := []byte(v091.Header)
	for _, m := range []wire.Method{
		&wire.ConnectionStartOk{
			Mechanism: "PLAIN",
			Response:  []byte("\x00guest\x00guest"),
		}, &wire.ConnectionTuneOk{}, &wire.ConnectionOpen{VirtualHost: "/"},
	} {
		hello = wire.AppendMethod(hello, 0, m)
	}
	if _, err := c.Write(hello); err != nil {
		t.Fatal(err)
	}
	opened := wire.AppendMethod(nil, 0, &wire.ConnectionOpenOk{})
	var got []byte
	for buf := make([]byte, 4096); !bytes.HasSuffix(got, opened); {
		n, err := c.Read(buf)
		if err != nil {
			t.Fatalf("the connection was not opened: %v", err)
		}
		got = append(got, buf[:n]...)
	}
}

// awaitRefusal waits until nothing listens on an address, which shows that the node has begun its
// graceful shutdown.
func awaitRefusal(t *testing.T, address string) {
	t.Helper()
	for end := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		c, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		_ = c.Close()
		if time.Now().After(end) {
			t.Fatalf("%s is still listened on", address)
		}
	}
}
