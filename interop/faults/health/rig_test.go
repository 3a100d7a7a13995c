package health

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// rig is a primary and its standby. The tests cause problems in it one after the other.
type rig struct {
	primary, standby *harness.Cluster
	prometheus       *prometheus // nil without -long
}

// shape describes the primary and standby to start, such as their numbers of nodes.
type shape struct {
	primary, standby int  // nodes
	faults           bool // the primary's nodes obey the files that setFault writes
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
	token := write(t, filepath.Join(t.TempDir(), "token"), "a token that may fence")
	args := []string{"--groups", "2"}
	primary := harness.Start(t, harness.Options{
		Nodes: s.primary, LinkTokens: token, Args: args, Cuttable: s.faults, Env: []string{"POWERCUT_FAULTS=1"},
	})
	must(t, primary.Node(1).Put(t.Context(), "/api/queues/%2F/work", `{"durable":true}`))
	must(t, primary.Node(1).Put(t.Context(), "/api/global-parameters/replication-mode", `{"value":{"link-confirm":"async"}}`))
	var sources []string
	for _, n := range primary.Members() {
		sources = append(sources, n.Link)
	}
	args = append(args, "--standby", "--link-token-file", token, "--link-source", strings.Join(sources, ","))
	return &rig{primary: primary, standby: harness.Start(t, harness.Options{Nodes: s.standby, LinkTokens: token, Args: args})}
}

// live returns the nodes of a cluster that can answer.
func live(c *harness.Cluster) []*harness.Node {
	return slices.DeleteFunc(c.Running(), (*harness.Node).Paused)
}

func name(n *harness.Node) string { return fmt.Sprint("understudy@", n.ID) }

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

// setFault writes a file that makes a node with fault injection simulate a fault. It returns a
// function that removes the file.
func setFault(t *testing.T, n *harness.Node, fault, value string) func() {
	path := write(t, n.Data+"."+fault, value)
	return func() { must(t, os.Remove(path)) }
}
