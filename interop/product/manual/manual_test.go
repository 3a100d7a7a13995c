package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// elsewhere are blocks that are not run here, by their first lines, each with the reason. Their flags are tried.
var elsewhere = map[string]string{
	`understudy backup run --source 10.0.0.1:7500,10.0.0.2:7500,10.0.0.3:7500 --link-token-file link-read.token --link-tls-ca ca.crt \`: "it takes a link with certificates; cmd/internal/backup backs up and restores",
	`# /etc/systemd/system/understudy-backup.service`: "it takes a link with certificates; cmd/internal/backup backs up and restores",
	`sudo -u understudy understudy restore --from /mnt/backups/understudy --at 2027-03-01T11:59:59Z --data /var/lib/understudy/data`: "it takes a link with certificates; cmd/internal/backup backs up and restores",
	"make demo":       "cmd/understudy has the demo run",
	"understudy demo": "cmd/understudy has the demo run",
	"go install github.com/understudy-mq/understudy/cmd/understudy@latest":                                                         "interop/product/release installs the module from a folder and from a repository",
	"understudy status --admin-url https://mq1.example.com:15672 --admin-ca /etc/understudy/ca.crt":                                "it is about another machine; cmd/internal/node speaks HTTPS",
	"sudo apt install ./understudy_*_amd64.deb":                                                                                    "interop/product/release installs the package in a root of its own",
	"echo 'PASSWORD' | sudo install -m 640 -g understudy /dev/stdin /etc/understudy/first-password":                                "likewise",
	"export UNDERSTUDY_USER=admin:PASSWORD UNDERSTUDY_AMQP_URL=amqp://admin:PASSWORD@localhost/":                                   "likewise",
	"sudo dnf install ./understudy-*.x86_64.rpm":                                                                                   "likewise",
	"docker load -i understudy_*_linux_amd64_image.tar":                                                                            "it needs an engine; interop/product/release runs the image without one",
	"UNDERSTUDY_VERSION=VERSION UNDERSTUDY_PASSWORD=PASSWORD docker compose up -d":                                                 "it needs an engine; interop/product/compose starts the file's nodes without one",
	"kubectl create secret generic understudy --from-literal=password=PASSWORD":                                                    "it needs Kubernetes; interop/product/compose starts the chart's nodes without it",
	"understudy migrate check http://rabbit.example:15672 --user admin:PASSWORD":                                                   "it is about another machine; cmd/internal/migrate checks one",
	"docker run -d --name jaeger -p 4318:4318 -p 16686:16686 jaegertracing/jaeger":                                                 "it needs an engine; interop/faults/tracing builds Jaeger",
	"ssh -N -L 15672:localhost:15672 10.0.0.1":                                                                                     "it is about another machine",
	"make release VERSION=0.2.0":                                                                                                   "interop/product/release makes one",
	"understudy members remove 3":                                                                                                  "it is about several machines; interop/faults/long replaces a node",
	"understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com":                                                     "it needs RabbitMQ; interop/rabbitmq/bridges follows one",
	"understudy migrate follow --from amqp://USER:PASSWORD@rabbit.example.com --finish":                                            "likewise",
	`understudy parameters set federation-upstream paris '{"uri": "amqp://USER:PASSWORD@paris.example.com"}'`:                      "it is about another machine; cmd/internal/node federates two brokers",
	"rabbitmqadmin export definitions.json":                                                                                        "it needs RabbitMQ, which interop/rabbitmq/tools starts",
	"understudy link plan          # can it take over now, and what would be lost?":                                                "it takes two clusters; interop/faults/standby has them",
	`understudy link rejoin --data /var/lib/understudy/data --source 10.0.1.1:7500 --link-token-file /etc/understudy/link.token \`: "likewise",
	"understudy link lost-tail --data /var/lib/understudy/data.former-20270301T120000 --admin-url http://10.0.1.1:15672":           "likewise",
}

// says is what a block has to print for its page to be true, by its first line.
var says = map[string]string{
	"bin/understudy queues add hello": "Hello World!\n",
	"understudy queues add hello":     "Hello World!\n",
	"understudy queues add orders":    "one book\n",
	`understudy queues add events --arguments '{"x-queue-type": "stream", "x-max-age": "7D"}'`: "one\ntwo\ntwo\n",
	"import pika":            "Hello World!",
	"understudy link status": "primary",
	"understudy recover --data /var/lib/understudy/data --force-new-cluster": "by itself",
}

// instead are commands that do here what a block's do in a clone.
var instead = map[string]string{"make run": "understudy serve"}

// before are commands that bring about what a block is for.
var before = map[string]string{
	"understudy queues move dead --back --dry-run":                           "understudy queues add dead",
	"understudy queues pause orders":                                         "understudy queues add orders",
	"understudy recover --data /var/lib/understudy/data --force-new-cluster": "kill $(jobs -p); wait; mkdir var; mv understudy-data var/data",
}

var samples = map[string]sample{
	`s, err := resume.Dial(ctx, resume.Options{URLs: []string{"amqp://10.0.0.1", "amqp://10.0.0.2", "amqp://10.0.0.3"}})`: {
		imports: []string{`"context"`, `amqp "github.com/rabbitmq/amqp091-go"`, `"github.com/understudy-mq/understudy/session/resume"`},
		given:   "ctx, order := context.Background(), []byte{}",
	},
	"ctx := context.Background()": {imports: []string{`"context"`, `"fmt"`, `"github.com/Azure/go-amqp"`}, runs: true},
}

func TestEveryPageDoesWhatItSays(t *testing.T) {
	all, err := pages()
	if err != nil {
		t.Fatal(err)
	}
	met := map[string]bool{}
	for page, blocks := range all {
		t.Run(page, func(t *testing.T) { follow(t, blocks, met) })
	}
	for _, list := range []map[string]string{elsewhere, says, instead, before} {
		for first := range list {
			if !met[first] {
				t.Errorf("no page has a block that begins with %q", first)
			}
		}
	}
}

// follow does what a page says, from its top.
func follow(t *testing.T, blocks []block, met map[string]bool) {
	var s *shell
	for _, b := range blocks {
		first := b.first()
		met[first] = true
		if elsewhere[first] != "" {
			tryFlags(t, b.text)
			continue
		}
		if b.language == "yaml" {
			tryFile(t, b.text)
			continue
		}
		text := b.text
		if other := instead[first]; other != "" {
			text = other + "\n"
		}
		if s == nil {
			s = newShell(t)
			if !strings.Contains(text, "understudy serve") {
				s.run("understudy serve\n")
			}
		}
		switch b.language {
		case "sh":
		case "python":
			text = s.python(text)
		case "go":
			text = s.program(samples[first], text)
		default:
			t.Fatalf("nothing runs a block in %q", b.language)
		}
		if line := before[first]; line != "" {
			s.tell(line)
		}
		if out := s.run(text); !strings.Contains(out, says[first]) {
			t.Errorf("%s\nprinted no %q:\n%s", text, says[first], out)
		}
	}
}

// tryFlags looks whether the program knows the flags of a block's commands.
func tryFlags(t *testing.T, text string) {
	t.Helper()
	text = strings.ReplaceAll(text, "\\\n", " ")
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(strings.TrimSpace(line), " #")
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

// tryFile has the program read a file of settings.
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
