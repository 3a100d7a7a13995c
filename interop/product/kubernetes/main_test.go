//go:build interop

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
	"github.com/understudy-mq/understudy/interop/internal/suite"
	"github.com/understudy-mq/understudy/interop/upgrade"
)

const (
	repository = "../../.."

	// formerVersion is the release from whose chart a test upgrades.
	formerVersion = "0.7.0"
	// formerVariable has the path of that release's binary. It is set only inside the namespaces.
	formerVariable = "UNDERSTUDY_FORMER_BINARY"

	image       = "registry.example/understudy:new"
	formerImage = "registry.example/understudy:" + formerVersion
)

// isolate prepares the new namespaces. All addresses of Services and load balancers are local there.
const isolate = `mount -t proc proc /proc
mount -t tmpfs tmpfs /run
echo nameserver 127.0.0.1 >/run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf
echo 0 >/proc/sys/net/ipv4/ip_forward
ip link set lo up
ip route add local 10.96.0.0/16 dev lo
ip route add local 192.0.2.0/24 dev lo
"$@"`

func TestMain(m *testing.M) {
	if os.Getenv(formerVariable) != "" {
		os.Exit(m.Run())
	}
	code := runIsolated()
	harness.Clean()
	os.Exit(code)
}

// runIsolated installs the programs, and then runs the test binary again in new namespaces.
func runIsolated() int {
	t := &suite.TB{}
	path := []string{
		filepath.Dir(harness.Binary(t)),
		programs.Conda(t, "kubernetes-1.34.3-etcd-3.4.16", "kubernetes-server=1.34.3", "etcd=3.4.16"),
		programs.Conda(t, "kubectl-1.34.3-helm-4.2.0", "kubernetes-client=1.34.3", "kubernetes-helm=4.2.0"),
		"/usr/sbin:/usr/bin:/sbin:/bin",
	}
	self := exec.Command("sh", append([]string{"-ec", isolate, "sh"}, os.Args...)...)
	self.Env = []string{
		"PATH=" + strings.Join(path, ":"), "TMPDIR=" + os.TempDir(),
		"UNDERSTUDY_BINARY=" + harness.Binary(t), formerVariable + "=" + formerRelease(t).Binary(t),
	}
	self.Stdout = os.Stdout
	self.Stderr = os.Stderr
	self.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	if err := self.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "the tests in their own namespaces, which need root:", err)
		return 1
	}
	return 0
}

func formerRelease(t testing.TB) upgrade.Release {
	for _, r := range upgrade.Releases(t) {
		if r.Version == formerVersion {
			return r
		}
	}
	t.Fatalf("there is no release %s", formerVersion)
	return upgrade.Release{}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell runs a script in a directory with more variables, and returns its standard output.
func shell(ctx context.Context, dir, script string, variables ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), variables...)
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", script, err, out, &stderr)
	}
	return string(out), err
}
