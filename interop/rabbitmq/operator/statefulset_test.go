//go:build interop

package operator

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func run(t *testing.T, argv ...string) {
	t.Helper()
	must(t, programs.Run(".", argv[0], argv[1:]...))
}

// statefulSet runs the pods of a cluster. The test must be in its own network namespace.
type statefulSet struct {
	spec
	t      *testing.T
	dir    string // has the certificates, the volumes, the pods' directories and their /etc/hosts
	secure *tls.Config
	pods   map[int]*pod // by ordinal
	starts int
}

type pod struct {
	name, ip string
	process  *exec.Cmd
}

func (p *pod) hasEnded() bool {
	_, err := os.Readlink(fmt.Sprintf("/proc/%d/root", p.process.Process.Pid)) // a zombie has no root
	return err != nil
}

const makeCertificates = `openssl req -x509 -newkey ed25519 -nodes -subj /CN=ca -keyout ca.key -out ca.crt
openssl req -x509 -newkey ed25519 -nodes -subj /CN=mq -addext subjectAltName=DNS:mq.apps.svc -CA ca.crt -CAkey ca.key \
	-keyout tls.key -out tls.crt`

// deploy starts all pods at once, and waits until they are ready.
func deploy(t *testing.T, wanted spec) *statefulSet {
	s := &statefulSet{spec: wanted, t: t, dir: t.TempDir(), pods: map[int]*pod{}}
	run(t, "sh", "-ec", "ip link add name pods address 02:00:00:00:00:01 up type bridge; ip address add 192.0.2.1/24 dev pods")
	must(t, programs.Run(s.dir, "sh", "-ec", makeCertificates))
	pair, err := tls.LoadX509KeyPair(filepath.Join(s.dir, "tls.crt"), filepath.Join(s.dir, "tls.key"))
	must(t, err)
	s.secure = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "mq.apps.svc", Certificates: []tls.Certificate{pair}}
	s.secure.RootCAs.AppendCertsFromPEM([]byte(read(t, filepath.Join(s.dir, "ca.crt"))))
	t.Cleanup(func() {
		for ordinal := range s.pods {
			s.kill(ordinal)
		}
		if t.Failed() {
			logs, _ := filepath.Glob(filepath.Join(s.dir, "*", "log")) // the pattern is valid
			for _, log := range logs {
				t.Logf("%s:\n%s", log, read(t, log))
			}
		}
	})
	s.scale(wanted.replicas)
	return s
}

// scale adds pods. Those that run keep their configuration, and so the former size of the cluster.
func (s *statefulSet) scale(replicas int) {
	s.replicas = replicas
	for ordinal := replicas - 1; ordinal >= 0; ordinal-- {
		if s.pods[ordinal] == nil {
			s.start(ordinal)
		}
	}
	for ordinal := range replicas {
		s.awaitReady(ordinal)
	}
}

func (s *statefulSet) volume(ordinal int) string {
	return filepath.Join(s.dir, fmt.Sprint("volume-", ordinal))
}

func (s *statefulSet) start(ordinal int) {
	t := s.t
	s.starts++
	p := &pod{name: fmt.Sprint("mq-server-", ordinal), ip: fmt.Sprint("192.0.2.", 10+s.starts)}
	dir := filepath.Join(s.dir, fmt.Sprintf("%02d-%s", s.starts, p.name))
	s.render(t, dir, s.dir)
	run(t, "install", "-d", "-m", "2775", s.volume(ordinal))
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	p.process = exec.Command("bash", "testdata/pod.sh", p.name, dir, s.volume(ordinal))
	p.process.Env = append(environment(p.name), "BINARY="+harness.Binary(t))
	p.process.Stdout = log
	p.process.Stderr = log
	p.process.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS,
	}
	connected, err := p.process.StdinPipe()
	must(t, err)
	must(t, p.process.Start())
	s.pods[ordinal] = p
	s.publishNames()
	run(t, "sh", "-ec", fmt.Sprintf(`ip link add name pod%[1]d master pods up type veth peer name eth0 netns %[2]d
nsenter -t %[2]d -n sh -ec 'ip link set lo up; ip link set eth0 up; ip address add %[3]s/24 dev eth0'`,
		s.starts, p.process.Process.Pid, p.ip))
	_, err = fmt.Fprintln(connected)
	must(t, err)
}

// publishNames makes the names of all pods resolve, ready or not, as the operator's Service does.
func (s *statefulSet) publishNames() {
	text := "127.0.0.1 localhost\n"
	for _, p := range s.pods {
		text += fmt.Sprintf("%s %s.%s %[3]s\n", p.ip, p.name, service)
	}
	write(s.t, filepath.Join(s.dir, "hosts"), text, 0o644)
}

// exec runs a shell command in a pod's container.
func (s *statefulSet) exec(ctx context.Context, ordinal int, command string) error {
	p := s.pods[ordinal]
	cmd := exec.CommandContext(ctx, "nsenter", "-t", strconv.Itoa(p.process.Process.Pid), "--net", "--mount", "--uts", "--pid",
		"--root", "--wd", "--setuid=999", "--setgid=999", "bash", "-c", command)
	cmd.Env = environment(p.name)
	cmd.WaitDelay = time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %s: %w\n%s", p.name, command, err, out)
	}
	return nil
}

func (s *statefulSet) mustExec(ordinal int, command string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), harness.Timeout)
	defer cancel()
	must(s.t, s.exec(ctx, ordinal, command))
}

// get returns the body of a reply with the status 200. The login may be nil.
func (s *statefulSet) get(ctx context.Context, url string, login func(*http.Request)) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	if login != nil {
		login(r)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: s.secure, DisableKeepAlives: true}, Timeout: 5 * time.Second}
	response, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s %s", url, response.Status, body)
	}
	return string(body), err
}

func asDefaultUser(r *http.Request) { r.SetBasicAuth(user, password) }

// api returns the URL of a route of a pod's HTTP API.
func (s *statefulSet) api(ordinal int, route string) string {
	if s.onlyTLS {
		return "https://" + s.pods[ordinal].ip + ":15671/api/" + route
	}
	return "http://" + s.pods[ordinal].ip + ":15672/api/" + route
}

func (s *statefulSet) amqpAddress(ordinal int) string {
	if s.onlyTLS {
		return s.pods[ordinal].ip + ":5671"
	}
	return s.pods[ordinal].ip + ":5672"
}

func connect(address string) error {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

// awaitReady waits for the startup probe. The readiness probe and the older startup probe must then
// pass too.
func (s *statefulSet) awaitReady(ordinal int) {
	s.t.Helper()
	harness.Eventually(s.t, func(ctx context.Context) error {
		if s.pods[ordinal].hasEnded() {
			s.t.Fatalf("pod %d has ended", ordinal)
		}
		if _, err := s.get(ctx, s.api(ordinal, "health/checks/reached-target-cluster-size"), nil); err != nil {
			return err
		}
		return errors.Join(connect(s.amqpAddress(ordinal)), s.exec(ctx, ordinal, olderStartupProbe))
	})
}

// awaitMembers waits until each pod lists as many nodes as there are pods, all of them running.
func (s *statefulSet) awaitMembers() {
	s.t.Helper()
	for ordinal := range s.pods {
		harness.Eventually(s.t, func(ctx context.Context) error {
			nodes, err := s.get(ctx, s.api(ordinal, "nodes?columns=running"), asDefaultUser)
			if err == nil && (strings.Count(nodes, "true") != s.replicas || strings.Contains(nodes, "false")) {
				err = fmt.Errorf("pod %d of %d lists the nodes %s", ordinal, s.replicas, nodes)
			}
			return err
		})
	}
}

// remove deletes a pod as the kubelet does: with its hook, and then SIGTERM.
func (s *statefulSet) remove(ordinal int) {
	s.t.Helper()
	s.mustExec(ordinal, preStopHook)
	process := s.pods[ordinal].process
	must(s.t, process.Process.Signal(syscall.SIGTERM))
	late := time.AfterFunc(harness.Timeout, func() { _ = process.Process.Kill() })
	defer late.Stop()
	must(s.t, process.Wait())
	delete(s.pods, ordinal)
	s.publishNames()
}

// kill ends a pod as the failure of its host does.
func (s *statefulSet) kill(ordinal int) {
	process := s.pods[ordinal].process
	_ = process.Process.Kill() // it may have ended
	_ = process.Wait()
	delete(s.pods, ordinal)
	s.publishNames()
}
