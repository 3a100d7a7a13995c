package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// newer builds this version with its feature level raised by one, and returns the binary and that
// level.
func newer(t *testing.T) (binary string, level int) {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	dir, name := t.TempDir(), filepath.Join(root, "cmd", "understudy", "newer.go")
	source, err1 := os.ReadFile(name)
	levels, err2 := os.ReadFile(filepath.Join(root, "core", "entry", "level.go"))
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^const Level = (\d+)$`).FindSubmatch(levels)
	constant := regexp.MustCompile(`(?m)^const newer = 0$`)
	if found == nil || !constant.Match(source) {
		t.Fatalf("core/entry/level.go has no constant Level, or %s none that says 'newer = 0'", name)
	}
	level, _ = strconv.Atoi(string(found[1]))
	changed := filepath.Join(dir, "newer.go")
	overlay := filepath.Join(dir, "overlay.json")
	binary = filepath.Join(dir, "understudy")
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{name: changed}})
	source = constant.ReplaceAll(source, []byte("const newer = 1"))
	if err := errors.Join(err, os.WriteFile(changed, source, 0o600), os.WriteFile(overlay, replace, 0o600)); err != nil {
		t.Fatal(err)
	}
	build := exec.Command("go", "build", "-overlay", overlay, "-o", binary, "./cmd/understudy")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return binary, level + 1
}

// versionOf is what a binary calls its own version.
func versionOf(t *testing.T, binary string) string {
	t.Helper()
	out, err := exec.Command(binary, "--version").Output()
	said := strings.Fields(string(out))
	if err != nil || len(said) < 3 {
		t.Fatalf("%s --version: %v: %s", binary, err, out)
	}
	return said[2]
}

// roll replaces the nodes one at a time.
func roll(t *testing.T, binary string, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		if err := n.Replace(t.Context(), binary); err != nil {
			t.Fatalf("%v\n%s", err, n.LogTail(2000))
		}
	}
}

// holds waits until node at reports exactly the nodes in older as outdated. The web UI shows this
// list during an upgrade.
func holds(t *testing.T, at *harness.Node, older []*harness.Node) {
	t.Helper()
	want := []string{}
	for _, n := range older {
		want = append(want, fmt.Sprint("node ", n.ID))
	}
	harness.Eventually(t, func(ctx context.Context) error {
		var u struct {
			HeldBy []string `json:"held_by"`
		}
		if err := at.Get(ctx, "/api/upgrade", &u); err != nil {
			return err
		}
		if !slices.Equal(u.HeldBy, want) {
			return fmt.Errorf("%q hold the upgrade back, want %q", u.HeldBy, want)
		}
		return nil
	})
}

// Three nodes of the previous release are upgraded to a version with a higher feature level. All can be
// downgraded until the upgrade is finalized.
func TestAllNodesCanBeDowngradedUntilTheUpgradeIsFinalized(t *testing.T) {
	next, level := newer(t)
	r := Previous(t)
	old := r.Binary(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Direct: true, Binary: old})
	last := c.Node(3)
	ask := func(verb string) string {
		t.Helper()
		out, err := exec.Command(next, "upgrade", verb, "--admin-url", "http://"+last.Admin).CombinedOutput()
		if err != nil {
			t.Fatalf("upgrade %s: %v: %s", verb, err, out)
		}
		return string(out)
	}
	says := func(want string) {
		t.Helper()
		harness.Eventually(t, func(ctx context.Context) error {
			if said := ask("status"); !strings.Contains(said, want) {
				return fmt.Errorf("want %q, but it says %s", want, said)
			}
			return nil
		})
	}
	for i, n := range c.Members() {
		roll(t, next, n)
		holds(t, n, c.Members()[i+1:])
	}
	says("until then a downgrade is possible")
	roll(t, old, c.Members()...)
	roll(t, next, c.Members()...)
	says("until then a downgrade is possible")
	ask("finish")
	says("no upgrade is in progress")

	why := fmt.Sprintf("(feature level %d); this is %s", level, r.Version)
	refused(t, last, old, why)
	refused(t, last, harness.Binary(t), fmt.Sprintf("was written by %s (feature level %d)", versionOf(t, next), level))
}

// refused starts another binary on the node's data directory, and checks that it refuses to serve
// with the reason why.
func refused(t *testing.T, n *harness.Node, binary, why string) {
	t.Helper()
	n.Kill9()
	n.SetBinary(binary)
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	if err := harness.Await(harness.Timeout, func(ctx context.Context) error {
		said := n.LogTail(8000)
		said = said[strings.LastIndex(said, "--- start")+1:]
		if n.Ready(ctx) || !strings.Contains(said, why) {
			return fmt.Errorf("%q is not in what it says: %s", why, said)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}
