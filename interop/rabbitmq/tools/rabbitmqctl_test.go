//go:build interop

package tools

import (
	"flag"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var recordCtl = flag.Bool("record-ctl", false, "replace the recorded transcript of RabbitMQ's command-line tools")

// The same commands run with RabbitMQ's tools and with Understudy's stand-in for them. Both must
// print the recorded output that make ci expects.
func TestRabbitmqctlAndItsStandInPrintTheSameTranscript(t *testing.T) {
	t.Run("RabbitMQ", func(t *testing.T) {
		r := harness.StartRabbitMQ4(t, "rabbitmq_federation")
		checkSession(t, r.URL, append(r.ToolEnv(), "NODE=tools@localhost"), *recordCtl)
	})
	t.Run("Understudy", func(t *testing.T) {
		n, links := harness.Start(t, harness.Options{}).Node(1), t.TempDir()
		for _, name := range []string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins"} {
			if err := os.Symlink(harness.Binary(t), filepath.Join(links, name)); err != nil {
				t.Fatal(err)
			}
		}
		checkSession(t, n.URL(),
			[]string{"PATH=" + links + ":" + os.Getenv("PATH"), "UNDERSTUDY_DATA=" + n.Data, "NODE=understudy@1"}, false)
	})
}

func checkSession(t *testing.T, broker string, env []string, record bool) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn, err := amqp.DialConfig(broker, amqp.Config{Properties: amqp.Table{"connection_name": "worker"}})
	must(err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(err)
	_, err = ch.QueueDeclare("live", true, false, false, false, nil)
	must(err)
	_, err = ch.Consume("live", "tag", false, false, false, false, nil)
	must(err)

	data, err := filepath.Abs("../../../cmd/internal/tools/ctl/testdata")
	must(err)
	u, err := url.Parse(broker)
	must(err)
	script := exec.Command("bash", filepath.Join(data, "session.sh"))
	script.Dir, script.Env = t.TempDir(), append(env, "PORT="+u.Port())
	transcript, err := script.Output()
	must(err)
	recorded := filepath.Join(data, "rabbitmq.txt")
	got := filepath.Join(script.Dir, "transcript")
	if record {
		got = recorded
	}
	must(os.WriteFile(got, transcript, 0o644))
	if difference, err := exec.Command("diff", "-u", recorded, got).CombinedOutput(); err != nil {
		t.Errorf("the transcript differs from the recorded one:\n%s", difference)
	}
}
