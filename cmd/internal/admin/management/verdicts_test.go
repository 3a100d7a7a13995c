package management_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/cmd/internal/testing/entrances"
)

// tableOperations returns the operations that the permission tests try through every protocol and
// API, deletions last.
func tableOperations() (list []operation) {
	long := strings.Repeat("k", 256)
	for _, name := range []string{
		"mine2", "secret2", "\nsecret3", "mine\r3", "mine\x1b", "mine\x00", "mine\xff", "mine" + long, "amq.mine",
	} {
		list = append(list, operation{verb: "queue", name: name}, operation{verb: "exchange", name: name})
	}
	for i, to := range [][2]any{
		{"amq.topic", "mine.a"},
		{"amq.topic", "other"},
		{"secretx", "k"},
		{"amq.fanout", long},
		{long, "k"},
		{"amq.session", "hosts"},
		{true, "k"},
	} {
		name := fmt.Sprint("mine.forwards", i)
		list = append(list, operation{
			verb:      "queue",
			name:      name,
			arguments: map[string]any{"x-dead-letter-exchange": to[0], "x-dead-letter-routing-key": to[1]},
		},
			operation{verb: "exchange", name: name, arguments: map[string]any{"alternate-exchange": to[0]}})
	}
	for _, source := range []string{"amq.topic", "amq.topic\n", "secretx", "\nsecretx"} {
		for _, key := range []string{"#", "mine.a", "mine.\t", "mine." + long} {
			list = append(list, operation{verb: "bind", name: "mine", source: source, key: key})
		}
	}
	for _, o := range []operation{
		{key: "mine.a"},
		{key: "other"},
		{name: "secretx"},
		{name: "amq.session"},
		{key: "mine.a", userID: "somebody"},
		{key: "mine.a", arguments: map[string]any{"CC": []any{"other"}}},
		{key: "mine.a", arguments: map[string]any{"BCC": []any{"mine.b"}}},
		{key: "mine.a", arguments: map[string]any{"big": strings.Repeat("x", 200_000)}},
		{key: "mine.a", arguments: map[string]any{"big": strings.Repeat("x", 600_000)}},
	} {
		if o.verb = "publish"; o.name == "" {
			o.name = "amq.topic"
		}
		list = append(list, o)
	}
	for _, verb := range []string{"get", "purge", "delete"} {
		for _, name := range []string{"locked", "mine", "secretq"} {
			list = append(list, operation{verb: verb, name: name})
		}
	}
	return append(list, operation{verb: "delete", name: "\nsecretr"})
}

// expressible reports whether a protocol or API has a way to ask for the operation.
func expressible(entrance string, o operation) bool {
	switch entrance {
	case "091": // AMQP 0-9-1 limits names to 255 bytes and properties to one frame
		return len(o.name) <= 255 && len(o.key) <= 255 && o.arguments["big"] == nil
	case "definitions": // an import may restore queues that the broker has named
		return slices.Contains([]string{"queue", "exchange", "bind"}, o.verb) && utf8.ValidString(o.name) && o.name != "amq.mine"
	case "api10": // a request has at most 64 KiB
		return o.arguments["big"] == nil
	case "stomp":
		return expressibleBySTOMP(o)
	case "shovel":
		return expressibleByShovel(o)
	case "migration":
		return expressibleByMigration(o)
	case "retained": // listing stands for a binding, and deleting for a publish
		return expressible("mqtt", o) || (o.name == "secretx" && o.verb == "publish") || (o.source == "secretx" && o.key == "#")
	case "repair":
		return o.verb == "get" || o.verb == "purge" || (o.source == "secretx" && o.key == "#")
	case "mqtt": // one exchange, and no user-id or CC; a filter may be longer than a binding's key
		return (o.verb == "bind" && o.source == "amq.topic" && len(o.key) <= 255) ||
			(o.verb == "publish" && o.name == "amq.topic" && o.userID == "" && o.arguments == nil)
	case "groups", "history":
		return o.verb == "get"
	case "metrics", "probe":
		return o.verb == "filter"
	case "inspect":
		return o.verb == "get" || o.verb == "publish"
	}
	return true
}

// furnishVhost makes a vhost with the objects that the permission tests operate on.
func furnishVhost(t *testing.T, n *node.Node, vhost, user, pattern string) {
	t.Helper()
	adminCall(t, n, "POST", "/api/definitions", fmt.Sprintf(`{"vhosts":[{"name":%[1]q}],
		"permissions":[{"vhost":%[1]q,"user":"guest","configure":".*","write":".*","read":".*"},{"vhost":%[1]q,"user":%[2]q,"configure":%[3]q,"write":%[3]q,"read":%[3]q}],
		"topic_permissions":[{"vhost":%[1]q,"user":"tenant","exchange":"amq.topic","write":"^mine\\.","read":"^mine\\."}],
		"exchanges":[{"vhost":%[1]q,"name":"secretx","type":"fanout"}],
		"queues":[{"vhost":%[1]q,"name":"mine"},{"vhost":%[1]q,"name":"secretq"},{"vhost":%[1]q,"name":"secretr"}],
		"bindings":[{"vhost":%[1]q,"source":"amq.topic","destination":"mine","destination_type":"queue","routing_key":"#"},
			{"vhost":%[1]q,"source":"secretx","destination":"secretq","destination_type":"queue"}]}`, vhost, user, pattern), 204)
	ch := must(inVhost(t, n, vhost).Channel())(t)
	must(ch.QueueDeclare("locked", false, false, true, false, nil))(t)
}

// withAllProtocols turns on the listeners that are off by default.
func withAllProtocols(c config.Config) config.Config {
	c.STOMP = "127.0.0.1:0"
	c.MQTT = "127.0.0.1:0"
	c.Metrics = "127.0.0.1:0"
	c.MetricsPerObject = true
	return c
}

// allEntrances returns, for each protocol and API, a client that performs operations as a local
// user. Each has its own vhost, which the function furnish creates.
func allEntrances(t *testing.T, n *node.Node, user string, furnish func(vhost string)) map[string]entrance {
	for _, name := range []string{"091", "10", "stomp", "http", "shovel", "migration", "api10", "mqtt", "definitions"} {
		furnish(user + name)
	}
	all := map[string]entrance{
		"091":         over091(t, n, user, "secret", user+"091"),
		"10":          over10(t, n, user, "secret", user+"10"),
		"stomp":       overSTOMP(t, n, user, "secret", user+"stomp"),
		"http":        overHTTP(t, n, user+":secret", user+"http", false),
		"inspect":     overHTTP(t, n, user+":secret", user+"http", true),
		"groups":      overMessageGroups(t, n, user+":secret", user+"http"),
		"metrics":     overMetrics(t, n),
		"probe":       overProbe(t, n),
		"retained":    overRetained(t, n, user+":secret", user+"http"),
		"repair":      overRepair(t, n, user+":secret", user+"http"),
		"api10":       overAPI10(t, n, user, "secret", user+"api10"),
		"mqtt":        overMQTT(t, n, user, "secret", user+"mqtt"),
		"shovel":      overShovel(t, n, user, user+"shovel"),
		"migration":   overMigration(t, n, user, user+"migration"),
		"definitions": overDefinitions(t, n, user+"definitions"),
	}
	furnish(user + "history")
	all["history"] = overHistory(t, n, user+":secret", user+"history")
	entrances.Require(t, entrances.Entrances, all)
	return all
}

func TestEveryEntranceGivesTheSameVerdict(t *testing.T) {
	t.Parallel()
	n := start(t, withAllProtocols(settings(t, 1)))
	ready(t, n)
	users := [][3]string{
		{"tenant", "^(?!secret)", "policymaker"},
		{"nobody", "^$", "policymaker"},
		{"proxy", ".*", "policymaker,impersonator"},
	}
	for _, u := range users {
		adminCall(t, n, "PUT", "/api/users/"+u[0], fmt.Sprintf(`{"password":"secret","tags":%q}`, u[2]), 201)
	}
	seen := map[string]int{}
	for _, u := range users {
		user, entrances := u[0], allEntrances(t, n, u[0], func(vhost string) { furnishVhost(t, n, vhost, u[0], u[1]) })
		reference := entrances["http"]
		delete(entrances, "http")
		if u[1] != ".*" { // only administrators may import
			delete(entrances, "definitions")
		}
		for _, o := range tableOperations() {
			want := reference(o)
			seen[want]++
			// Every protocol and API must give the same result as HTTP, but three may differ in the kind of
			// refusal: an import always responds with 400, a bridge only gives a reason, and AMQP 1.0 calls
			// a false user-id unauthorized.
			for name, do := range entrances {
				if !expressible(name, o) {
					continue
				}
				got := do(o)
				sameClass := name == "definitions" || name == "shovel" || name == "migration" || (name == "10" && o.verb == "publish")
				if got != want && (!sameClass || got == accepted || want == accepted) {
					t.Errorf("%s, %.200q: %s over %s, %s over HTTP", user, fmt.Sprint(o), got, name, want)
				}
			}
			if secret := strings.Contains(o.name+o.source, "secret") ||
				o.arguments["x-dead-letter-routing-key"] == "other"; user == "tenant" && secret && want == accepted {
				t.Errorf("the tenant may do %.200q", fmt.Sprint(o))
			}
		}
	}
	if len(seen) != 3 {
		t.Errorf("the table has only the verdicts %v", seen)
	}
}
