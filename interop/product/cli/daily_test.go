package cli

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// operator has a running node. Each check prepares its objects over HTTP or AMQP, so that it fails
// only for its own subcommand.
type operator struct {
	environment
	node  *harness.Node
	token string
}

func TestTheCommandLineCoversAnOperatorsDailyTasks(t *testing.T) {
	t.Parallel()
	token := write(t, "token", "a-token-for-backups\n")
	n := harness.Start(t, harness.Options{Nodes: 1, LinkTokens: token, Args: []string{"--groups", "1"}}).Node(1)
	o := operator{environment{"UNDERSTUDY_ADMIN_URL=http://" + n.Admin, "UNDERSTUDY_AMQP_URL=" + n.URL(), "TZ=UTC"}, n, token}
	for name, check := range map[string]func(*testing.T){
		"import summary": o.importSummary, "import progress": o.importProgress, "dry run keys": o.dryRunKeys,
		"migrate size": o.migrateSize, "migrate shovel": o.migrateShovel,
		"exchanges add": o.exchanges, "bindings add": o.bindings, "queues show": o.showQueue, "version": o.version,
		"client names": o.clientNames, "restore at": o.restoreAt, "durations": o.durations, "lists of one vhost": o.listsOfOneVhost,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(t)
		})
	}
}

func definitionsOf(vhost string) string {
	return strings.ReplaceAll(`{
  "vhosts": [{"name": "VHOST"}],
  "exchanges": [{"vhost": "VHOST", "name": "orders", "type": "topic", "durable": true}],
  "queues": [{"vhost": "VHOST", "name": "all", "durable": true}],
  "bindings": [
    {"vhost": "VHOST", "source": "orders", "destination": "all", "destination_type": "queue", "routing_key": "order.*"},
    {"vhost": "VHOST", "source": "orders", "destination": "all", "destination_type": "queue", "routing_key": "#", "arguments": {"a": 1}}
  ]
}
`, "VHOST", vhost)
}

func (o operator) importSummary(t *testing.T) {
	file := write(t, "definitions.json", definitionsOf("summary"))
	matches(t, o.ok(t, "definitions", "import", file), `5 created \(2 bindings, 1 exchange, 1 queue, 1 vhost\), 0 changed, 0 unchanged`)
	matches(t, o.ok(t, "definitions", "import", file), `0 created, 0 changed, 5 unchanged`)
	matches(t, o.ok(t, "definitions", "import", file, "--json"), `^\{"made":\[\],"changed":\[\],"left":5,"left_out":\[\]\}$`)
	matches(t, o.ok(t, "queues", "list", "--vhost", "summary"), `^summary all`)
	file = write(t, "definitions.json", `{"queues": [{"name": "good"}, {"name": "bad", "arguments": {"x-max-length": -1}}]}`)
	matches(t, o.ok(t, "definitions", "import", file, "--vhost", "summary", "--skip-refused"),
		`1 created \(1 queue\)`, `^1 skipped:\n.*x-max-length`)
}

// importProgress uses a server that responds only after the command has reported progress.
func (o operator) importProgress(t *testing.T) {
	reported := make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		select {
		case <-reported:
		case <-time.After(harness.Timeout):
		}
	}))
	defer slow.Close()
	cmd := o.command(t, "definitions", "import", write(t, "large.json", "{}"), "--admin-url", slow.URL)
	stderr, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	line, _ := bufio.NewReader(stderr).ReadString('\n')
	close(reported)
	_, _ = io.Copy(io.Discard, stderr)
	matches(t, line, `large.json \.\.\. \(\d+s\)`)
	must(t, cmd.Wait())
}

func (o operator) dryRunKeys(t *testing.T) {
	out := o.ok(t, "definitions", "import", "--dry-run", write(t, "definitions.json", definitionsOf("dry")))
	matches(t, out, `^make binding dry orders to queue all by order\.\*$`, `by # with \{"a":1\}$`)
	o.fails(t, 1, "queues", "list", "--vhost", "dry")
}

// checkRabbitMQ runs migrate check against a stand-in for RabbitMQ's management API.
func (o operator) checkRabbitMQ(t *testing.T) string {
	responses := map[string]string{
		"/api/overview": `{"rabbitmq_version":"4.2.5"}`, "/api/nodes": "[]", "/api/connections": "[]", "/api/vhosts": "[]",
		"/api/queues": `[{"name":"a","vhost":"/","type":"classic","messages":485,"message_bytes":9700}]`,
		"/api/definitions": `{"parameters":[{"component":"shovel","vhost":"/","name":"copy",
			"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}]}`,
	}
	rabbit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, responses[r.URL.Path]) }))
	defer rabbit.Close()
	return o.ok(t, "migrate", "check", rabbit.URL)
}

func (o operator) migrateSize(t *testing.T) {
	matches(t, o.checkRabbitMQ(t), `1 queue, 485 messages, 9\.5 KiB`)
}

func (o operator) migrateShovel(t *testing.T) {
	matches(t, o.checkRabbitMQ(t), `shovel 'copy'.*migrate import.*migrate bridges`)
}

func (o operator) exchanges(t *testing.T) {
	add := []string{"exchanges", "add", "a/b #", "--type", "topic", "--internal=yes", "--arguments", `{"alternate-exchange":"rest"}`}
	o.ok(t, add...)
	o.ok(t, add...)
	matches(t, o.ok(t, "exchanges", "list"), `^/ a/b # topic true false true$`)
	matches(t, o.ok(t, "exchanges", "list", "--json"), `"alternate-exchange":"rest"`)
	matches(t, o.fails(t, 1, "exchanges", "add", "a/b #", "--type", "fanout"), `inequivalent`)
	matches(t, o.fails(t, 2, "exchanges", "add", "x", "--arguments", "[1]"), `--arguments is not a JSON object such as`)
	o.ok(t, "bindings", "add", "a/b #", "amq.fanout", "--to-exchange")
	matches(t, o.fails(t, 1, "exchanges", "delete", "a/b #", "--if-unused"), `in use`)
	o.ok(t, "exchanges", "delete", "a/b #")
	o.fails(t, 1, "exchanges", "delete", "a/b #")
}

func (o operator) bindings(t *testing.T) {
	must(t, o.node.Put(t.Context(), "/api/queues/%2F/bound", "{}"))
	variants := [][]string{{"a/b.* %23~+"}, {}, {"--arguments", `{"id":9007199254740993}`}, {"--arguments", `{"id":9007199254740992}`}}
	run := func(action string, variant []string) []string {
		return append([]string{"bindings", action, "amq.topic", "bound"}, variant...)
	}
	for _, v := range variants {
		o.ok(t, run("add", v)...)
	}
	o.ok(t, "publish", "--exchange", "amq.topic", "a/b.* %23~+", "routed")
	matches(t, o.ok(t, "bindings", "list"), `^/ amq.topic a/b\.\* %23~\+ queue bound -$`, `bound \{"id":9007199254740993\}$`)
	for _, v := range variants {
		o.ok(t, run("delete", v)...)
		matches(t, o.fails(t, 1, run("delete", v)...), `no such binding`)
	}
	matches(t, o.fails(t, 1, "bindings", "add", "amq.topic", "missing"), `missing`)
}

// consume starts a consumer with a connection name and a session, and waits for one delivery.
func (o operator) consume(t *testing.T, queue, client string) {
	conn, err := amqp.DialConfig(o.node.URL(), amqp.Config{Properties: amqp.Table{"connection_name": client, "x-session-id": queue}})
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare(queue, true, false, false, false, amqp.Table{"x-max-length": 2000000})
	must(t, err)
	must(t, ch.QueueBind(queue, queue, "amq.direct", false, nil))
	deliveries, err := ch.Consume(queue, "worker", false, false, false, false, nil)
	must(t, err)
	o.ok(t, "publish", queue, "hello")
	select {
	case <-deliveries:
	case <-time.After(harness.Timeout):
		t.Fatal("no delivery")
	}
}

func (o operator) showQueue(t *testing.T) {
	o.consume(t, "shown", "viewer")
	matches(t, o.ok(t, "queues", "show", "shown"), `^ready 0$`, `^unacked 1$`, `"x-max-length":2000000`,
		`amq.direct shown queue shown`, `worker .* viewer$`)
	matches(t, o.ok(t, "queues", "show", "shown", "--json"), `"messages_unacknowledged":1`)
	matches(t, o.fails(t, 1, "queues", "show", "missing"), `missing`)
	o.ok(t, "queues", "add", "events", "--type", "stream")
	matches(t, o.ok(t, "queues", "show", "events"), `^type stream$`, `^next-offset 0$`)
}

func (o operator) version(t *testing.T) {
	if got, want := o.ok(t, "version"), o.ok(t, "--version"); got != want {
		t.Errorf("%q, want %q", got, want)
	}
	matches(t, o.ok(t, "version", "--json"), `"version":"[^"]+"`)
}

func (o operator) clientNames(t *testing.T) {
	o.consume(t, "named", "billing-7")
	for _, listing := range []string{"connections list", "consumers list", "sessions list", "sessions show named", "queues unacked named"} {
		matches(t, o.ok(t, strings.Fields(listing)...), ` CLIENT( |$)`, ` billing-7( |$)`)
	}
}

func (o operator) restoreAt(t *testing.T) {
	backups := t.TempDir()
	o.ok(t, "backup", "run", "--source", o.node.Link, "--link-token-file", o.token, "--to", backups)
	row := strings.Fields(strings.Split(o.ok(t, "backup", "list", "--from", backups), "\n")[1])
	until := row[3]
	typed := strings.NewReplacer("T", " ", "Z", "").Replace(until)
	out := o.ok(t, "restore", "--from", backups, "--data", filepath.Join(t.TempDir(), "data"), "--at", typed)
	matches(t, out, "is read as "+until, "from backup "+row[0])
	matches(t, o.fails(t, 2, "restore", "--from", backups, "--at", "01/02/2027"), `--at: "01/02/2027" is not a time such as`)
}

func (o operator) durations(t *testing.T) {
	matches(t, o.ok(t, "history", "--ago", "1 day", "--json"), `"step_seconds":60`)
	must(t, o.node.Put(t.Context(), "/api/queues/%2F/timeline", `{"arguments":{"x-queue-type":"stream"}}`))
	o.ok(t, "publish", "timeline", "recent")
	for _, offset := range []string{"2h", "1h30m", "2 days ago", "2020-01-01 12:00"} {
		matches(t, o.ok(t, "consume", "timeline", "--count", "1", "--offset", offset), `^recent$`)
	}
	matches(t, o.fails(t, 2, "history", "--ago", "long"), `expected a duration, such as`)
	matches(t, o.fails(t, 2, "audit", "--count", "many"), `expected a whole number, such as`)
}

func (o operator) listsOfOneVhost(t *testing.T) {
	for _, line := range []string{
		"vhosts add shop", "users add clerk secret", "users add outsider secret", "permissions set clerk a b c --vhost shop",
	} {
		o.ok(t, strings.Fields(line)...)
	}
	matches(t, o.ok(t, "users", "list", "--vhost", "shop"), `\ANAME.*\nclerk.*\nguest.*\n\z`)
	matches(t, o.ok(t, "permissions", "list", "--vhost", "shop"), `\AVHOST.*\nshop clerk a b c\nshop guest.*\n\z`)
	for _, listing := range []string{"permissions topic list", "parameters list", "shovels list"} {
		matches(t, o.ok(t, append(strings.Fields(listing), "--vhost", "shop", "--json")...), `\A\[\]$`)
		o.fails(t, 1, append(strings.Fields(listing), "--vhost", "missing")...)
	}
}
