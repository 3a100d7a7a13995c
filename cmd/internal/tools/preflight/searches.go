package preflight

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// keysOf encodes a table with the keys of a JSON object. It keeps only the values that are strings.
func keysOf(fields map[string]any) []byte {
	var t message.Table
	for key, value := range fields {
		text, _ := value.(string)
		t = append(t, message.Field{Key: key, Value: text})
	}
	return message.AppendTable(nil, t)
}

func queuesWithForeignArguments(c *cluster) []string {
	return matching("queue", c.queues, func(q object) bool {
		_, unsupported := core.SplitArgumentsAt(feature.IgnoredDeduplication.Level(), keysOf(q.Arguments))
		return len(unsupported) > 0
	})
}

func quorumQueues(c *cluster) []string {
	return matching("queue", c.queues, func(q object) bool { return q.Arguments["x-queue-type"] == "quorum" })
}

func policiesWithUnknownKeys(c *cluster) []string {
	return matching("policy", c.Policies, func(p object) bool { return len(core.UnknownPolicyKeys(keysOf(p.Definition))) > 0 })
}

func synchronousPolicies(c *cluster) []string {
	return matching("policy", c.Policies, func(p object) bool { return p.Definition["link-confirm"] == "sync" })
}

// vhostsWithoutMode finds the vhosts without a link-confirm policy, if another vhost has one that makes confirms wait.
func vhostsWithoutMode(c *cluster) []string {
	hasMode := map[string]bool{}
	waits := false
	for _, p := range c.Policies {
		if mode, ok := p.Definition["link-confirm"]; ok {
			hasMode[p.Vhost] = true
			waits = waits || mode != "async"
		}
	}
	return matching("vhost", c.Vhosts, func(v object) bool { return waits && !hasMode[v.Name] })
}

func messageIDPolicies(c *cluster) []string {
	return matching("policy", c.Policies, func(p object) bool { return p.Definition["session-dedup"] == "message-id" })
}

func shovels(c *cluster) []string {
	return matching("shovel", c.Parameters, func(p object) bool { return p.Component == "shovel" })
}

func upstreams(c *cluster) []string {
	return matching("upstream", c.Parameters, func(p object) bool { return p.Component == "federation-upstream" })
}

// readsLocally reports whether a shovel's source is this cluster, which a URI without a host names.
func readsLocally(shovel object) bool {
	uri, _ := shovel.field("src-uri").(string)
	return uri == "amqp://" || strings.HasPrefix(uri, "amqp:///")
}

// shovelsOfStreams compares only the queue's name, so it may also find a shovel that reads a
// namesake in another vhost.
func shovelsOfStreams(c *cluster) []string {
	streams := map[string]bool{}
	for _, q := range c.queues {
		streams[q.Name] = streams[q.Name] || q.Type == "stream"
	}
	return matching("shovel", c.Parameters, func(p object) bool {
		queue, _ := p.field("src-queue").(string)
		return p.Component == "shovel" && readsLocally(p) && streams[queue]
	})
}

func remoteShovels(c *cluster) []string {
	return matching("shovel", c.Parameters, func(p object) bool { return p.Component == "shovel" && !readsLocally(p) })
}

func pair(c *cluster) []string {
	if c.replicates() {
		return []string{"this cluster, which has a primary, a standby or a backup"}
	}
	return nil
}

func global(name string) search {
	return func(c *cluster) []string {
		return matching("global parameter", c.Globals, func(p object) bool { return p.Name == name })
	}
}

// ldapWith finds the rules for LDAP if they have a field with a value. "" stands for any text.
func ldapWith(field, value string) search {
	return func(c *cluster) []string {
		return matching("global parameter", c.Globals, func(p object) bool {
			text, _ := p.field(field).(string)
			return p.Name == "ldap" && text != "" && (value == "" || text == value)
		})
	}
}

func userOfDefinitions(c *cluster) []string {
	return matching("user", c.Users, func(u object) bool { return u.Name == "--load-definitions" })
}

// usersOf returns the user of each named session that passes a test.
func (c *cluster) usersOf(test func(session) bool) (users []string) {
	for _, s := range c.sessions {
		if test(s) {
			users = append(users, named("user", s.User, s.Vhost))
		}
	}
	return users
}

func usersWithSessions(c *cluster) []string { return c.usersOf(func(session) bool { return true }) }

// usersWithTokenSessions finds all sessions' users, because 0.3.0 does not show a session's owner.
func usersWithTokenSessions(c *cluster) []string {
	if len(global("oauth2")(c)) == 0 {
		return nil
	}
	return usersWithSessions(c)
}

func usersOverQuota(c *cluster) []string {
	parked := map[session]int64{}
	limit := config.Default().ParkedSessionsPerUserMax
	return c.usersOf(func(s session) bool {
		parked[s]++
		return s.State == "detached" && parked[s] == limit+1
	})
}

func deduplicating(c *cluster) []string {
	const key = "x-message-deduplication"
	on := func(value any) bool { return value != nil && value != false }
	asks := func(o object) bool { return on(o.Arguments[key]) || on(o.Definition[key]) }
	return slices.Concat(matching("queue", c.queues, asks), matching("policy", c.Policies, asks))
}

func groupingQueues(c *cluster) []string {
	return matching("queue", c.queues, func(q object) bool {
		return q.Arguments["x-message-group-key"] != nil || q.Arguments["x-message-group-in-flight"] != nil
	})
}

func isReports(exchange any) bool {
	name, _ := exchange.(string)
	return core.Builtin(name).Reports != 0
}

func isAnnouncements(exchange any) bool {
	name, _ := exchange.(string)
	return core.Builtin(name).Announces()
}

// destinations returns the destination of each binding that passes a test.
func (c *cluster) destinations(test func(binding) bool) (names []string) {
	for _, b := range c.bindings {
		if test(b) {
			names = append(names, named(b.Kind, b.Destination, b.Vhost))
		}
	}
	return names
}

func selectedDestinations(c *cluster) []string {
	return c.destinations(func(b binding) bool { return b.Arguments["x-selector"] != nil })
}

func reportDestinations(c *cluster) []string {
	return c.destinations(func(b binding) bool { return isReports(b.Source) })
}

func reportRelays(c *cluster) []string {
	return c.destinations(func(b binding) bool { return isReports(b.Source) && b.Kind == "exchange" })
}

func reportQueuesWithPolicy(c *cluster) []string {
	bound := map[string]bool{}
	for _, name := range reportDestinations(c) {
		bound[name] = true
	}
	return matching("queue", c.queues, func(q object) bool {
		return q.Effective["dead-letter-exchange"] != nil && bound[named("queue", q.Name, q.Vhost)]
	})
}

// routesInto finds the objects that send messages on to an exchange that passes a test.
func routesInto(test func(exchange any) bool) search {
	leads := func(o object) bool {
		return slices.ContainsFunc([]any{
			o.Arguments["x-dead-letter-exchange"], o.Arguments["alternate-exchange"],
			o.Definition["dead-letter-exchange"], o.Definition["alternate-exchange"],
		}, test)
	}
	return func(c *cluster) (names []string) {
		for _, b := range c.bindings {
			if b.Kind == "exchange" && test(b.Destination) {
				names = append(names, named("exchange", b.Source, b.Vhost))
			}
		}
		return slices.Concat(names, matching("queue", c.queues, leads), matching("exchange", c.Exchanges, leads),
			matching("policy", c.Policies, leads))
	}
}

// hashOf returns an exchange's hashing type, also behind a delay, or "".
func hashOf(x object) string {
	kind := x.Type
	if kind == "x-delayed-message" {
		kind = fmt.Sprint(x.Arguments["x-delayed-type"])
	}
	if kind != "x-consistent-hash" && kind != "x-modulus-hash" {
		return ""
	}
	return kind
}

func hashingExchanges(c *cluster) []string {
	return matching("exchange", c.Exchanges, func(x object) bool { return hashOf(x) != "" })
}

// changingHashes finds the hashing exchanges that are declared anew because they do not last, and
// the consistent-hash exchanges that have two bindings to one destination.
func changingHashes(c *cluster) []string {
	seen, repeats := map[[4]string]bool{}, map[string]bool{}
	for _, b := range c.bindings {
		ends := [4]string{b.Vhost, b.Source, b.Kind, b.Destination}
		if seen[ends] {
			repeats[named("exchange", b.Source, b.Vhost)] = true
		}
		seen[ends] = true
	}
	return matching("exchange", c.Exchanges, func(x object) bool {
		repeated := hashOf(x) == "x-consistent-hash" && repeats[named("exchange", x.Name, x.Vhost)]
		return repeated || (hashOf(x) != "" && (x.AutoDelete || !x.Durable))
	})
}

// nodes finds the nodes whose settings pass a test, or are not known.
func nodes(test func(settings) bool) search {
	return func(c *cluster) []string {
		found, silent := c.nodesWith(test)
		return slices.Concat(found, silent)
	}
}

func everyNode(settings) bool { return true }

func servesMQTT(s settings) bool { return s.has("mqtt", "mqtts", "web-mqtt", "web-mqtts") }

func servesWebSocket(s settings) bool {
	return s.has("web-mqtt", "web-mqtts", "web-stomp", "web-stomps")
}

func readsRabbitMQ(s settings) bool { return s.has("rabbitmq-config") }

func hasDefaultReaders(s settings) bool { return !s.given("report-readers") }

func nodesWithGrowingHistory(c *cluster) []string {
	if len(c.nodes) == 0 {
		return []string{"all nodes"}
	}
	return nodes(func(s settings) bool { return s["history-hours"].Value != "0" && !s.given("history-bytes") })(c)
}

func plainPeers(c *cluster) []string {
	return nodes(func(s settings) bool { return len(c.nodes) > 1 && readsRabbitMQ(s) && !s.has("peer-tls-cert") })(c)
}

func singleNode(c *cluster) []string {
	if len(c.nodes) > 1 {
		return nil
	}
	return nodes(readsRabbitMQ)(c)
}

func nodesIgnoringDiscovery(c *cluster) []string {
	found, _ := c.nodesWith(func(s settings) bool {
		return len(c.nodes) == 1 && strings.Contains(s["rabbitmq-ignore"].Value, "cluster_formation.peer_discovery_backend")
	})
	return found
}

func witnessed(c *cluster) []string {
	if len(c.nodes) == 0 {
		return pair(c)
	}
	return nodes(func(s settings) bool { return s.has("witness") })(c)
}
