package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// These build the broker for this test process.
var (
	buildOnce         = sync.OnceValues(func() (string, error) { return ready("UNDERSTUDY_BINARY", "understudy") })
	buildCuttableOnce = sync.OnceValues(func() (string, error) {
		return ready("UNDERSTUDY_POWERCUT_BINARY", "understudy-powercut", "-tags", "powercut")
	})
)

// Binary returns the path of the broker's binary, built on first use. UNDERSTUDY_BINARY names a
// ready one instead.
func Binary(t testing.TB) string {
	t.Helper()
	path, err := buildOnce()
	if err != nil {
		t.Fatalf("building the broker: %v", err)
	}
	return path
}

// cuttable returns the binary that can simulate power cuts. It differs from the shipped one only in
// its file system. UNDERSTUDY_POWERCUT_BINARY names a prebuilt one.
func cuttable(t testing.TB) string {
	t.Helper()
	path, err := buildCuttableOnce()
	if err != nil {
		t.Fatalf("building the broker whose power can be cut: %v", err)
	}
	return path
}

// Main runs a package's tests and removes the binary afterwards: func TestMain(m *testing.M) {
// os.Exit(harness.Main(m)) }.
func Main(m *testing.M) int {
	code := m.Run()
	Clean()
	return code
}

// Clean removes the binary, for packages whose TestMain does more than Main.
func Clean() { _ = os.RemoveAll(buildDir()) }

// buildDir is this process's own directory for the binary.
func buildDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("understudy-interop-%d", os.Getpid()))
}

// ready returns the binary that the environment variable names. If the variable is unset, it builds
// one.
func ready(variable, name string, flags ...string) (string, error) {
	// Commands under test must not reach a cluster that the developer has saved as a context.
	if err := os.Setenv("UNDERSTUDY_CONTEXT_FILE", ""); err != nil {
		return "", err
	}
	if path := os.Getenv(variable); path != "" {
		return path, nil
	}
	return goBuild(name, flags...)
}

func goBuild(name string, flags ...string) (string, error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	path := filepath.Join(buildDir(), name)
	cmd := exec.Command("go", append(append([]string{"build", "-o", path}, flags...), "./cmd/understudy")...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build ./cmd/understudy: %w\n%s", err, out)
	}
	return path, nil
}

func moduleRoot() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}
