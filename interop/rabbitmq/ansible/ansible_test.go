//go:build interop

package ansible

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// python returns the interpreter that has Ansible with community.rabbitmq 1.7.0.
func python(t *testing.T) string {
	return programs.Python(t, "ansible-15.1.0", "--no-compile", "ansible==15.1.0", "requests==2.34.2")("").Path
}

var recap = regexp.MustCompile(`ok=\d+ +changed=\d+`)

func TestPlaybooksRunUnchangedAndASecondRunChangesNothing(t *testing.T) {
	interpreter, home := python(t), t.TempDir()
	node := harness.Start(t, harness.Options{}).Node(1)
	for _, name := range []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins"} {
		if err := os.Symlink(harness.Binary(t), filepath.Join(home, name)); err != nil {
			t.Fatal(err)
		}
	}
	_, port, _ := net.SplitHostPort(node.Admin)
	for _, run := range []struct {
		playbook       string
		tasks, changed int
	}{
		{"create", 16, 16}, {"create", 16, 0}, {"builtin", 2, 0}, {"remove", 12, 12}, {"remove", 12, 0},
	} {
		cmd := exec.Command(interpreter, "-m", "ansible", "playbook", "-i", "localhost,", "-c", "local",
			"-e", "port="+port, "-e", "ansible_python_interpreter="+interpreter, filepath.Join("testdata", run.playbook+".yaml"))
		cmd.Env = []string{
			"PATH=" + home + ":" + os.Getenv("PATH"), "HOME=" + home, "LC_ALL=C.UTF-8",
			"ANSIBLE_PIPELINING=true", "UNDERSTUDY_DATA=" + node.Data,
		}
		out, err := cmd.CombinedOutput()
		got := strings.Join(strings.Fields(string(recap.Find(out))), " ")
		want := fmt.Sprintf("ok=%d changed=%d", run.tasks, run.changed)
		if err != nil || got != want {
			t.Fatalf("%s: %v, %s; want %s:\n%s", run.playbook, err, got, want, out)
		}
		t.Logf("%s: %s", run.playbook, got)
	}
}
