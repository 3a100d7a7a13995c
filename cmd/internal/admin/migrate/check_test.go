package migrate

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// answers is a fake management API of RabbitMQ: response bodies by path.
type answers map[string]string

func (a answers) get(path string) ([]byte, error) {
	path, _, _ = strings.Cut(path, "?")
	if text, ok := a[path]; ok {
		return []byte(text), nil
	}
	return nil, errors.New("not found")
}

// with returns the API of an empty RabbitMQ, with the responses in change replacing the defaults.
func with(change answers) answers {
	a := answers{
		"/api/overview":    `{"rabbitmq_version":"3.10.8"}`,
		"/api/nodes":       `[{"enabled_plugins":["rabbitmq_management"]}]`,
		"/api/connections": `[]`,
		"/api/queues":      `[]`,
		"/api/consumers":   `[]`,
		"/api/exchanges":   `[]`,
		"/api/sessions":    `[]`,
		"/api/vhosts":      `[{"name":"/"}]`,
		"/api/definitions": `{"vhosts":[{"name":"/"}],"queues":[{"name":"good","vhost":"/","durable":true,"arguments":{}}]}`,
	}
	for path, text := range change {
		a[path] = text
	}
	return a
}

func check(t *testing.T, a answers) *Report {
	t.Helper()
	r, err := Check(a.get, management.DefinitionRules(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSupportedFeaturesAreNoBlockers(t *testing.T) {
	r := check(t, with(answers{"/api/connections": `[{"name":"c","protocol":"AMQP 0-9-1"},{"name":"d","protocol":"AMQP 1.0"},{"name":"e","protocol":"Direct 0-9-1"}]`}))
	if len(r.InTheWay)+len(r.Differs) > 0 || r.Version != "3.10.8" {
		t.Errorf("%+v", r)
	}
}

func TestEveryBlockerIsNamed(t *testing.T) {
	for want, a := range map[string]answers{
		"queue 's' in vhost '/' is a stream with 7 messages": {"/api/queues": `[{"name":"s","vhost":"/","type":"stream","messages":7}]`},
		"'ahead'": {
			"/api/definitions": `{"vhosts":[{"name":"/"}],"policies":[{"vhost":"/","name":"ahead","pattern":"^(a(?1)?b)$","apply-to":"queues","definition":{"max-length":1}}]}`},
		"unknown exchange type 'x-recent-history'": {
			"/api/definitions": `{"vhosts":[{"name":"/"}],"exchanges":[{"vhost":"/","name":"x","type":"x-recent-history","durable":true,"arguments":{}}]}`,
		},
		"2 clients (such as m1) over stream": {
			"/api/connections": `[{"name":"m1","protocol":"stream"},{"name":"m2","protocol":"stream"}]`},
		"LDAP authentication": {"/api/nodes": `[{"enabled_plugins":[]},{"enabled_plugins":["rabbitmq_auth_backend_ldap"]}]`},
	} {
		r := check(t, with(a))
		if len(r.InTheWay) != 1 || !strings.Contains(r.InTheWay[0].What, want) || r.InTheWay[0].Remedy == "" {
			t.Errorf("%+v, want %q alone", r.InTheWay, want)
		}
	}
}

func TestEachDifferenceIsFoundWhereItMatters(t *testing.T) {
	const queues = `{"name":"a","vhost":"/","durable":false},
		{"name":"b","vhost":"/","durable":true,"arguments":{"x-overflow":"reject-publish"}},
		{"name":"c","vhost":"/","durable":true,"auto_delete":true},
		{"name":"d","vhost":"/","durable":true,"arguments":{"x-queue-type":"quorum","x-max-priority":3}},
		{"name":"e","vhost":"/","durable":true,"arguments":{"x-max-priority":3,"x-max-length":5}},
		{"name":"f","vhost":"/","durable":true,"arguments":{"x-message-deduplication":true}}`
	const exchanges = `{"name":"h","vhost":"/","type":"x-message-deduplication","arguments":{"x-cache-size":5}},
		{"name":"i","vhost":"/","type":"x-delayed-message","arguments":{"x-delayed-type":"fanout"}},
		{"name":"j","vhost":"/","type":"x-local-random"},
		{"name":"m","vhost":"/","type":"x-modulus-hash"},
		{"name":"unbound","vhost":"/","type":"x-consistent-hash"}`
	const bindings = `{"source":"m","vhost":"/","destination":"a","destination_type":"queue"},
		{"source":"m","vhost":"/","destination":"b","destination_type":"queue"}`
	const policies = `{"name":"g","vhost":"/","pattern":"^g","apply-to":"queues","definition":{"x-message-deduplication":true}},
		{"name":"k","vhost":"/","pattern":"(?<!a)b","apply-to":"all","definition":{"max-length":1}},
		{"name":"l","vhost":"/","pattern":".","apply-to":"all","definition":{"ha-mode":"all"}}`
	r := check(t, with(answers{
		"/api/definitions": `{"vhosts":[{"name":"/"}],"queues":[` + queues +
			`],"exchanges":[` + exchanges + `],"policies":[` + policies + `],"bindings":[` + bindings + `]}`,
	}))
	if len(r.InTheWay) > 0 || len(r.Differs) != len(differences) {
		t.Fatalf("%+v", r)
	}
	for i, f := range r.Differs {
		if name := "('" + string(rune('a'+i)) + "' in vhost '/')"; !strings.Contains(f.What, "1 "+differences[i].what) ||
			!strings.Contains(f.What, name) {
			t.Errorf("%q, want %s", f.What, name)
		}
	}
}

func TestBridgesTheFirehoseAndUnknownPluginsAreNamed(t *testing.T) {
	r := check(t, with(answers{
		"/api/vhosts": `[{"name":"/","tracing":true}]`,
		"/api/nodes":  `[{"enabled_plugins":["rabbitmq_shovel","rabbitmq_event_exchange","acme_stamp"]}]`,
		"/api/definitions": `{"vhosts":[{"name":"/"}],"parameters":[
			{"component":"shovel","vhost":"/","name":"s","value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://localhost","dest-queue":"b"}},
			{"component":"federation-upstream","vhost":"/","name":"u","value":{"uri":"amqp://far","trust-user-id":true}}]}`,
	}))
	want := []string{"shovel 's'", "connects to localhost", "federation-upstream 'u'", "trust-user-id", "firehose", "acme_stamp"}
	if !slices.EqualFunc(r.Differs, want, func(f Finding, part string) bool { return strings.Contains(f.What, part) }) {
		t.Errorf("%+v, want %q", r.Differs, want)
	}
}

func TestClientsAreCountedAndComparedWithTheTestedLibraries(t *testing.T) {
	const pika = `{"name":"p","protocol":"AMQP 0-9-1","client_properties":{"product":"Pika Python Client Library","version":"1.2.0"}}`
	r := check(t, with(answers{"/api/connections": `[{"name":"x","protocol":"AMQP 0-9-1","client_properties":{"product":7}},` + pika + `,` + pika + `,
		{"name":"n","protocol":"AMQP 0-9-1","client_properties":{"product":"RabbitMQ","platform":".NET","version":"6"}}]`}))
	want := []Client{{"Pika Python Client Library", "1.2.0", 2, "pika 1.4.4"}, {"RabbitMQ (.NET)", "6", 1, ""}, {"does not say", "", 1, ""}}
	if !slices.Equal(r.Clients, want) {
		t.Errorf("%+v", r.Clients)
	}
}

func TestTheListOfTestedLibrariesMatchesTheTests(t *testing.T) {
	list, err := os.ReadFile("../../../../interop/README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range tested {
		if row := "\n| " + x.client + " | " + x.version + " |"; !strings.Contains(string(list), row) {
			t.Errorf("interop/README.md has no %s %s", x.client, x.version)
		}
	}
}

func TestMoreMessagesTakeLonger(t *testing.T) {
	r := check(t, with(answers{"/api/queues": `[{"name":"q","vhost":"/","messages":600000,"message_bytes":1},{"name":"r","vhost":"/","messages":1}]`}))
	if r.Messages != 600_001 || r.Duration().Seconds() != 120 {
		t.Errorf("%d messages take %v", r.Messages, r.Duration())
	}
}

func TestLoginPluginsAreBlockersUntilTheirSettingsAreTranslated(t *testing.T) {
	a := with(answers{"/api/nodes": `[{"enabled_plugins":["rabbitmq_auth_backend_ldap","rabbitmq_auth_backend_oauth2","rabbitmq_auth_backend_cache"]}]`})
	if r := check(t, a); len(r.InTheWay) != 2 || len(r.Differs) > 0 || !strings.Contains(r.InTheWay[1].Remedy, "--rabbitmq-conf") {
		t.Errorf("without the file: %+v", r)
	}
	const oauth = "auth_oauth2.resource_server_id = mq\nauth_oauth2.issuer = https://sso.example.org\n"
	r, err := Check(a.get, management.DefinitionRules(), translated(t, oauth))
	if err != nil || len(r.InTheWay) > 0 || len(r.Differs) != 3 || !strings.Contains(r.Differs[0].What, "LDAP") ||
		r.Logins.Parameters["oauth2"] == nil {
		t.Errorf("with OAuth 2 alone: %+v, %v", r, err)
	}
	r, err = Check(a.get, management.DefinitionRules(), translated(t, oauth+"auth_ldap.queries.tags = []\n"))
	if err != nil || !slices.ContainsFunc(r.InTheWay, func(f Finding) bool { return strings.Contains(f.What, "auth_ldap.queries.tags") }) {
		t.Errorf("with a query: %+v, %v", r, err)
	}
}

func translated(t *testing.T, text string) *rabbitkeys.Result {
	t.Helper()
	conf, err := rabbitkeys.Translate(rabbitfile.Skim(text), rabbitkeys.Node{})
	if err != nil {
		t.Fatal(err)
	}
	return conf
}

func TestEveryKeyOfTheConfigurationIsInTheReport(t *testing.T) {
	conf := translated(t, "proxy_protocol = true\nvhost_max = 5\nnet_ticktime = 9\nmanagement.path_prefix = /mq\ndefault_pass = hunter2")
	r, err := Check(with(nil).get, management.DefinitionRules(), conf)
	if err != nil || len(r.InTheWay) != 1 || len(r.Differs) != 1 {
		t.Fatalf("%+v, %v", r, err)
	}
	const want = "proxy_protocol (rabbitmq.conf, line 1) vhost_max (rabbitmq.conf, line 2) [net_ticktime] map[admin-path-prefix:/mq]\n"
	if got := fmt.Sprintln(r.InTheWay[0].What, r.Differs[0].What, r.Ignored, r.Settings); got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

func TestMQTTAndSTOMPClientsAreNoBlockers(t *testing.T) {
	r := check(t, with(answers{
		"/api/connections": `[{"name":"m","protocol":"MQTT 3-1-1"},{"name":"s","protocol":"Web STOMP 1.2"}]`,
		"/api/nodes":       `[{"enabled_plugins":["rabbitmq_mqtt","rabbitmq_web_stomp"]}]`,
	}))
	for _, want := range []string{"set mqtt to on", "set stomp to on", "set web-stomp to on", "retained messages"} {
		if got := fmt.Sprint(r.Differs); len(r.InTheWay) > 0 || !strings.Contains(got, want) || strings.Contains(got, "no such plugin") {
			t.Errorf("blockers %v and differences %s, want only differences with %q", r.InTheWay, got, want)
		}
	}
}
