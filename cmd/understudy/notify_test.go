package main

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/loopback"
)

// manager receives notifications on a Unix socket, as systemd does.
type manager struct {
	t       *testing.T
	address string
	*net.UnixConn
}

func manage(t *testing.T) manager {
	t.Helper()
	address := fmt.Sprintf("@understudy-%d-%d", os.Getpid(), time.Now().UnixNano())
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: address, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return manager{t, address, c}
}

// hears waits for a notification that contains word, and returns the entire notification.
func (m manager) hears(word string) string {
	m.t.Helper()
	if err := m.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		m.t.Fatal(err)
	}
	for said, text := []string{}, make([]byte, 4096); ; {
		n, err := m.Read(text)
		if err != nil {
			m.t.Fatalf("no %s, but %q: %v", word, said, err)
		}
		if said = append(said, string(text[:n])); strings.Contains(said[len(said)-1], word) {
			return said[len(said)-1]
		}
	}
}

func TestTheServiceManagerIsNotifiedWhenANodeServesAndStops(t *testing.T) {
	m := manage(t)
	t.Setenv("NOTIFY_SOCKET", m.address)
	s := serveNode(t, "--drain-seconds", "600")
	if said := m.hears("READY=1"); !strings.Contains(said, "STATUS=serving clients") {
		t.Errorf("it says %q", said)
	}
	s.signal(syscall.SIGTERM)
	if said := m.hears("STOPPING=1"); !strings.Contains(said, "EXTEND_TIMEOUT_USEC=630000000\n") { // --drain-seconds plus 30 s
		t.Errorf("it says %q", said)
	}
	if code := s.exit(); code != 0 {
		t.Errorf("exit %d", code)
	}
}

// A node without a quorum must report readiness. Otherwise a script that starts the nodes one after
// the other would never start the second.
func TestANodeThatWaitsForOthersCountsAsUp(t *testing.T) {
	t.Parallel() // the test mostly waits
	m, ports := manage(t), loopback.Addresses(t, 4)
	cmd := program(t, "serve", "--data", t.TempDir(), "--amqp", ports[0], "--admin", ports[1],
		"--peer", ports[2], "--cluster", "1="+ports[2]+",2="+ports[3])
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+m.address)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}()
	m.hears("EXTEND_TIMEOUT_USEC=30000000")
	if said := m.hears("READY=1"); !strings.Contains(said, "waiting for a quorum") {
		t.Errorf("it says %q", said)
	}
}
