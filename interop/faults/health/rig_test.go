package health

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

const (
	fenceToken = "a token that may fence"
	readToken  = "a token that may only read"
)

// rig is a primary and its standby. States run on it one after the other.
type rig struct {
	primary, standby *harness.Cluster // standby is nil for none
	token            string           // the file that the standby reads its token from
	fenceTokens      string
	wan              atomic.Int32 // what the network between the sites does
	prometheus       *prometheus  // nil without -long
}

// What the network between the sites does.
const (
	wanUp = iota
	wanCut
	wanHoldsEntries // beats pass, and log entries do not
)

// shape describes a rig.
type shape struct {
	primary, standby int      // nodes
	args             []string // of the primary's nodes
	faults           bool     // the primary's nodes obey the files that setFault writes
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	must(t, os.WriteFile(path+".new", []byte(text), 0o600))
	must(t, os.Rename(path+".new", path))
	return path
}

func startRig(t *testing.T, s shape) *rig {
	dir := t.TempDir()
	r := &rig{token: write(t, filepath.Join(dir, "token"), fenceToken), fenceTokens: write(t, filepath.Join(dir, "fence"), fenceToken)}
	args := []string{"--groups", "2", "--link-serve-token-file", write(t, filepath.Join(dir, "read"), readToken)}
	r.primary = harness.Start(t, harness.Options{
		Nodes: s.primary, Spare: s.primary / 3, LinkTokens: r.fenceTokens, Args: slices.Concat(args, s.args), Cuttable: s.faults, Env: []string{"POWERCUT_FAULTS=1"},
	})
	must(t, r.primary.Node(1).Put(t.Context(), "/api/queues/%2F/work", `{"durable":true}`))
	if s.standby > 0 {
		var sources []string
		for _, n := range r.primary.Members() {
			sources = append(sources, r.proxy(t, n.Link))
		}
		r.standby = harness.Start(t, harness.Options{Nodes: s.standby, LinkTokens: r.fenceTokens, Args: append(args,
			"--standby", "--link-token-file", r.token, "--link-source", strings.Join(sources, ","))})
	}
	return r
}

// proxy returns the address of a way to a link port that obeys r.wan.
func (r *rig) proxy(t *testing.T, target string) string {
	p := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: target})
	p.Transport, p.FlushInterval, p.ErrorLog = &http.Transport{MaxIdleConnsPerHost: 32}, -1, log.New(io.Discard, "", 0)
	p.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	p.ModifyResponse = func(a *http.Response) error {
		if conn, upgraded := a.Body.(io.ReadWriteCloser); upgraded {
			a.Body = entryStream{conn, r, t.Context()}
		}
		return nil
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if wan := r.wan.Load(); wan == wanCut || wan == wanHoldsEntries && strings.HasSuffix(q.URL.Path, "/read") {
			_, _ = io.Copy(io.Discard, q.Body) // or the end of the connection goes unnoticed
			<-q.Context().Done()
			return
		}
		p.ServeHTTP(w, q)
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// entryStream is an established stream of entries. A fault silences it, and the repair ends it.
type entryStream struct {
	io.ReadWriteCloser
	rig *rig
	ctx context.Context
}

func (s entryStream) Read(b []byte) (int, error) {
	n, err := s.ReadWriteCloser.Read(b)
	for s.rig.wan.Load() != wanUp && s.ctx.Err() == nil {
		n, err = 0, io.ErrClosedPipe
		time.Sleep(50 * time.Millisecond)
	}
	return n, err
}

// live returns the nodes of a cluster that can answer.
func live(c *harness.Cluster) []*harness.Node {
	if c == nil {
		return nil
	}
	return slices.DeleteFunc(c.Running(), (*harness.Node).Paused)
}

func name(n *harness.Node) string { return fmt.Sprint("understudy@", n.ID) }

// withRole returns the leader of the system group, or a follower.
func withRole(t *testing.T, c *harness.Cluster, leader bool) *harness.Node {
	id, _, err := c.WaitLeader(0, harness.Patience)
	must(t, err)
	if !leader {
		id = id%len(c.Members()) + 1
	}
	return c.Node(id)
}

func restart(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		must(t, n.Start())
	}
}

// understudy runs the binary, and returns all its output and its exit code.
func understudy(ctx context.Context, t *testing.T, args ...string) (string, int) {
	cmd := exec.CommandContext(ctx, harness.Binary(t), args...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func run(t *testing.T, args ...string) {
	t.Helper()
	if out, code := understudy(t.Context(), t, args...); code != 0 {
		t.Fatalf("understudy %v: exit code %d\n%s", args, code, out)
	}
}

func publish(ctx context.Context, n *harness.Node, queue string, bytes int) error {
	body := fmt.Sprintf(`{"routing_key":%q,"properties":{},"payload":%q,"payload_encoding":"string"}`, queue, strings.Repeat("x", bytes))
	_, err := n.Do(ctx, http.MethodPost, "/api/exchanges/%2F/amq.default/publish", strings.NewReader(body))
	return err
}

// traffic publishes a message a second until the test ends, without waiting for its confirm.
func traffic(t *testing.T, n *harness.Node) {
	go func() {
		for t.Context().Err() == nil {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_ = publish(ctx, n, "work", 10) // it fails while confirms are blocked
			<-ctx.Done()
			cancel()
		}
	}()
}

// setFault writes a file that a node of a rig with faults obeys, and returns the repair.
func setFault(t *testing.T, n *harness.Node, fault, value string) func() {
	path := write(t, n.Data+"."+fault, value)
	return func() { must(t, os.Remove(path)) }
}
