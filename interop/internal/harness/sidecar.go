package harness

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
)

// StartSidecar runs understudy sidecar until the test ends. to is a node's address or a URL without a login,
// and args are further flags. In the result, AMQP is the address for applications, and Admin has the metrics
// and health checks. Its methods for processes work as for a node.
func StartSidecar(t testing.TB, to string, args ...string) *Node {
	t.Helper()
	ports := loopback.Addresses(t, 2)
	s := &Node{AMQP: ports[0], Admin: ports[1], Log: filepath.Join(t.TempDir(), "sidecar.log"), binary: Binary(t)}
	s.args = []string{"sidecar", "--listen", s.AMQP, "--metrics", s.Admin, "--to", to}
	t.Cleanup(func() {
		s.Kill9()
		if t.Failed() {
			t.Logf("the sidecar's log:\n%s", s.LogTail(4000))
		}
	})
	if err := s.Start(args...); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), Timeout)
	defer cancel()
	if err := s.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	return s
}
