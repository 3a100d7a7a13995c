package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// placeholders has a value for each word of the commands' usage lines. Any other word in capitals is x, which names an object
// of every kind, or y for a command that deletes.
var placeholders = map[string]string{
	"oauth2|ldap": "ldap", "on|off": "on", "LEVEL": "info", "GROUP": "1", "OLD": "9", "COMPONENT": "federation-upstream",
	"ID=HOST:PEERPORT": "8=127.0.0.1:1", "NEW=HOST:PEERPORT": "7=127.0.0.1:1", "PASSWORD": "a-long-password", "HANDLE": "d1",
	"DEFINITION": `{"max-length":1000}`, "VALUE": `{"uri":"amqp://"}`, "FILE": "$FILE", "URL": "$URL", "PLACE": "$PLACE", "NEW": "copy",
	"LIMIT": "max-connections", "NUMBER": "1000",
}

// commandLines replaces the arguments of the commands that need more than their usage lines show.
var commandLines = map[string]string{
	"auth explain":           "x",
	"groups move":            "1 --cancel",
	"standby lost-tail":      "--data $PLACE",
	"vhosts move":            "x --to-group 1",
	"bench":                  "--duration 1s --warmup 0s",
	"consume":                "x --count 1",
	"publish":                "x body",
	"delayed cancel":         "--exchange x --all --yes",
	"delayed release":        "--exchange x --all --yes",
	"messages delete":        "x --id m --yes",
	"messages move":          "x --id m --to y --yes",
	"messages find":          "--id m",
	"migrate follow":         "--from amqp://127.0.0.1:1 --from-admin $URL",
	"migrate start":          "--from $AMQP --from-admin $URL",
	"migrate try":            "--from $AMQP --from-admin $URL",
	"migrate return delayed": "$URL --to $AMQP",
	"queues move":            "x --to y",
	"queues truncate":        "x --before-offset 0",
	"positions set":          "x x --offset 0",
	"retained delete":        "x",
	"nodes delete":           "9",
	"nodes drain":            "1 --cancel",
	"nodes promote":          "1",
	"nodes show":             "1",
	"nodes transfer-leader":  "1 1",
	"shovels set":            `x {"src-uri":"amqp://","src-queue":"y","dest-uri":"amqp://","dest-queue":"x"}`,
	"vhosts delete":          "y --yes",
}

// talkingCommands returns the arguments of every command below a path that talks to a node.
func (e environment) talkingCommands(t *testing.T, path ...string) (list [][]string) {
	help := e.ok(t, append([]string{"help"}, path...)...)
	if len(path) == 0 || strings.Contains(help, "Available Commands:") {
		for line := range strings.Lines(e.ok(t, slices.Concat([]string{"__complete"}, path, []string{""})...)) {
			if name, _, described := strings.Cut(line, "\t"); described && name != "help" && name != "context" {
				list = append(list, e.talkingCommands(t, append(slices.Clone(path), name)...)...)
			}
		}
		return list
	}
	if !regexp.MustCompile(`(?m)^ +--(admin|amqp)-url string`).MatchString(help) {
		return nil
	}
	name := strings.Join(path, " ")
	if line, ok := commandLines[name]; ok {
		return [][]string{append(path, strings.Fields(line)...)}
	}
	usage := regexp.MustCompile(`Usage:\n +understudy ` + name + `([^[\n]*)`).FindStringSubmatch(help)
	for word := range strings.FieldsSeq(usage[1]) {
		switch value, known := placeholders[word]; {
		case known:
			word = value
		case strings.HasPrefix(word, "--"):
		case strings.HasSuffix(name, " delete"):
			word = "y"
		default:
			word = "x"
		}
		path = append(path, word)
	}
	return [][]string{path}
}

// waiting matches a line of progress, the reason of pre-stop, and the broker that "migrate follow" cannot reach.
var waiting = regexp.MustCompile(`\.\.\. \(\d+s\)$|^waiting until .+: |^vhost '.+': amqp://`)

// endsOrExplains runs a command until it ends, or has said what it waits for. It returns the command's output.
func (e environment) endsOrExplains(t *testing.T, args []string) (output string, err error) {
	cmd := e.command(t, args...)
	cmd.Dir = t.TempDir()
	cmd.Stdin = strings.NewReader("a-long-password\n")
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err
	}
	waits := false
	for lines := bufio.NewScanner(pipe); !waits && lines.Scan(); {
		output += lines.Text() + "\n"
		waits = waiting.MatchString(lines.Text())
	}
	if waits {
		_ = cmd.Process.Kill()
	}
	_ = cmd.Wait()
	switch code := cmd.ProcessState.ExitCode(); {
	case waits:
	case code < 0:
		err = errors.New("it neither ends nor says what it waits for")
	case code == 2, strings.Contains(output, "required flag"):
		err = errors.New("its arguments are wrong: correct commandLines")
	case code > 0 && output == "":
		err = errors.New("it fails without a word")
	}
	return output, err
}

func TestEveryCommandEndsOrSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	commands := append(environment{}.talkingCommands(t),
		[]string{"ctl", "list_queues"}, []string{"ctl", "add_vhost", "z"}, []string{"ctl", "purge_queue", "x"})
	if len(commands) < 150 {
		t.Fatalf("only %d commands were found", len(commands))
	}
	for name, c := range map[string]struct {
		options harness.Options
		problem string
	}{
		"alarm":     {harness.Options{Args: []string{"--disk-free-min", "1000000GB"}}, "disk"},
		"no quorum": {harness.Options{Nodes: 3}, "no-leader"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := harness.Start(t, c.options)
			n := cluster.Node(1)
			e := environment{"UNDERSTUDY_ADMIN_URL=http://" + n.Admin, "UNDERSTUDY_AMQP_URL=" + n.URL()}
			for _, kind := range []string{"queues", "exchanges", "vhosts"} {
				e.ok(t, kind, "add", "x")
				e.ok(t, kind, "add", "y")
			}
			e.ok(t, "users", "add", "x", "a-long-password")
			for _, other := range cluster.Running()[1:] {
				other.Kill9()
			}
			hasProblem := func(ctx context.Context) error {
				problems, err := n.Problems(ctx)
				if err == nil && !slices.ContainsFunc(problems, func(p harness.Problem) bool { return strings.Contains(p.ID, c.problem) }) {
					err = fmt.Errorf("the problems are %v", problems)
				}
				return err
			}
			harness.Eventually(t, hasProblem)
			values := map[string]string{
				"FILE": write(t, "definitions.json", definitionsOf("imported")), "URL": "http://guest:guest@" + n.Admin,
				"PLACE": t.TempDir(), "AMQP": n.URL(),
			}
			var running sync.WaitGroup
			turns := make(chan struct{}, 32)
			for _, args := range commands {
				running.Go(func() {
					turns <- struct{}{}
					defer func() { <-turns }()
					args := strings.Fields(os.Expand(strings.Join(args, " "), func(name string) string { return values[name] }))
					output, err := e.endsOrExplains(t, args)
					if err != nil {
						t.Errorf("%v: %v\n%s", args, err, output)
					}
				})
			}
			running.Wait()
			harness.Eventually(t, hasProblem) // otherwise the later commands have met a healthy cluster
		})
	}
}
