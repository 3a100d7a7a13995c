package main

import (
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/cmd/internal/tools/ctl"
)

// links returns a directory with a link to the test binary under each of the names.
func links(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range names {
		succeeds(t, os.Symlink(program(t).Path, filepath.Join(dir, name)))
	}
	return dir
}

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ctlWith runs a command in this process, and returns standard output and error with the exit code.
func ctlWith(t *testing.T, env map[string]string, args ...string) (string, int) {
	var out strings.Builder
	p := ctl.Process{
		Name:   "rabbitmqctl",
		Stdin:  strings.NewReader(""),
		Stdout: &out,
		Stderr: &out,
		Getenv: func(name string) string { return env[name] },
	}
	code := ctl.Run(t.Context(), p, args)
	return out.String(), code
}

func TestCtlPrintsTheTranscriptThatWasRecordedFromRabbitMQ(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	conn, err := amqp.DialConfig(s.amqp, amqp.Config{Properties: amqp.Table{"connection_name": "worker"}})
	succeeds(t, err)
	defer conn.Close()
	declare(t, s.amqp, "live")
	ch, err := conn.Channel()
	succeeds(t, err)
	_, err = ch.Consume("live", "tag", false, false, false, false, nil)
	succeeds(t, err)

	data, _ := filepath.Abs("../internal/tools/ctl/testdata")
	address, _ := url.Parse(s.amqp)
	script := exec.Command("bash", "-c", `bash "$0/session.sh" | diff -u "$0/rabbitmq.txt" -`, data)
	script.Dir, script.Env = t.TempDir(), []string{
		asProgram + "=1", "PATH=" + links(t, ctl.Tools...) + ":" + os.Getenv("PATH"),
		"UNDERSTUDY_DATA=" + s.data, "NODE=understudy@1", "PORT=" + address.Port(),
	}
	if difference, err := script.CombinedOutput(); err != nil {
		messages, _ := os.ReadFile(filepath.Join(script.Dir, "errors"))
		t.Errorf("%v:\n%s\nstandard error ends with:\n%s", err, difference, messages[max(len(messages)-1000, 0):])
	}
}

func TestCtlActsForTheOwnerOfTheDataDirectoryAndForNobodyElse(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	host, _ := os.Hostname()
	settings := filepath.Join(t.TempDir(), "understudy.yaml")
	succeeds(t, os.WriteFile(settings, []byte("data: "+s.data), 0o600))
	local := map[string]string{"UNDERSTUDY_CONFIG": settings}
	remote := func(user string) map[string]string {
		return map[string]string{"UNDERSTUDY_ADMIN_URL": s.admin, "UNDERSTUDY_USER": user}
	}
	for _, c := range []struct {
		env  map[string]string
		args string
		code int
		says string
	}{
		{local, "-n rabbit add_user " + api.LocalCaller + " pw", 0, "Done"},
		{local, "-n rabbit@" + host + " set_user_tags " + api.LocalCaller + " administrator", 0, ""},
		{local, "add_vhost v", 0, ""},
		{local, "list_permissions -p v --formatter json", 0, "[]"}, // a user named like the local caller gets no permissions
		{remote("guest:guest"), "purge_queue -p v q", 69, "access"},
		{remote(api.LocalCaller + ":pw"), "purge_queue -p v q", 69, "access"},
		{remote(api.LocalCaller + ":"), "list_users", 69, "UNDERSTUDY_USER"},
		{remote("guest:guest"), "list_vhosts -s", 0, "/\nv\n"},
		{local, "-n understudy@2 delete_vhost v", 69, "this is node 'understudy@1'"},
		{local, "-n rabbit@elsewhere delete_vhost v", 69, "this is node 'understudy@1'"},
		{local, "--data " + t.TempDir() + " ping", 69, "no node is running"},
		{local, "wait --pid 1 -t 1 --data " + t.TempDir(), 75, "timed out"},
		{local, "eval 1.", 64, "use the HTTP API"},
		{local, "disable rabbitmq_shovel", 70, "cannot be disabled"},
		{nil, "enable --offline --data " + t.TempDir() + " rabbitmq_shovel", 0, "unchanged"},
		{local, `set_parameter shovel s {"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}`, 0, ""},
	} {
		if out, code := ctlWith(t, c.env, strings.Fields(c.args)...); code != c.code || !strings.Contains(out, c.says) {
			t.Errorf("%s: exit %d, %q; want %d, %q", c.args, code, out, c.code, c.says)
		}
	}
	awaitOutput(t, local, "a\nb\n", "list_queues", "-s", "name") // the shovel runs although no user has created it

	out, _, _ := run(t, "audit", "--admin-url", s.admin, "--json")
	if !strings.Contains(out, `"by":"`+api.LocalCaller+`"`) {
		t.Errorf("the audit log does not name the local caller: %s", out)
	}

	other := program(t, "ctl", "--data", s.data, "delete_vhost", "v")
	if os.Getuid() == 0 { // as root: call as another user, whom only the socket's mode keeps out
		for _, dir := range []string{s.data, filepath.Dir(s.data), filepath.Dir(filepath.Dir(s.data))} {
			succeeds(t, os.Chmod(dir, 0o755))
		}
		other.Path = "/proc/self/exe"
		other.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	} else { // otherwise: reduce the owner's permissions on the socket to those of other users
		info, err := os.Stat(filepath.Join(s.data, datadir.SocketFile))
		succeeds(t, err)
		succeeds(t, os.Chmod(filepath.Join(s.data, datadir.SocketFile), info.Mode()&0o007<<6))
	}
	if out, _ := other.CombinedOutput(); other.ProcessState.ExitCode() != 69 || !strings.Contains(string(out), "permission denied") {
		t.Errorf("another user: %v, %s", other.ProcessState, out)
	}
}

func TestTheImagesShellRunsHealthChecksAndRefusesScripts(t *testing.T) {
	for script, want := range map[string]string{
		`echo 'a  b'"c" -q`:                        "a  bc -q\n0",
		"echo a && false || echo b; echo c\n":      "a\nb\nc\n0",
		"false && echo a":                          "1",
		"false || exit 3; echo a":                  "3",
		"echo a > /dev/null 2>&1 &&\n echo b;exit": "b\n0",
		"no-such-program":                          "127",
		"echo a; echo $HOME":                       "2",
		"echo a | cat":                             "2",
		"echo a > file":                            "2",
		"echo a &&":                                "2",
		"echo 'a":                                  "2",
	} {
		var out strings.Builder
		code := ctl.Shell(ctl.Process{Stdout: &out, Stderr: io.Discard}, []string{"-c", script})
		if got := out.String() + strconv.Itoa(code); got != want {
			t.Errorf("%q: output and exit code are %q, want %q", script, got, want)
		}
	}
}

func TestANewClusterHasTheDefaultVhostAndKeepsItWhenTheSettingChanges(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	for _, vhost := range []string{"shop", "other"} {
		s := serveNode(t, "--data", data, "--default-vhost", vhost)
		if out, _ := ctlWith(t, nil, "--data", data, "-s", "list_user_permissions", "guest"); out != "shop\t.*\t.*\t.*\n" {
			t.Errorf("started with %s, guest has the permissions %q", vhost, out)
		}
		s.signal(syscall.SIGKILL) // the next start replaces the socket
		s.exit()
	}
}

func awaitOutput(t *testing.T, env map[string]string, want string, args ...string) {
	t.Helper()
	nodetest.Eventually(t, strings.Join(args, " ")+" prints "+want, func() bool {
		out, _ := ctlWith(t, env, args...)
		return out == want
	})
}

func TestTheManualHasEveryCommandOfCtl(t *testing.T) {
	var commands, refused [][]string
	for _, g := range ctl.Groups() {
		commands = append(commands, []string{g.Subject, "`" + strings.Join(g.Usages, "`, `") + "`"})
	}
	for _, r := range ctl.Refusals {
		refused = append(refused, []string{"`" + strings.ReplaceAll(r.Commands, " ", "`, `") + "`", r.Alternative})
	}
	manual.Check(t, manual.Reference, "commands of ctl",
		manual.Table([]string{"Subject", "Commands"}, commands)+"\n"+manual.Table([]string{"Refused", "Alternative"}, refused))
}
