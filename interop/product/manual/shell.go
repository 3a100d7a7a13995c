package manual

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/loopback"
	"github.com/understudy-mq/understudy/interop/harness"
)

// ports are those that the manual names. A page has its own in their place.
var ports = []string{"5672", "5673", "5674", "15672", "15673", "15674", "7401", "7402", "7403"}

// shell is what a reader of a page has: a folder, a prompt, the program.
type shell struct {
	t       testing.TB
	dir     string
	own     *strings.Replacer // ports and folders of the manual to those of the test
	admin   string
	in      io.Writer
	out     *bufio.Reader
	blocks  int
	serving bool
}

func newShell(t testing.TB) *shell {
	s := &shell{t: t, dir: t.TempDir()}
	held := loopback.Addresses(t, len(ports))
	s.admin = held[3]
	replace := []string{"/var/lib/understudy", filepath.Join(s.dir, "var"), "http://localhost:15672", "http://" + s.admin, "localhost:15672", s.admin}
	for i, port := range ports {
		_, own, _ := strings.Cut(held[i], ":")
		replace = append(replace, "127.0.0.1:"+port, "127.0.0.1:"+own, " :"+port, " 127.0.0.1:"+own)
	}
	s.own = strings.NewReplacer(replace...)
	binary, err := filepath.Abs(harness.Binary(t))
	bin := filepath.Join(s.dir, "bin")
	if err := errors.Join(err, os.Mkdir(bin, 0o755), os.Symlink(binary, filepath.Join(bin, "understudy"))); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-e")
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "HOME="+s.dir,
		"UNDERSTUDY_AMQP="+held[0], "UNDERSTUDY_ADMIN="+s.admin, "UNDERSTUDY_PEER="+held[6], "UNDERSTUDY_DISK_FREE_MIN=0",
		"UNDERSTUDY_ADMIN_URL=http://"+s.admin, "UNDERSTUDY_AMQP_URL=amqp://guest:guest@"+held[0]+"/")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if s.in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	s.out = bufio.NewReader(out)
	if _, err := io.WriteString(s.in, "trap 'kill $(jobs -p)' EXIT\n"); err != nil { // nodes would keep its output open
		t.Fatal(err)
	}
	var ended sync.Once
	end := func() { ended.Do(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL); _ = cmd.Wait() }) }
	limit := time.AfterFunc(harness.Patience, end) // a block that hangs has its output end
	t.Cleanup(func() { limit.Stop(); end() })
	return s
}

// run does what a block says and answers what it printed. What begins with a node in the foreground goes on beside it, as a second
// terminal would.
func (s *shell) run(text string) string {
	s.t.Helper()
	text = s.own.Replace(text)
	serves := strings.Contains(text, "understudy serve")
	if serves && s.serving {
		s.tell("kill $(jobs -p); wait")
	}
	if serves && !strings.Contains(text, "&") {
		text = strings.TrimSuffix(text, "\n") + " &\n"
	}
	s.blocks++
	file := filepath.Join(s.dir, fmt.Sprintf("block%d", s.blocks))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	out := s.tell("source " + file + " </dev/null")
	if serves {
		s.serving = true
		s.await()
	}
	return out
}

// tell has the shell do a line, and fails the test if that ends it.
func (s *shell) tell(line string) string {
	s.t.Helper()
	const end = "\x04 done"
	if _, err := fmt.Fprintf(s.in, "%s\necho $'\\x04' done\n", line); err != nil {
		s.t.Fatal(err)
	}
	var said bytes.Buffer
	for {
		text, err := s.out.ReadString('\n')
		if strings.HasPrefix(text, end) {
			return said.String()
		}
		said.WriteString(text)
		if err != nil {
			s.t.Fatalf("the shell ended:\n%s", &said)
		}
	}
}

// await waits until the node at the usual port serves.
func (s *shell) await() {
	s.t.Helper()
	err := harness.Await(harness.Patience, func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.admin+"/health/ready", http.NoBody)
		if err != nil {
			return err
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != http.StatusOK {
			return errors.New(answer.Status)
		}
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}
