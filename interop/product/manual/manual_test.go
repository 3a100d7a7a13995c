package manual

import (
	"context"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output in the pages")

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// elsewhere lists the manual's code blocks that do not run here, by a prefix of their first
// command, with the test that covers each. Their flags are still checked.
var elsewhere = map[string]string{
	"make demo":                                     "cmd/understudy runs the demo",
	`echo '{"resource_server_id"`:                   "interop/product/identity starts a provider",
	"understudy nodes replace":                      "the full deployment replaces a node",
	"understudy nodes drain":                        "the full deployment retires a node",
	"understudy demo":                               "cmd/understudy runs a local pair",
	"understudy sidecar --to amqp://mq1":            "cmd/understudy runs sidecars",
	"understudy deployment write deployment":        "interop/product/kubernetes follows the page",
	"sudo apt install":                              "interop/product/release installs the package",
	"echo 'PASSWORD' | sudo":                        "interop/product/release installs the package",
	"docker load":                                   "interop/product/release runs the image without an engine",
	`echo "UNDERSTUDY_PEER_SECRET=`:                 "interop/product/compose starts the file's nodes without an engine",
	"kubectl create":                                "interop/product/kubernetes installs the chart",
	"export UNDERSTUDY_ADMIN_URL=https://east":      "interop/product/kubernetes installs the chart",
	"docker run -d --name jaeger":                   "interop/faults/tracing builds Jaeger",
	"apiVersion: rabbitmq.com":                      "interop/rabbitmq/operator runs the operator's pod",
	"rabbitmqctl stop_app":                          "cmd/understudy joins nodes with these commands",
	"understudy migrate":                            "interop/rabbitmq/migration migrates from RabbitMQ",
	"understudy parameters set federation-upstream": "cmd/internal/node federates two brokers",

	"understudy standby mode --sites": "interop/faults/witness runs three sites",
}

// before lists commands that prepare the state that a code block of the manual needs, by a prefix
// of its first command.
var before = map[string]string{
	"echo guest | understudy context set": "unset UNDERSTUDY_ADMIN_URL UNDERSTUDY_AMQP_URL",
	"understudy groups add":               "understudy vhosts add shop",
	"understudy queues add orders.all": "understudy exchanges add orders --type x-consistent-hash\n" +
		"for q in orders.1 orders.2; do understudy queues add $q; understudy bindings add orders $q 1; done",
	"understudy queues move dead":   "understudy queues add dead",
	"understudy queues show orders": "understudy queues add orders",
}

// samples lists the code needed around each Go snippet of the manual, by a prefix of their first
// line.
var samples = map[string]sample{
	"s, err := sidecar.New": {
		imports: []string{`"context"`, `amqp "github.com/rabbitmq/amqp091-go"`, `"github.com/understudy-mq/understudy/amqp/sidecar"`},
		given:   "ctx := context.Background()",
	},
	"s, err := resume.Dial": {
		imports: []string{`"context"`, `amqp "github.com/rabbitmq/amqp091-go"`, `"github.com/understudy-mq/understudy/session/resume"`},
		given:   "ctx, order := context.Background(), []byte{}",
	},
	"b := understudytest.Start": {
		imports: []string{
			`"testing"`, `amqp "github.com/rabbitmq/amqp091-go"`, `"github.com/understudy-mq/understudy/cmd/understudy/understudytest"`,
		},
		given: "var t *testing.T\nvar conn *amqp.Connection\ndefer conn.Close()",
	},
	"conn, err := amqp.Dial": {
		imports: []string{`"context"`, `"fmt"`, `"github.com/Azure/go-amqp"`},
		given:   "ctx := context.Background()",
		runs:    true,
	},
}

// lookup returns the table entry whose key is a prefix of a code block's first command.
func lookup[T any](list map[string]T, b *block) (entry T) {
	for prefix, entry := range list {
		if strings.HasPrefix(b.first(), prefix) {
			return entry
		}
	}
	return entry
}

func TestEveryPageDoesWhatItSays(t *testing.T) {
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	var blocks []*block
	for name, p := range all {
		blocks = append(blocks, p.blocks...)
		t.Cleanup(func() { save(t, p) })
		keycloak, others := partition(p, needsKeycloak)
		for _, b := range keycloak.blocks {
			tryFlags(t, b.text)
		}
		if name != tutorialPage && !slices.Contains(deploymentPages, name) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				follow(t, others, prerequisites[name])
			})
		}
	}
	t.Run("deployment", func(t *testing.T) {
		t.Parallel()
		d := newDeployment(t, all)
		d.performAll(t, basicProcedures)
	})
	for _, list := range []map[string]string{elsewhere, before} {
		for prefix := range list {
			if !slices.ContainsFunc(blocks, func(b *block) bool { return strings.HasPrefix(b.first(), prefix) }) {
				t.Errorf("no page has a block that begins with %q", prefix)
			}
		}
	}
}

func save(t *testing.T, p *page) {
	if text := p.render(); *rewrite && text != strings.Join(p.lines, "\n") {
		if err := os.WriteFile(p.path, []byte(text), 0o644); err != nil {
			t.Error(err)
		}
	}
}

// follow runs the code blocks of a page of the manual from its top, on one host.
func follow(t *testing.T, p *page, start prerequisite) {
	var s *shell
	if start != nil {
		prepare := start(t)
		s = newShell(t)
		prepare(s)
	}
	for _, b := range p.blocks {
		if b.language == "yaml" && lookup(elsewhere, b) == "" {
			tryFile(t, b.text)
			continue
		}
		if lookup(elsewhere, b) != "" || hostComment.MatchString(b.text) {
			tryFlags(t, b.text)
			continue
		}
		if s == nil {
			s = newShell(t)
		}
		text := b.text
		if strings.HasPrefix(text, "make run") {
			text = "understudy serve\n"
		}
		if strings.Contains(text, "understudy serve") {
			s.serve(text)
			continue
		}
		if !s.serving {
			s.serve("understudy serve\n")
		}
		switch b.language {
		case "sh":
		case "python":
			text = s.python(text)
		case "go":
			text = s.program(lookup(samples, b), text)
		default:
			t.Fatalf("nothing runs a block in %q", b.language)
		}
		s.run(lookup(before, b), localhost)
		compare(t, b, func(suffix string) string { return s.run(strings.TrimSpace(text)+suffix, localhost) })
	}
}

// query matches the manual's code blocks that only report a state, and may have to wait for it.
var query = regexp.MustCompile(`^(#.*\n)?((export|\.) .*\n)?understudy ` +
	`(status|problems|nodes list|shovels list|groups plan|standby status|standby plan|backup show|queues list)\b.*\n$|understudy auth explain`)

// compare runs a block and compares its output with the page's. A query is repeated until it
// matches. The function run appends its argument to the block's last command.
func compare(t testing.TB, b *block, run func(suffix string) string) {
	t.Helper()
	if b.output == nil {
		run("")
		return
	}
	var output string
	if query.MatchString(b.text) {
		timeout := harness.Timeout
		if *rewrite {
			timeout = 15 * time.Second // long enough for the state to settle
		}
		_ = harness.Await(timeout, func(context.Context) error {
			if output = run(" 2>&1 || true"); matches(b.output.text, output) {
				return nil
			}
			time.Sleep(pollInterval)
			return errors.New("the output differs")
		})
	} else {
		output = run("")
	}
	switch {
	case matches(b.output.text, output):
	case *rewrite:
		b.output.text = rewritten(b.output.text, output)
	default:
		t.Errorf("%s\nprinted\n%s\nand the page shows (-args -rewrite updates it)\n%s", b.text, output, b.output.text)
	}
}

var asServiceUser = regexp.MustCompile(`^sudo -u understudy (--preserve-env=\S+ +)?`)

// tryFlags checks that the program knows the flags of a block's commands.
func tryFlags(t *testing.T, text string) {
	t.Helper()
	text = strings.ReplaceAll(text, "\\\n", " ")
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(strings.TrimSpace(line), " #")
		line = strings.TrimSuffix(line, " <<'END'")
		line = asServiceUser.ReplaceAllString(line, "")
		line, _, _ = strings.Cut(line, " > ")
		line, _, _ = strings.Cut(line, " < ")
		if args, ours := strings.CutPrefix(line, "understudy "); ours {
			if out, err := exec.Command("bash", "-c", `"$0" `+args+" --help", harness.Binary(t)).CombinedOutput(); err != nil {
				t.Errorf("understudy %s: %v\n%s", args, err, out)
			}
		}
	}
}

func TestTheSettingsOfPackagesAreTaken(t *testing.T) {
	text, err := os.ReadFile("../../../deploy/files/understudy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	tryFile(t, string(text))
}

// tryFile checks that the program accepts a settings file.
func tryFile(t *testing.T, text string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "understudy.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(harness.Binary(t), "serve", "--config", path, "--print-config").CombinedOutput(); err != nil {
		t.Errorf("%s\n%v: %s", text, err, out)
	}
}
