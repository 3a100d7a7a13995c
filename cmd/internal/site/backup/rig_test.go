package backup

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/internal/platform"
)

// quick has short intervals, for tests.
var quick = Pace{
	Poll: 20 * time.Millisecond, Piece: 50 * time.Millisecond, Mark: time.Minute, Renew: time.Hour, Again: time.Millisecond,
	Timeout: 5 * time.Second, Retry: 50 * time.Millisecond,
}

// TestingNode is a running node, with the parts of it that these tests read.
type TestingNode struct {
	nodetest.Node
	ClusterID func() string
	Cluster   func() api.Cluster
	Groups    func() []api.Group
	Link      func() api.Link
}

// Package node imports this package, so only the external tests can import it. They set these
// functions in TestMain.
var (
	StartNode   func(*testing.T, config.Config) (*TestingNode, error)
	RestoreNode func(*testing.T, config.Config, *Past) (standby.Restored, error)
)

func start(t *testing.T, c config.Config) *TestingNode {
	t.Helper()
	n, err := StartNode(t, c)
	if err != nil {
		t.Fatal(err)
	}
	nodetest.Ready(t, n)
	return n
}

// source returns the settings of a node that serves its link port, and the options to back it up.
func source(t *testing.T) (config.Config, RunOptions) {
	t.Helper()
	c := nodetest.Settings(t, 1)
	c.Link = nodetest.Addresses(t, 1)[0]
	c.LinkServeTokenFile = filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(c.LinkServeTokenFile, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return c, RunOptions{
		Host:      nodetest.Host(),
		Sources:   []string{c.Link},
		TokenFile: c.LinkServeTokenFile,
		To:        folder{nodetest.Host().FS, t.TempDir()},
		Version:   "test",
		Pace:      quick,
		Logger:    nodetest.Logger(t, "backup"),
	}
}

func take(t *testing.T, o RunOptions) *Backup {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), nodetest.Timeout)
	defer cancel()
	b, err := Run(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func list(t *testing.T, p Place) []*Backup {
	t.Helper()
	l, err := List(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// restoreTo restores a backup into a new data directory, and returns the settings of a node that
// uses it.
func restoreTo(t *testing.T, p Place, at time.Time) (config.Config, standby.Restored) {
	t.Helper()
	c := nodetest.Settings(t, 1)
	r, err := restored(t, p, at, c)
	if err != nil {
		t.Fatal(err)
	}
	return c, r
}

// wantRestored restores a backup, and checks the first message of the queue "work".
func wantRestored(t *testing.T, p Place, at time.Time, want string) {
	t.Helper()
	c, _ := restoreTo(t, p, at)
	if got := nodetest.Take(t, nodetest.Dial(t, start(t, c)), "work"); got != want {
		t.Errorf("the restored message is %q, want %q", got, want)
	}
}

func restored(t *testing.T, p Place, at time.Time, c config.Config) (standby.Restored, error) {
	t.Helper()
	past, _, err := Choose(list(t, p), "", at, func(int64, int64) {})
	if err != nil {
		return standby.Restored{}, err
	}
	return RestoreNode(t, c, past)
}

// stopped reports whether the test has already stopped the node.
func stopped(n *TestingNode) bool {
	err := n.Ready()
	return err != nil && err.Error() == "node is stopping"
}

// serveHTTP serves handler at an address of host until the test ends, and returns the bound
// address.
func serveHTTP(t *testing.T, host platform.Host, address string, handler http.HandlerFunc) string {
	t.Helper()
	listener, err := host.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	s.Start()
	t.Cleanup(s.Close)
	return listener.Addr().String()
}
