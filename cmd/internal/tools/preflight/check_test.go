package preflight

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
	"github.com/understudy-mq/understudy/core/entry"
)

// tablesOfTheManual returns the lines of rows.txt for each release.
func tablesOfTheManual(t *testing.T) map[string][]string {
	link, tables := regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`), map[string][]string{}
	for _, page := range []string{"CHANGELOG.md", "docs/upgrade.md"} {
		path, err := manual.FromRoot(page)
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		release := ""
		for line := range strings.SplitSeq(link.ReplaceAllString(string(text), "$1"), "\n") {
			if version, ok := strings.CutPrefix(line, "## Before you upgrade from "); ok {
				release = version
				tables[release] = nil // the newest release may have no rows yet
			} else if strings.HasPrefix(line, "#") {
				release = ""
			}
			if release != "" && strings.HasPrefix(line, "| ") && !strings.HasPrefix(line, "| If you have |") {
				tables[release] = append(tables[release], release+"\t"+strings.ReplaceAll(strings.Trim(line, "| "), " | ", "\t"))
			}
		}
	}
	return tables
}

func TestTheRowsAreThoseInTheManual(t *testing.T) {
	tables := tablesOfTheManual(t)
	var lines []string
	for _, release := range slices.Sorted(maps.Keys(tables)) {
		lines = append(lines, tables[release]...)
	}
	manual.Check(t, "cmd/internal/tools/preflight/rows.txt", "rows", strings.Join(lines, "\n"))
	if len(tables) != entry.Level-1 {
		t.Errorf("the manual has %d tables, but each feature level before the newest needs one", len(tables))
	}
}

func TestEveryRowHasARuleOfItsOwn(t *testing.T) {
	unused := map[string]bool{}
	for _, table := range rules {
		for _, r := range table {
			unused[r.id] = true
		}
	}
	rows := rowsFrom(0)
	for _, row := range rows {
		found := rulesOf(row)
		if len(found) != 1 || !unused[found[0].id] {
			t.Errorf("rules.go needs exactly one rule, with an id of its own, for the row %q of %s", row.Have, row.From)
			continue
		}
		delete(unused, found[0].id)
	}
	if len(unused) > 0 {
		t.Errorf("the manual has no rows for the rules %q", slices.Sorted(maps.Keys(unused)))
	}
	if want := len(slices.Concat(slices.Collect(maps.Values(tablesOfTheManual(t)))...)); len(rows) != want {
		t.Errorf("the command has %d rows, and the manual %d", len(rows), want)
	}
}

// responses is a Source. It has the JSON texts of routes, by their last element.
type responses map[string]string

func (r responses) Fetch(path string, v any) error {
	path, _, _ = strings.Cut(path, "?")
	text, ok := r[path[strings.LastIndexByte(path, '/')+1:]]
	if !ok {
		return fmt.Errorf("%s does not exist", path)
	}
	return json.Unmarshal([]byte(text), v)
}

// at returns an empty cluster with a feature level, and replaces some of its responses.
func at(level int, changes responses) responses {
	all := responses{
		"definitions": defined(`"users":[]`), "queues": "[]", "bindings": "[]", "sessions": "[]",
		"link": fmt.Sprintf(`{"role":"primary","level":{"now":%d,"members":%[1]d}}`, level),
	}
	if level >= entry.LevelReports {
		all["settings"] = "[" + node("a") + "]"
	}
	maps.Copy(all, changes)
	return all
}

func defined(sections string) string { return `{"product_name":"Understudy",` + sections + `}` }

// node returns a node's settings. Each given one has the form NAME=VALUE.
func node(name string, given ...string) string {
	list := []string{`{"name":"history-bytes","origin":"default"}`, `{"name":"report-readers","origin":"default"}`}
	for _, setting := range given {
		key, value, _ := strings.Cut(setting, "=")
		list = append(list, fmt.Sprintf(`{"name":%q,"value":%q,"origin":"a flag"}`, key, value))
	}
	return fmt.Sprintf(`{"node":%q,"settings":[%s]}`, name, strings.Join(list, ","))
}

func withNodes(nodes ...string) responses {
	return responses{"settings": "[" + strings.Join(nodes, ",") + "]"}
}

func verdicts(t *testing.T, from Source) map[string]string {
	t.Helper()
	report, err := Check(from)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, row := range report.Rows {
		all[row.ID] = strings.TrimSpace(row.Verdict + " " + strings.Join(row.Objects, "; "))
	}
	return all
}

func TestAnEmptyClusterGetsTheTablesFromItsLevelOn(t *testing.T) {
	tables := tablesOfTheManual(t)
	releases := slices.Sorted(maps.Keys(tables))
	for level := 1; level <= entry.Level; level++ {
		want := 0
		for _, release := range releases[level-1:] {
			want += len(tables[release])
		}
		got := verdicts(t, at(level, nil))
		if len(got) != want || strings.Contains(fmt.Sprint(got), Applies) {
			t.Errorf("level %d: %d rows, want %d: %v", level, len(got), want, got)
		}
	}
}

func TestEachRuleNamesItsObjects(t *testing.T) {
	const rabbitMQ = "rabbitmq-config=true"
	const trace = `[{"vhost":"v","source":"amq.rabbitmq.trace","destination":"q","destination_type":"queue"}]`
	const toExchange = `[{"vhost":"v","source":"amq.rabbitmq.log","destination":"amq.rabbitmq.trace","destination_type":"exchange"}]`
	const selected = `[{"destination":"q","destination_type":"queue","arguments":{"x-selector":"a"}}]`
	const alternate = `"arguments":{"alternate-exchange":"amq.qpid"}`
	const twice = `{"vhost":"v","source":"x","destination":"q","destination_type":"queue"}`
	queue := func(fields string) string { return `[{"vhost":"v","name":"q",` + fields + `}]` }
	section := func(name, fields string) responses {
		return responses{"definitions": defined(`"` + name + `":` + queue(fields))}
	}
	login := func(name, value string) responses {
		return responses{"definitions": defined(`"global_parameters":[{"name":"` + name + `","value":` + value + `}]`)}
	}
	merged := func(a, b responses) responses {
		maps.Copy(a, b)
		return a
	}
	shovel := func(uri string) responses {
		return section("parameters", `"component":"shovel","value":{"src-uri":"`+uri+`","src-queue":"q"}`)
	}
	loader := responses{"definitions": defined(`"users":[{"name":"--load-definitions"}]`)}
	session := responses{"sessions": `[{"vhost":"v","user":"u"},{"vhost":"v","user":"u"}]`}
	hash := responses{"definitions": defined(`"exchanges":[{"vhost":"v","name":"x","type":"x-consistent-hash","durable":true}]`)}
	for _, c := range []struct {
		id      string
		level   int
		changes responses
		want    string
	}{
		{"arguments-by-type", 1, responses{"queues": queue(`"arguments":{"x-delivery-limit":3}`)}, "applies queue 'q' in vhost 'v'"},
		{"arguments-by-type", 1, responses{"queues": queue(`"arguments":{"x-delivery-limit":3,"x-queue-type":"quorum"}`)}, "clear"},
		{"unknown-policy-keys", 1, section("policies", `"definition":{"odd":1}`), "applies policy 'q' in vhost 'v'"},
		{"unknown-policy-keys", 1, section("policies", `"definition":{"max-length":1}`), "undecided"},
		{"quorum-rules", 1, responses{"queues": queue(`"arguments":{"x-queue-type":"quorum"}`)}, "undecided queue 'q' in vhost 'v'"},
		{"binding-selectors", 1, responses{"bindings": selected}, "applies queue 'q'"},
		{"routes-to-announcements", 2, section("exchanges", alternate), "applies exchange 'q' in vhost 'v'"},
		{"websocket-text", 4, withNodes(node("a", "mqtt=:1"), node("b", "web-stomp=:1")), "undecided node 'b'"},
		{"shovel-stream", 2, merged(shovel("amqp://"), responses{"queues": queue(`"type":"stream"`)}), "applies shovel 'q' in vhost 'v'"},
		{"shovel-stream", 2, shovel("amqp://far"), "undecided shovel 'q' in vhost 'v'"},
		{"shovel-stream", 2, shovel("amqp://"), "clear"},
		{"bridge-owner", 2, section("parameters", `"component":"federation-upstream"`), "undecided upstream 'q' in vhost 'v'"},
		{"sync-prefetch", 2, section("policies", `"definition":{"link-confirm":"sync"}`), "applies policy 'q' in vhost 'v'"},
		{"login-parameters", 2, login("ldap", "1"), "applies global parameter 'ldap'"},
		{"oauth-sessions", 3, merged(login("oauth2", "{}"), session), "undecided user 'u' in vhost 'v'"},
		{"oauth-sessions", 3, session, "clear"},
		{"ldap-pattern", 3, login("ldap", `{"user_dn_pattern":"cn=x"}`), "applies global parameter 'ldap'"},
		{"ldap-local", 3, login("ldap", `{"authorization":"local"}`), "applies global parameter 'ldap'"},
		{"ldap-local", 3, login("ldap", `{"authorization":"groups"}`), "clear"},
		{"deduplication", 3, section("policies", `"definition":{"x-message-deduplication":true}`), "applies policy 'q' in vhost 'v'"},
		{"deduplication", 3, responses{"queues": queue(`"arguments":{"x-message-deduplication":false}`)}, "clear"},
		{"definitions-user", 3, loader, "applies user '--load-definitions'"},
		{"report-queues", 3, responses{"bindings": trace}, "applies queue 'q' in vhost 'v'"},
		{"forwarded-reports", 3, responses{"bindings": trace}, "clear"},
		{"forwarded-reports", 3, responses{"bindings": toExchange}, "undecided exchange 'amq.rabbitmq.trace' in vhost 'v'"},
		{
			"forwarded-reports", 3,
			responses{"bindings": trace, "queues": queue(`"effective_policy_definition":{"dead-letter-exchange":""}`)},
			"applies queue 'q' in vhost 'v'",
		},
		{"routes-to-reports", 3, responses{"bindings": toExchange}, "applies exchange 'amq.rabbitmq.log' in vhost 'v'"},
		{"history-size", 3, nil, "undecided all nodes"},
		{"history-size", 4, withNodes(node("a", "history-bytes=1"), node("b", "history-hours=0"), node("c")), "undecided node 'c'"},
		{"mqtt-topics", 4, withNodes(node("a", "mqtt=off"), node("b", "web-mqtt=:1")), "undecided node 'b'"},
		{"mqtt-topics", 4, withNodes(node("a"), `{"node":"b","error":"down"}`), "undecided node 'b', which did not answer"},
		{"cookie-cluster", 4, withNodes(node("a", rabbitMQ), node("b", rabbitMQ, "peer-tls-cert=c")), "undecided node 'a'"},
		{"cookie-single", 4, withNodes(node("a", rabbitMQ)), "undecided node 'a'"},
		{"cookie-single", 4, withNodes(node("a", rabbitMQ), node("b", rabbitMQ)), "clear"},
		{"discovery", 4, withNodes(node("a", "rabbitmq-ignore=cluster_formation.peer_discovery_backend")), "applies node 'a'"},
		{"hashing", 4, hash, "undecided exchange 'x' in vhost 'v'"},
		{"hashing", 4, merged(responses{"bindings": "[" + twice + "," + twice + "]"}, hash), "applies exchange 'x' in vhost 'v'"},
		{"hashing", 4, section("exchanges", `"type":"x-modulus-hash"`), "applies exchange 'q' in vhost 'v'"},
		{"message-groups", 4, responses{"queues": queue(`"arguments":{"x-message-group-key":"a"}`)}, "applies queue 'q' in vhost 'v'"},
		{"witness-restore", 4, withNodes(node("a", "witness=etcd://w")), "undecided node 'a'"},
		{"forced-promotion", 4, responses{"link": `{"role":"standby","level":{"now":4,"members":4}}`}, "undecided " + pair(&cluster{})[0]},
		{"forced-promotion", 4, nil, "clear"},
	} {
		if got := verdicts(t, at(c.level, c.changes))[c.id]; got != c.want {
			t.Errorf("%s with %v: got %q, want %q", c.id, c.changes, got, c.want)
		}
	}
}

func TestOnlyAUserWithTooManyParkedSessionsIsOverTheQuota(t *testing.T) {
	c := &cluster{sessions: slices.Repeat([]session{{User: "u", State: "detached"}}, 500_000)}
	if got := usersOverQuota(c); got != nil {
		t.Errorf("at the limit: %q", got)
	}
	c.sessions = append(c.sessions, c.sessions[0], session{User: "other", State: "detached"})
	if got := usersOverQuota(c); !slices.Equal(got, []string{"user 'u'"}) {
		t.Errorf("above the limit: %q", got)
	}
}

func TestAFailedRequestOrAnotherProductIsAnError(t *testing.T) {
	for route := range at(entry.LevelReports, nil) {
		from := at(entry.LevelReports, nil)
		delete(from, route)
		if _, err := Check(from); err == nil {
			t.Errorf("no error without the route %s", route)
		}
	}
	_, err := Check(at(1, responses{"definitions": `{"product_name":"RabbitMQ"}`}))
	if !strings.Contains(fmt.Sprint(err), "migrate check") {
		t.Errorf("RabbitMQ: %v", err)
	}
}

func TestTheVhostsWithoutAReplicationModeAreNamed(t *testing.T) {
	const policies = `{"vhost":"/","definition":{"link-confirm":"sync"}},{"vhost":"logs","definition":{"link-confirm":"async"}}`
	text := defined(`"vhosts":[{"name":"/"},{"name":"logs"},{"name":"shop"}],"policies":[` + policies + `]`)
	if got := verdicts(t, at(6, responses{"definitions": text}))["asynchronous-vhosts"]; got != Applies+" vhost 'shop'" {
		t.Error(got)
	}
}
