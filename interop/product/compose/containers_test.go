//go:build interop

package compose

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

const password = "a-password"

// service is a container that runs as a local process.
type service struct {
	Command     []string
	Environment map[string]string
	hook        []string // the preStop command
	dir         string
	amqp, admin string
	process     *exec.Cmd
}

// place replaces the services' host names, which host returns, and their ports with local
// addresses.
func place(t *testing.T, all map[string]*service, host func(name string) string) {
	t.Helper()
	var names []string
	for name, s := range all {
		free := loopback.Addresses(t, 6)
		s.dir = filepath.Join(t.TempDir(), name)
		s.amqp = free[0]
		s.admin = free[1]
		names = append(names, host(name)+":7400", free[2], host(name)+":7500", free[3])
		if s.Environment["UNDERSTUDY_LINK_TLS_CERT"]+s.Environment["UNDERSTUDY_LINK_TLS_CA"] != "" {
			s.Environment["UNDERSTUDY_LINK"] = free[3]
		}
		s.replace("=:15692", "="+free[4], "127.0.0.1:15692", free[4], "=:5671", "="+free[5])
		t.Cleanup(s.kill)
	}
	for _, s := range all {
		s.replace(names...)
	}
}

// replace replaces texts, given in pairs, in all that a service is started with.
func (s *service) replace(pairs ...string) {
	r := strings.NewReplacer(pairs...)
	for i := range s.Command {
		s.Command[i] = r.Replace(s.Command[i])
	}
	for i := range s.hook {
		s.hook[i] = r.Replace(s.hook[i])
	}
	for key := range s.Environment {
		s.Environment[key] = r.Replace(s.Environment[key])
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// secrets creates a directory with the password, a token and a certificate. It uses the commands
// documented at the top of the standby's Compose file.
func secrets(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(standbyFile)
	must(t, err)
	script := ""
	for _, line := range regexp.MustCompile(`(?m)^#   (.*openssl.*\n)`).FindAllStringSubmatch(string(text), -1) {
		script += line[1]
	}
	dir := t.TempDir()
	must(t, programs.Run(dir, "sh", "-ec", script+"cp link/tls.crt link/ca.crt; umask 077; echo "+password+" > link/password"))
	return filepath.Join(dir, "link")
}

// ask runs a subcommand against the service.
func (s *service) ask(t *testing.T, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Env = append(os.Environ(), "UNDERSTUDY_ADMIN_URL=http://"+s.admin, "UNDERSTUDY_USER=admin:"+password)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v: %w: %s", args, err, out)
	}
	return string(out), err
}

func (s *service) start(t *testing.T) {
	t.Helper()
	s.process = exec.Command(harness.Binary(t), s.Command...)
	s.process.Env = append(os.Environ(), "UNDERSTUDY_DATA="+s.dir, "UNDERSTUDY_AMQP="+s.amqp, "UNDERSTUDY_ADMIN="+s.admin)
	for key, value := range s.Environment {
		s.process.Env = append(s.process.Env, key+"="+value)
	}
	s.process.Stderr = os.Stderr
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.process.Start(); err != nil {
		t.Fatal(err)
	}
}

func (s *service) kill() {
	if s.process != nil {
		_ = s.process.Process.Kill()
		_ = s.process.Wait()
		s.process = nil
	}
}

// ready waits until the service accepts clients, and returns a channel in confirm mode.
func (s *service) ready(t *testing.T) *amqp.Channel {
	t.Helper()
	s.await(t, "/health/ready")
	conn, err := amqp.Dial("amqp://admin:" + password + "@" + s.amqp + "/")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	return ch
}

// killAll kills all services at once and restarts them in another order. They must serve again,
// with all their messages.
func killAll(t *testing.T, all map[string]*service) {
	t.Helper()
	const messages = 100
	names := slices.Sorted(maps.Keys(all))
	if len(names) != 3 {
		t.Fatalf("the services are %v", names)
	}
	for _, name := range names {
		all[name].start(t)
	}
	ch := all[names[0]].ready(t)
	if _, err := ch.QueueDeclare("q", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	for range messages {
		confirm, err := ch.PublishWithDeferredConfirm("", "q", true, false, amqp.Publishing{})
		if err != nil || !confirm.Wait() {
			t.Fatalf("a publish was not confirmed: %v", err)
		}
	}
	for _, s := range all {
		s.kill()
	}
	slices.Reverse(names)
	for _, name := range names {
		all[name].start(t)
	}
	for _, name := range names {
		q, err := all[name].ready(t).QueueDeclarePassive("q", true, false, false, false, nil)
		if err != nil || q.Messages != messages {
			t.Errorf("%s has %d messages of %d: %v", name, q.Messages, messages, err)
		}
	}
}
