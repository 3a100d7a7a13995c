package preflight

// rule decides the row of the manual whose first cell has the phrase. The id never changes.
type rule struct {
	id, phrase string
	decide     decider
}

type decider func(*cluster) finding

type finding struct {
	verdict, unknown string
	objects          []string
}

// The things that a cluster does not show.
const (
	scripts    = "your scripts"
	clients    = "what your clients send"
	monitoring = "your monitoring"
	files      = "the nodes' files and variables"
	balancers  = "your load balancers and probes"
	directory  = "your identity provider's data"
	intentions = "your requirements"
)

// rules has a rule for each row, by the release in the heading of its table.
var rules = map[string][]rule{
	"0.1.0": {
		{"default-user", "`default-user` but no password", cannotSee(files)},
		{"arguments-by-type", "declare classic queues with", certain(queuesWithForeignArguments)},
		{"unknown-policy-keys", "policies with unknown keys", either(certain(policiesWithUnknownKeys), cannotSee(scripts))},
		{"quorum-rules", "quorum queues with priorities", possible(clients, quorumQueues)},
		{"binding-selectors", "`x-selector`", certain(selectedDestinations)},
		{"metric-types", "the types of metrics", cannotSee(monitoring)},
		{"go-names", "Go code", cannotSee("your Go code")},
	},
	"0.2.0": {
		{"shovel-vhost", "names no vhost", possible(scripts, shovels)},
		{"shovel-stream", "a shovel that reads a stream", either(certain(shovelsOfStreams), possible("the other broker", remoteShovels))},
		{"bridge-owner", "someone other than its owner", possible("whose permissions a bridge needs", shovels, upstreams)},
		{"invalid-names", "invalid names", cannotSee(clients)},
		{"sync-prefetch", "synchronous replication", either(certain(synchronousPolicies), possible(files, pair))},
		{"migrate-follow", "`migrate follow`", cannotSee(scripts)},
		{"token-comment", "a replication token", cannotSee(files)},
		{"chart", "the Helm chart", cannotSee("how the nodes are deployed")},
		{"login-parameters", "global parameters named", certain(global("oauth2"), global("ldap"))},
		{"product-name", "product name", cannotSee("what your clients check")},
		{"definitions-defaults", "definitions files that omit", cannotSee(files)},
		{"load-definitions", "a `load-definitions` setting", cannotSee(files)},
		{"standby-checks", "`is-in-service`", possible(balancers, pair)},
		{"output-texts", "scripts that parse errors", cannotSee(scripts)},
		{"consumer-arguments", "consumers with a selector", cannotSee(clients)},
		{"routes-to-announcements", "that lead into", certain(routesInto(isAnnouncements))},
	},
	"0.3.0": {
		{"oauth-tokens", "clients with ID tokens", possible("your clients' tokens", global("oauth2"))},
		{"oauth-sessions", "whose `sub` claim", possible("your clients' tokens", usersWithTokenSessions)},
		{"ldap-pattern", "`user_dn_pattern`", certain(ldapWith("user_dn_pattern", ""))},
		{"primary-group", "Active Directory", possible(directory, global("ldap"))},
		{"ldap-local", `"authorization": "local"`, certain(ldapWith("authorization", "local"))},
		{"deduplication", "`x-message-deduplication`", certain(deduplicating)},
		{"history-bodies", "must not be readable", cannotSee(intentions)},
		{"definitions-user", "a local user named", certain(userOfDefinitions)},
		{"report-queues", "a program that reads events", certain(reportDestinations)},
		{"forwarded-reports", "that forwards events", either(certain(reportQueuesWithPolicy), possible("where reports go", reportRelays))},
		{"routes-to-reports", "that lead into", certain(routesInto(isReports))},
		{"metric-labels", "Prometheus queries", cannotSee(monitoring)},
		{"audit-columns", "`understudy audit`", cannotSee(scripts)},
	},
	"0.4.0": {
		{"history-size", "the data disk's usage", possible(monitoring, nodesWithGrowingHistory)},
		{"republish", "`messages find --republish`", possible(scripts, nodes(everyNode))},
		{"unknown-queue", "`messages find --queue`", possible(scripts, nodes(everyNode))},
		{"haproxy", "HAProxy", cannotSee(balancers)},
		{"large-wills", "a will of more than", possible(clients, nodes(servesMQTT))},
		{"alarm-allowance", "during an alarm", cannotSee(clients)},
		{"websocket-text", "WebSocket clients", possible(clients, nodes(servesWebSocket))},
		{"deleted-users", "delete a user and create it again", possible(scripts, usersWithSessions, nodes(servesMQTT))},
		{"mqtt-topics", "rely on a dot", possible(clients, nodes(servesMQTT))},
		{"mqtt-filters", "an invalid topic filter", possible(clients, nodes(servesMQTT))},
		{"user-quotas", "parked sessions or wills", either(certain(usersOverQuota), possible(clients, nodes(servesMQTT)))},
		{"cookie-cluster", "nodes without peer certificates", possible(files, plainPeers)},
		{"cookie-single", "a single node with", possible(files, singleNode)},
		{"single-durability", "scripts that create single nodes", possible(scripts, singleNode)},
		{"discovery", "peer_discovery_backend", either(certain(nodesIgnoringDiscovery), possible(files, singleNode))},
		{"unknown-terms", "an unknown term", possible(files, nodes(readsRabbitMQ))},
		{"bitnami", "Bitnami's image", possible(files, nodes(readsRabbitMQ))},
		{"hashing", "declare a hashing exchange anew", either(certain(changingHashes), possible(clients, hashingExchanges))},
		{"ready-probe", "a probe that restarts", cannotSee(balancers)},
		{"forced-promotion", "force a promotion", possible(scripts, pair)},
		{"witness-restore", "have a `witness`", possible(scripts, witnessed)},
		{"report-readers", "scripts that create new clusters", possible(intentions, nodes(hasDefaultReaders))},
		{"message-groups", "`x-message-group-key`", certain(groupingQueues)},
	},
	"0.5.0": {
		{"stop-time", "kills a node soon after", cannotSee("how the nodes are stopped")},
		{"liveness-probes", "a liveness probe that runs", cannotSee(balancers)},
		{"disk-reserve", "`disk-free-min: 0`", cannotSee("how full your disks become")},
		{"room-for-moves", "scripts that move vhosts", cannotSee("which vhosts you will move")},
		{"dedup-by-message-id", "`session-dedup: message-id`", certain(messageIDPolicies)},
		{"session-failures", "named sessions often lose", possible("how often your clients reconnect", quorumQueues)},
		{"counted-timeouts", "run into the consumer timeout", cannotSee("how long your consumers take")},
		{"group-batches", "acknowledge in batches", possible(clients, groupingQueues)},
		{"diverged-standby", "a standby that has halted", possible("the standby's problems", pair)},
		{"witness-first", "before its witness", cannotSee(scripts)},
		{"follow-both-ways", "`migrate follow`", cannotSee(scripts)},
		{"delivery-time", "`x-opt-delivery-time`", possible(clients, quorumQueues)},
		{"kernel-settings", "`inet_dist_use_interface`", possible(files, nodes(readsRabbitMQ))},
		{"bitnami-password", "Bitnami's default password", possible(files, nodes(readsRabbitMQ))},
		{"empty-conditions", "empty or null conditions", cannotSee(scripts)},
		{"unchanged-moves", "to renew a TTL", cannotSee(scripts)},
		{"vhost-prompt", "`vhosts delete`", cannotSee(scripts)},
	},
	"0.6.0": {
		{"asynchronous-vhosts", "`link-confirm` policy in only some", certain(vhostsWithoutMode)},
		{"several-standbys", "several standbys", possible("how many standbys there are", pair)},
	},
}

// A search returns the names of the objects that it finds in a cluster.
type search func(*cluster) []string

func (c *cluster) find(searches []search) (objects []string) {
	for _, s := range searches {
		objects = append(objects, s(c)...)
	}
	return objects
}

// certain decides that a row applies if the searches find an object, and is otherwise clear.
func certain(searches ...search) decider {
	return func(c *cluster) finding {
		if objects := c.find(searches); len(objects) > 0 {
			return finding{verdict: Applies, objects: objects}
		}
		return finding{verdict: Clear}
	}
}

// possible decides that a row is undecided if the searches find an object, and is otherwise clear.
func possible(unknown string, searches ...search) decider {
	return func(c *cluster) finding {
		if objects := c.find(searches); len(objects) > 0 {
			return finding{Undecided, unknown, objects}
		}
		return finding{verdict: Clear}
	}
}

// cannotSee decides that a row is undecided in every cluster.
func cannotSee(unknown string) decider {
	return func(*cluster) finding { return finding{verdict: Undecided, unknown: unknown} }
}

// either asks the second decider if the first finds the row clear.
func either(first, second decider) decider {
	return func(c *cluster) finding {
		if f := first(c); f.verdict != Clear {
			return f
		}
		return second(c)
	}
}
