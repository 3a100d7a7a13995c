//go:build interop

package release

import (
	"bytes"
	"debug/macho"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
)

const (
	module  = "github.com/understudy-mq/understudy"
	version = "0.9.1"
	later   = "0.9.2"
)

// made holds the directories of two releases, and the Go module proxy of the first. They are built
// once.
var made struct{ first, second, proxy string }

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "understudy-releases-")
	if err != nil {
		panic(err)
	}
	made.first = filepath.Join(dir, "1")
	made.second = filepath.Join(dir, "2")
	made.proxy = filepath.Join(dir, "proxy")
	code := 1
	if release(version, made.first, "amd64,arm64", "-proxy", made.proxy) && release(later, made.second, runtime.GOARCH, "-os", "linux") {
		code = m.Run()
	}
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// release has deploy/ make a release.
func release(version, dist, archs string, more ...string) bool {
	cmd := exec.Command("go", append([]string{"run", ".", "-version", version, "-dist", dist, "-arch", archs}, more...)...)
	cmd.Dir = "../../../deploy"
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd.Run() == nil
}

func TestTheSameCommitGivesTheSameBytes(t *testing.T) {
	again := t.TempDir()
	if !release(version, again, "amd64,arm64") {
		t.Fatal("it is not made twice")
	}
	var sums [2][]byte
	for i, dir := range []string{made.first, again} {
		var err error
		if sums[i], err = os.ReadFile(filepath.Join(dir, "SHA256SUMS")); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(sums[0], sums[1]) || bytes.Count(sums[0], []byte("\n")) != 19 {
		t.Errorf("the same commit gave\n%sand\n%s", sums[0], sums[1])
	}
	check := exec.Command("sha256sum", "-c", "SHA256SUMS")
	check.Dir = made.first
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestTheReleaseHasTheChartWithItsVersionAndAlerts(t *testing.T) {
	alerts, err := os.ReadFile(part(t, made.first, "understudy_"+version+"_alerts.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	part(t, made.first, "understudy_"+version+"_dashboard.json")
	for name, want := range map[string]string{"Chart.yaml": "\nversion: " + version + "\n", "files/alerts.yaml": string(alerts)} {
		text, err := exec.Command("tar", "-xOzf", part(t, made.first, "understudy-"+version+".tgz"), "understudy/"+name).Output()
		if err != nil || !bytes.Contains(text, []byte(want)) {
			t.Errorf("the chart's %s: %v\n%s", name, err, text)
		}
	}
}

func TestTheMacOSArchivesHaveABinaryForTheirArchitecture(t *testing.T) {
	for arch, cpu := range map[string]macho.Cpu{"amd64": macho.CpuAmd64, "arm64": macho.CpuArm64} {
		name := "understudy_" + version + "_darwin_" + arch
		binary, err := exec.Command("tar", "-xOzf", part(t, made.first, name+".tar.gz"), name+"/understudy").Output()
		if err != nil {
			t.Fatal(err)
		}
		if f, err := macho.NewFile(bytes.NewReader(binary)); err != nil || f.Cpu != cpu || f.Type != macho.TypeExec {
			t.Errorf("%s has no macOS executable for %s: %v", name, arch, err)
		}
	}
}

func TestGoInstallsTheModuleFromADirectory(t *testing.T) {
	converse(t, install(t, "v"+version, "GOPROXY=file://"+made.proxy+","+known(t)), version)
}

func TestGoInstallsTheModuleFromARepository(t *testing.T) {
	dir := t.TempDir()
	repository := filepath.Join(dir, "repository.git")
	config := filepath.Join(dir, "gitconfig")
	for _, args := range [][]string{{"clone", "-q", "--bare", "../../..", repository}, {"-C", repository, "tag", "v" + later, "HEAD"}} {
		if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v: %s", args, err, out)
		}
	}
	instead := "[url \"file://" + repository + "\"]\n\tinsteadOf = https://" + module + "\n[safe]\n\tdirectory = *\n"
	if err := os.WriteFile(config, []byte(instead), 0o600); err != nil {
		t.Fatal(err)
	}
	converse(t, install(t, "v"+later, "GOPRIVATE="+module, "GIT_CONFIG_GLOBAL="+config, "GOPROXY="+known(t)), later)
}

// known returns a Go module proxy that serves this host's module cache.
func known(t *testing.T) string {
	t.Helper()
	cache, err := exec.Command("go", "env", "GOMODCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	return "file://" + filepath.Join(strings.TrimSpace(string(cache)), "cache", "download")
}

// install runs `go install` in an empty directory and returns the program.
func install(t *testing.T, version string, env ...string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("go", "install", module+"/cmd/understudy@"+version)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(),
		append(env, "GOSUMDB=off", "GOPATH="+filepath.Join(dir, "go"), "GOMODCACHE="+filepath.Join(dir, "modules"),
			"GOFLAGS=-trimpath -modcacherw")...) // with -trimpath the build cache works across directories
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(dir, "go", "bin", "understudy")
}

// converse checks that a binary prints its version, starts a node and delivers a message.
func converse(t *testing.T, program, version string) {
	t.Helper()
	if out, err := exec.Command(program, "--version").Output(); err != nil || !strings.Contains(string(out), " "+version+" ") {
		t.Errorf("%v: it calls itself %q, want %s", err, out, version)
	}
	free := loopback.Addresses(t, 3)
	env := append(os.Environ(), "UNDERSTUDY_AMQP="+free[0], "UNDERSTUDY_ADMIN="+free[1],
		"UNDERSTUDY_PEER="+free[2], "UNDERSTUDY_DISK_FREE_MIN=0",
		"UNDERSTUDY_ADMIN_URL=http://"+free[1], "UNDERSTUDY_AMQP_URL=amqp://guest:guest@"+free[0]+"/")
	cmd := exec.Command("bash", "-e", "testdata/converse.sh", program)
	cmd.Env = append(env, "UNDERSTUDY_DATA="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}

// inRoot runs a script in its own namespaces, on a writable overlay of this host's root file
// system.
func inRoot(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.Command("unshare",
		append([]string{"--mount", "--net", "--pid", "--fork", "--kill-child", "bash", "-eu", "testdata/root.sh", script}, args...)...)
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Run(); err != nil {
		t.Errorf("%s: %v\n%s", script, err, &said)
	}
}

func part(t *testing.T, dir, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%v: %s is %v, want one file", err, pattern, found)
	}
	return found[0]
}

func TestTheDebianPackage(t *testing.T) {
	deb := "*_" + runtime.GOARCH + ".deb"
	inRoot(t, "deb.sh", part(t, made.first, deb), part(t, made.second, deb), version, later)
}

func TestTheUnitUnderSystemd(t *testing.T) {
	said := filepath.Join(t.TempDir(), "said")
	if err := os.WriteFile(said, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--cgroup", "--uts", "--ipc",
		"bash", "-eu", "testdata/boot.sh", "unit.sh", part(t, made.first, "*_"+runtime.GOARCH+".deb"), said)
	out, _ := cmd.CombinedOutput() // systemd's exit code does not show whether the test passed
	text, err := os.ReadFile(said)
	if err != nil || !bytes.HasSuffix(text, []byte("\nthe unit is well\n")) {
		t.Errorf("%v: %s\n%s", err, text, out)
	}
}

func TestTheRPM(t *testing.T) {
	inRoot(t, "rpm.sh", part(t, made.first, "*."+map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]+".rpm"))
}

func TestTheImage(t *testing.T) {
	inRoot(t, "image.sh", part(t, made.first, "*_"+runtime.GOARCH+"_image.tar"))
}

func TestTheSwitchingImage(t *testing.T) {
	inRoot(t, "switching.sh", part(t, made.first, "*_"+runtime.GOARCH+"_rabbitmq-image.tar"))
}
