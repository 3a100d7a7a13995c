//go:build interop

package cuttlefish

import (
	"encoding/base64"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/interop/internal/conda"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var (
	seed    = flag.Uint64("seed", 1, "the seed of the random files")
	count   = flag.Int("files", 400, "the number of random files")
	rewrite = flag.Bool("rewrite", false, "record the parser's terms")
)

const recordedTerms = "../../../cmd/internal/config/rabbitkeys/testdata/terms-4.2.5.txt"

// variables are the environment variables that the files refer to.
var variables = []string{"PLAIN=from a variable", "NESTED=$(PLAIN)!"}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, path, text string) {
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o600))
}

// plugins returns the directory of RabbitMQ's plugins, which has the parser and the schemas.
func plugins(t *testing.T) string {
	server, err := conda.Install("rabbitmq-4.2.5", "lib/rabbitmq/sbin/rabbitmq-server", "rabbitmq-server=4.2.5")
	must(t, err)
	return filepath.Join(server, "../../plugins")
}

// oracle runs a command of testdata/oracle.escript.
func oracle(t *testing.T, command string, files []string) string {
	script, err := filepath.Abs("testdata/oracle.escript")
	must(t, err)
	bin := filepath.Join(plugins(t), "../../../bin")
	cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "escript"), append([]string{script, command}, files...)...)
	cmd.Dir = t.TempDir()
	write(t, filepath.Join(cmd.Dir, "file"), "text")
	cmd.Env = append([]string{"ERL_LIBS=" + plugins(t), "PATH=" + bin + ":" + os.Getenv("PATH"), "LC_ALL=C.UTF-8"}, variables...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

func TestTheRecordedTermsAreThoseOfRabbitMQsParser(t *testing.T) {
	schemas, err := filepath.Glob(filepath.Join(plugins(t), "*/priv/schema/*.schema"))
	must(t, err)
	terms := oracle(t, "schemas", schemas)
	if *rewrite {
		write(t, recordedTerms, terms)
	}
	recorded, err := os.ReadFile(recordedTerms)
	must(t, err)
	if string(recorded) != terms {
		t.Errorf("%s is outdated: run this test with -args -rewrite", recordedTerms)
	}
}

// author writes random files. Each sets default_pass, which may refer to the other keys.
type author struct{ *rand.Rand }

func (a author) pick(choices ...string) string { return choices[a.IntN(len(choices))] }

func (a author) text(references []string, more ...string) (text string) {
	pieces := append([]string{
		"a", "B7", "é", " ", "\t", "=", "\\", "\\n", "%", "$", "(", ")", "<<", "x>>y", ",", "[1]", "a\"b", "$(PLAIN)", "$( NESTED )",
	}, more...)
	for _, key := range references {
		pieces = append(pieces, "$("+key+")", "$( "+key+")")
	}
	for range 1 + a.IntN(4) {
		text += a.pick(pieces...)
	}
	return text
}

func (a author) value(references []string) string {
	switch a.IntN(8) {
	case 0, 1:
		return "'" + a.text(references, "#", "\n", "\nmotd_file = z") + "'"
	case 2, 3:
		return "'''" + a.pick("", "\n") + a.text(references, "#", "\n", "'", "\n# c\n") + a.pick("", "\n") + "'''"
	case 4:
		return a.pick("$(<secret)", "$(< more/secret)")
	}
	return a.text(references, "#", "'")
}

func (a author) line(key string, references ...string) string {
	space := func() string { return a.pick("", " ", " ", "\t ") }
	return a.pick("", "", "\n", "# it's a = b\n", " \t\n") +
		space() + key + space() + "=" + space() + a.value(references) + space() + a.pick("", "", "# c", "#'") + "\n"
}

func (a author) files() map[string]string {
	lines := []string{
		a.line("motd_file"), a.line("product.name", "motd_file"), a.line("cluster_name", "product.name"),
		a.line("default_pass", "cluster_name", "product.name"),
	}
	for range a.IntN(3) {
		include := a.pick("more/*.conf", "more/a.conf # c", "missing.conf")
		lines = append(lines, a.pick(a.line("default_pass"), "include "+include+"\n"))
	}
	a.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	return map[string]string{
		"rabbitmq.conf": strings.Join(lines, ""),
		"more/a.conf":   a.line(a.pick("default_pass", "cluster_name"), "motd_file"),
		"more/b.conf":   a.pick("", a.line("product.name"), "include a.conf\n"),
		"secret":        a.text(nil, "#", "'") + a.pick("", "\n"),
		"more/secret":   a.text(nil) + "\n",
	}
}

// password returns the password that a node reads from a file.
func password(t *testing.T, path string) string {
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), "serve", "--config", path, "--print-config", "--show-secrets")
	cmd.Dir = filepath.Dir(path)
	cmd.Env = append([]string{"SYS_PREFIX=" + cmd.Dir}, variables...)
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		return "refused: " + complaints.String()
	}
	var settings struct {
		Password string `yaml:"default-pass"`
	}
	must(t, yaml.Unmarshal(out, &settings))
	return settings.Password
}

func TestRandomFilesGiveTheValueThatRabbitMQReads(t *testing.T) {
	a := author{rand.New(rand.NewPCG(*seed, 0))}
	dir := t.TempDir()
	var paths []string
	var written []map[string]string
	for i := range *count {
		written = append(written, a.files())
		for name, text := range written[i] {
			write(t, filepath.Join(dir, fmt.Sprint(i), name), text)
		}
		paths = append(paths, filepath.Join(dir, fmt.Sprint(i), "rabbitmq.conf"))
	}
	compared := 0
	for i, answer := range strings.Split(oracle(t, "files", paths), "\n") {
		if answer == "refused" || answer == "" { // a node refuses an empty password
			continue
		}
		want, err := base64.StdEncoding.DecodeString(answer)
		must(t, err)
		compared++
		if got := password(t, paths[i]); got != string(want) {
			t.Errorf("-seed %d, file %d: got %q, want %q from %q", *seed, i, got, want, written[i])
		}
	}
	t.Logf("RabbitMQ accepts %d of %d files", compared, *count)
	if compared < *count/3 {
		t.Error("too few files were compared")
	}
}
