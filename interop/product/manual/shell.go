package manual

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// ports are the ports that the manual names. Each shell substitutes its own.
var ports = []string{
	"1883", "2379", "2380", "5670", "5671", "5672", "5673", "5674", "7400", "7401", "7402", "7403", "7500",
	"9090", "15670", "15672", "15673", "15674", "15691", "15692", "15693", "61613",
}

//go:embed prelude.sh
var prelude string

// shell is a reader's terminal: a directory, a prompt and the program.
type shell struct {
	t       testing.TB
	dir     string
	ports   map[string]string // maps each port in the manual to the port that the test uses
	in      io.Writer
	out     *bufio.Reader
	kill    func() // ends the shell and all processes that it has started
	serving bool
	servers [][2]string // the URLs of other servers in the manual, each with the one that the test started
}

// blockTimeout is the time after which a code block counts as hanging.
const blockTimeout = 2 * harness.Timeout

func newShell(t testing.TB) *shell {
	s := &shell{t: t, dir: t.TempDir(), ports: map[string]string{}}
	for i, address := range loopback.Addresses(t, len(ports)) {
		_, s.ports[ports[i]], _ = strings.Cut(address, ":")
	}
	binary, err := filepath.Abs(harness.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-e")
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "binary="+binary, "HOME="+s.dir, "TZ=UTC", "UNDERSTUDY_DISK_FREE_MIN=0")
	cmd.Env = append(cmd.Env, "UNDERSTUDY_CONTEXT_FILE="+filepath.Join(s.dir, "contexts.yaml"))
	for _, v := range []string{"AMQP=127.0.0.1:5672", "ADMIN=127.0.0.1:15672", "PEER=127.0.0.1:7400",
		"ADMIN_URL=http://127.0.0.1:15672", "AMQP_URL=amqp://guest:guest@127.0.0.1:5672/"} {
		cmd.Env = append(cmd.Env, "UNDERSTUDY_"+s.localize(v, localhost))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	in, err := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(err, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	s.in, s.out = in, bufio.NewReader(out)
	s.kill = sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	t.Cleanup(func() {
		s.kill()
		s.showLogs()
	})
	s.send(prelude)
	return s
}

// showLogs prints the end of each node's log if the test has failed.
func (s *shell) showLogs() {
	logs, _ := filepath.Glob(filepath.Join(s.dir, "*.log"))
	for _, path := range logs {
		if text, err := os.ReadFile(path); err == nil && s.t.Failed() {
			s.t.Logf("%s:\n%s", filepath.Base(path), text[max(0, len(text)-1500):])
		}
	}
}

// localhost is the host on which a code block of the manual runs unless it names another.
const localhost = "127.0.0.1"

var portNumber = regexp.MustCompile(`:\d{4,5}\b`)

// localize replaces the manual's addresses, ports and directories by those of the shell. The
// manual's network 10.0.0.0/16 becomes 127.0.0.0/16, so that nothing leaves the loopback interface.
func (s *shell) localize(text, host string) string {
	for _, server := range s.servers {
		text = strings.ReplaceAll(text, server[0], server[1])
	}
	text = strings.NewReplacer(
		"/etc/understudy", filepath.Join(s.dir, host, "etc"), "/var/lib/understudy", filepath.Join(s.dir, host, "var"),
		"/etc/prometheus", filepath.Join(s.dir, host, "etc"),
		"/mnt/backups", filepath.Join(s.dir, "backups"), " -o understudy", "", " -g understudy", "", "10.0.", "127.0.",
		" -g prometheus", "",
	).Replace(text)
	text = regexp.MustCompile(` (:\d{4})`).ReplaceAllString(text, " "+host+"$1")
	return portNumber.ReplaceAllStringFunc(text, func(port string) string {
		if own, ok := s.ports[port[1:]]; ok {
			return ":" + own
		}
		return port
	})
}

// generalize replaces the test's ports and directories in a command's output with those that the
// manual shows.
func (s *shell) generalize(text, host string) string {
	pairs := []string{filepath.Join(s.dir, host, "etc"), "/etc/understudy", filepath.Join(s.dir, host, "var"), "/var/lib/understudy",
		filepath.Join(s.dir, "backups"), "/mnt/backups"}
	for port, own := range s.ports {
		pairs = append(pairs, ":"+own, ":"+port)
	}
	for _, server := range s.servers {
		pairs = append(pairs, server[1], server[0])
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// run runs commands on a host and returns their standard output. A failure ends the test.
func (s *shell) run(text, host string) string {
	s.t.Helper()
	if strings.Contains(text, "example.com") || strings.Contains(s.localize(text, host), ".example.org") {
		s.t.Fatalf("this block is about another host; list it in elsewhere:\n%s", text)
	}
	script := s.file("block.sh", s.localize(text, host))
	output := filepath.Join(s.dir, "output")
	s.send(fmt.Sprintf("host=%s; source %s </dev/null >%s; cd", host, script, output))
	printed, err := os.ReadFile(output)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.generalize(string(printed), host)
}

// serve runs commands that start nodes, in place of the running ones. A node in the foreground
// moves to the background, as if the reader opened a second terminal.
func (s *shell) serve(text string) {
	s.t.Helper()
	if s.serving {
		s.send("kill $(jobs -p); wait")
	}
	if !strings.Contains(text, "&") {
		text = strings.TrimSuffix(text, "\n") + " &\n"
	}
	s.run(text, localhost)
	s.serving = true
	s.awaitReady(localhost + ":" + s.ports["15672"])
}

// send passes lines to the shell and waits for them. It fails the test if they end the shell.
func (s *shell) send(lines string) {
	s.t.Helper()
	timer := time.AfterFunc(blockTimeout, s.kill)
	defer timer.Stop()
	if _, err := fmt.Fprintf(s.in, "%s\necho $'\\x04' done\n", lines); err != nil {
		s.t.Fatal(err)
	}
	var printed strings.Builder
	for {
		line, err := s.out.ReadString('\n')
		if strings.HasSuffix(line, "\x04 done\n") {
			return
		}
		printed.WriteString(line)
		if err != nil {
			script, _ := os.ReadFile(filepath.Join(s.dir, "block.sh"))
			output, _ := os.ReadFile(filepath.Join(s.dir, "output"))
			s.t.Fatalf("a command failed or hung in\n%s\n%s%s", script, output, &printed)
		}
	}
}

// awaitReady waits until the node with the given plain HTTP address is ready.
func (s *shell) awaitReady(address string) {
	s.t.Helper()
	err := harness.Await(harness.Timeout, func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/health/ready", http.NoBody)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
	if err != nil {
		s.t.Fatalf("%s is not ready: %v", address, err)
	}
}

// file writes a file in the shell's directory and returns its path.
func (s *shell) file(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		s.t.Fatal(err)
	}
	return path
}
