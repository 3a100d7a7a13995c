package migrate

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core/pattern"
)

// This file checks a migration against RabbitMQ's permissions and limits.

// permits returns the test of a permission's pattern. An empty one permits nothing.
func permits(text string) func(name string) bool {
	names, err := pattern.CompileBounded(text)
	return func(name string) bool { return text != "" && err == nil && names.MatchString(name) }
}

// sourcesOf returns, for each queue of a vhost, the exchanges whose publishes can reach it.
func (b *broker) sourcesOf(vhost string) map[string][]string {
	toQueue, toExchange := map[string][]string{}, map[string][]string{}
	for _, x := range b.definitions.Bindings {
		switch {
		case x.Vhost != vhost || migration.IsScaffolding(x.Source) || migration.IsScaffolding(x.Destination):
		case x.DestinationType == kindQueue:
			toQueue[x.Destination] = append(toQueue[x.Destination], x.Source)
		default:
			toExchange[x.Destination] = append(toExchange[x.Destination], x.Source)
		}
	}
	addAlternate := func(exchange string, arguments object) {
		const key = "alternate-exchange"
		var alternate string
		byPolicy := b.policies.ofExchange(vhost, exchange)[key]
		if json.Unmarshal(arguments[key], &alternate) == nil || json.Unmarshal(byPolicy, &alternate) == nil {
			toExchange[alternate] = append(toExchange[alternate], exchange)
		}
	}
	for _, x := range b.definitions.Exchanges {
		if x.Vhost == vhost {
			addAlternate(x.Name, x.Arguments)
		}
	}
	for _, name := range builtInExchanges {
		addAlternate(name, nil)
	}
	for name, pending := range toQueue {
		var all []string
		for seen := map[string]bool{}; len(pending) > 0; pending = pending[1:] {
			if source := pending[0]; !seen[source] {
				seen[source] = true
				all = append(all, source)
				pending = append(pending, toExchange[source]...)
			}
		}
		toQueue[name] = all
	}
	return toQueue
}

// refusedRetries returns a finding for each user who can publish to a delivery's exchange, as Celery does for a retry, but
// could not if the message was forwarded to RabbitMQ.
func (b *broker) refusedRetries() (list []Finding) {
	sources := map[string]map[string][]string{}
	for _, p := range b.definitions.Permissions {
		if sources[p.Vhost] == nil {
			sources[p.Vhost] = b.sourcesOf(p.Vhost)
		}
		reads, writes := permits(p.Read), permits(p.Write)
		var queues, needed []string
		for queue, exchanges := range sources[p.Vhost] {
			refused := func(x string) bool { return writes(x) && !writes(bridge.MovedExchange(queue, x)) }
			if p.Write != ".*" && reads(queue) && slices.ContainsFunc(exchanges, refused) {
				queues = append(queues, "'"+queue+"'")
				needed = append(needed, "^"+regexp.QuoteMeta(bridge.MovedExchange(queue, "")))
			}
		}
		if len(queues) == 0 {
			continue
		}
		slices.Sort(queues)
		slices.Sort(needed)
		list = append(list, finding(
			fmt.Sprintf("user %s may not publish to the exchange of a forwarded message, so retries such as Celery's are lost (queues %s)",
				called(p.User, p.Vhost), strings.Join(queues, ", ")),
			"allow only the exchanges of those queues, and repeat that for new ones: "+
				setPermissions(p.Vhost, p.User, p.Configure, p.Write+"|"+strings.Join(needed, "|"), p.Read),
		))
	}
	return list
}

func setPermissions(vhost, user string, patterns ...string) string {
	words := append([]string{"rabbitmqctl", "set_permissions", "-p", vhost, user}, patterns...)
	for i, word := range words {
		words[i] = safetext.ShellWord(word)
	}
	return strings.Join(words, " ")
}

// limitsOf returns a vhost's limits that are set.
func (b *broker) limitsOf(vhost string) (limits map[string]int) {
	for _, p := range b.definitions.Parameters {
		if p.Vhost == vhost && p.Component == api.ComponentLimits {
			_ = json.Unmarshal(p.Value, &limits) // a malformed one is a blocker of its own
		}
	}
	return limits
}

// crowdedVhosts returns a finding for each vhost in which a migration would take the last connections.
func (b *broker) crowdedVhosts() (list []Finding) {
	for _, v := range b.definitions.Vhosts {
		open := len(only(b.connections, func(c *connection) bool { return c.Vhost == v.Name && !c.ofMigration() }))
		if limit, set := b.limitsOf(v.Name)[api.LimitConnections]; set && limit >= 0 && open+migration.Connections >= limit {
			list = append(list, finding(
				fmt.Sprintf("vhost '%s' has %d of its %d connections, and a migration needs %d",
					v.Name, open, limit, migration.Connections),
				fmt.Sprintf("raise its max-connections by %d", migration.Connections),
			))
		}
	}
	return list
}

// fullVhosts returns a finding for each vhost that lacks room for the queues of a migration.
func (b *broker) fullVhosts() (list []Finding) {
	const own = 2 // the lock, and the queue of a trial or of a first reply
	for _, v := range b.definitions.Vhosts {
		needed := own
		for _, q := range b.queues {
			if q.Vhost == v.Name && q.Exclusive {
				needed += 2 // its client's successor at the other broker needs a proxy too
			} else if q.Vhost == v.Name {
				needed++
			}
		}
		if limit, set := b.limitsOf(v.Name)["max-queues"]; set && limit >= 0 && needed > limit {
			list = append(list, Finding{
				fmt.Sprintf("vhost '%s' allows %d queues, and a migration needs %d", v.Name, limit, needed),
				"new queues, subscriptions and replies fail at the limit: raise its max-queues",
				[]string{"vhost '" + v.Name + "'"},
			})
		}
	}
	return list
}

// missingRights returns the findings about the user with whom a migration logs in to a vhost.
func (b *broker) missingRights(vhost, user string) (list []Finding) {
	for _, p := range b.definitions.Permissions {
		if p.Vhost != vhost || p.User != user {
			continue
		}
		names := []string{bridge.MovedExchange("", ""), migration.OwnPrefix + "x", "amq.default"}
		for _, q := range b.queues {
			if !q.Exclusive {
				names = append(names, q.Name)
			}
		}
		configures, writes, reads := permits(p.Configure), permits(p.Write), permits(p.Read)
		if i := slices.IndexFunc(names, func(name string) bool { return !configures(name) || !writes(name) || !reads(name) }); i >= 0 {
			list = append(list, finding(
				fmt.Sprintf("user '%s' of --from lacks a permission for '%s', so messages can be stranded", user, names[i]),
				setPermissions(vhost, user, ".*", ".*", ".*"),
			))
		}
	}
	for _, p := range b.definitions.TopicPermissions {
		if p.Vhost == vhost && p.User == user && (p.Read != ".*" || p.Write != ".*") {
			list = append(list, finding(
				fmt.Sprintf("user '%s' of --from has a topic permission for '%s', so subscribers here can miss its messages", user, p.Exchange),
				"rabbitmqctl clear_topic_permissions -p "+safetext.ShellWord(vhost)+" "+safetext.ShellWord(user),
			))
		}
	}
	for _, u := range b.definitions.Users {
		for _, name := range []string{api.LimitConnections, api.LimitChannels} {
			if limit, set := u.Limits[name]; u.Name == user && set && limit >= 0 {
				list = append(list, finding(
					fmt.Sprintf("user '%s' of --from has the limit %s, at which the forwarding stops", user, name),
					"rabbitmqctl clear_user_limits "+safetext.ShellWord(user)+" all",
				))
			}
		}
	}
	return list
}
