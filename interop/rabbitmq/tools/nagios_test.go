//go:build interop

package tools

import (
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// plugins is the directory of Debian's Nagios plugins.
const plugins = "/usr/bin"

// checks lists calls of Nagios plugins with their expected output. The exit codes are 0 for OK, 1
// for warning, 2 for critical and 3 for unknown.
var checks = []struct {
	arguments, says string
	code            int
}{
	{"server", "Memory OK", 0},
	{"aliveness", "vhost: /", 0},
	{"objects", "Gathered Object Counts", 0},
	{"overview", "messages OK", 0},
	{"overview -w 1,1,1 -c 1000,1000,1000", "messages WARNING", 1},
	{"partition", "No Partitions", 0},
	{"watermark", "mem_alarm disk_free_alarm", 0},
	{"queue --queue t%2Fq", "messages OK", 0},
	{"queue --queue t%2Fq -w 1 -c 2", "messages CRITICAL", 2},
	{"queue --queue none", "Not Found", 2},
	{"connections", "connections OK (1) connections_notrunning OK (0)", 0},
}

func TestNagiosPluginsReportEachState(t *testing.T) {
	rabbit, amqp := harness.StartRabbitMQ(t)
	node := harness.Start(t, harness.Options{}).Node(1)
	for _, b := range []struct{ name, admin, amqp string }{{"understudy", "http://" + node.Admin, node.URL()}, {"RabbitMQ", rabbit, amqp}} {
		busy(t, b.amqp)
		overview, _ := get(t, b.admin, "/api/overview").(map[string]any)
		_, host, _ := strings.Cut(overview["node"].(string), "@")
		for _, c := range checks {
			words := strings.Split(c.arguments, " ")
			arguments := append([]string{
				"-H", "127.0.0.1", "--port", b.admin[strings.LastIndexByte(b.admin, ':')+1:], "--noproxy",
			}, words[1:]...)
			switch words[0] {
			case "server", "partition", "watermark": // these checks assume the node name rabbit@HOST
				if b.name == "RabbitMQ" {
					continue
				}
				arguments = append(arguments, "--node", host)
			}
			var code int
			run := func() string {
				out, err := exec.Command(filepath.Join(plugins, "check_rabbitmq_"+words[0]), arguments...).CombinedOutput()
				var exit *exec.ExitError
				if code = 0; errors.As(err, &exit) {
					code = exit.ExitCode()
				} else if err != nil {
					t.Fatal(err)
				}
				return string(out)
			}
			if out := untilItPrints(c.says, true, run); code != c.code || !strings.Contains(out, c.says) {
				t.Errorf("%s: check_rabbitmq_%s %s\nsays %swant %q and exit code %d, not %d",
					b.name, words[0], strings.Join(arguments, " "), out, c.says, c.code, code)
			}
		}
	}
}
