//go:build interop

package rabbithole

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// passesMin guards against a run that skips the suite.
const passesMin = 150

// setup has the rabbitmqctl commands that the suite requires.
var setup = []string{
	"add_user policymaker policymaker", "set_user_tags policymaker policymaker", "set_permissions -p / policymaker .* .* .*",
	"add_vhost rabbit/hole", "set_permissions -p rabbit/hole guest .* .* .*", "set_cluster_name rabbitmq@localhost",
}

var summary = regexp.MustCompile(`(\d+) Passed \| 0 Failed.*`)

func TestShippedTestsOfRabbitHolePass(t *testing.T) {
	node := harness.Start(t, harness.Options{}).Node(1)
	for _, line := range setup {
		args := append([]string{"ctl", "--data", node.Data}, strings.Fields(line)...)
		if out, err := exec.Command(harness.Binary(t), args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	cmd := exec.Command("go", "test", "-vet=off", "-count=1", "-v", "-timeout=15m", ".", "-ginkgo.no-color")
	cmd.Dir = programs.GoModule(t, "github.com/michaelklishin/rabbit-hole/v3@v3.5.0")
	redirect(t, cmd.Dir, node)
	out, err := cmd.CombinedOutput()
	found := summary.FindSubmatch(out)
	if err != nil || found == nil {
		t.Fatalf("%v; the output ends with:\n%s", err, out[max(0, len(out)-16000):])
	}
	if passed, _ := strconv.Atoi(string(found[1])); passed < passesMin {
		t.Errorf("%d tests pass, want at least %d", passed, passesMin)
	}
	t.Logf("%s", found[0])
}

var (
	local   = regexp.MustCompile(`(amqp://(?:127\.0\.0\.1|localhost))/`)
	foreign = regexp.MustCompile(`amqp://(?:128\.0\.0\.\d+|example\.com|server-name)`)
	port    = regexp.MustCompile(`\b1?5672\b`)
)

// redirect replaces the default ports in the module's tests with the node's, and each other host
// with a port on which nothing listens.
func redirect(t *testing.T, dir string, node *harness.Node) {
	ports := map[string]string{}
	_, ports["5672"], _ = net.SplitHostPort(node.AMQP)
	_, ports["15672"], _ = net.SplitHostPort(node.Admin)
	closed := map[string]string{}
	files, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		text := local.ReplaceAllString(string(source), "$1:5672/")
		text = port.ReplaceAllStringFunc(text, func(p string) string { return ports[p] })
		text = foreign.ReplaceAllStringFunc(text, func(uri string) string {
			if closed[uri] == "" {
				closed[uri] = "amqp://" + loopback.Addresses(t, 1)[0]
			}
			return closed[uri]
		})
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
