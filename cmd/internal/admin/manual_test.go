package admin

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

// purposes has the manual's description of each route that RabbitMQ does not have.
var purposes = map[string]string{
	"/":                                 "the web UI",
	"/cli/rabbitmqadmin":                "RabbitMQ's script `rabbitmqadmin`, if it is [installed](rabbitmq.md#puppet-and-ansible)",
	"/health/live":                      "200 while the process responds",
	"/health/ready":                     "200 while the node is [ready](monitoring.md#health-checks) and not [slow](monitoring.md#slow-nodes), otherwise 503 with the reason",
	"/health/active":                    "200 only while this node serves clients and is not [slow](monitoring.md#slow-nodes); for load balancers",
	"/health/cluster":                   "200 while the cluster's health is `ok` but for single vhosts' problems, otherwise 503 with the ids of the problems",
	"/health/may-stop":                  "200 while every group keeps its quorum without this node",
	"/metrics":                          "[metrics](#metrics) for Prometheus",
	"/metrics/per-object":               "metrics for each queue, channel and connection",
	"/metrics/detailed":                 "per-object metrics, selected by `?family=`, `?vhost=` and `?queue=PATTERN`",
	"/metrics/vhosts":                   "each vhost's use, limits and problems; only on the admin port",
	"/metrics/memory-breakdown":         "the node's memory use, as one series",
	"/api/cluster":                      "the cluster's id and members, and this node's version and readiness",
	"/api/cluster/members":              "lists the nodes; `POST {\"id\",\"address\",\"role\"}` adds a learner",
	"/api/cluster/members/{id}":         "removes a node from the cluster",
	"/api/cluster/members/{id}/promote": "makes a learner a voter",
	"/api/cluster/transfer-leader":      "`{\"group\",\"id\"}`: makes a node the leader of a group",
	"/api/cluster/members/{id}/drain":   "`POST` starts to [drain](operate.md#retire-a-node) a node, and `?replaced_by=ID` names its replacement. `GET` shows what remains, and `DELETE` cancels",
	"/api/cluster/placement":            "running and planned moves of replicas, and unmet placement rules",
	"/api/cluster/balance":              "`{\"on\"}`: turns the automatic balancing of replicas and leaders on or off",
	"/api/cluster/moves":                "`{\"group\",\"from\",\"to\"}`: starts to move a group's replica between nodes. Without `from` it only adds one, and without `to` only removes one",
	"/api/vhosts/{vhost}/move":          "starts to move the vhost to another group (`{\"to_group\"}`) or to split it (`{\"fragments\"}`). `GET` shows the move, and `DELETE` cancels it",
	"/api/vhosts/{vhost}/restore":       "`{\"id\"}`: begins to [restore a vhost](backup.md#restore-one-vhost) under this name, for `vhosts restore`",
	"/api/vhosts/{vhost}/restore/parts": "`{\"id\",\"first\",\"items\"}`: adds the next contents to a vhost that is being restored",
	"/api/cluster/moves/{id}":           "cancels the move of a replica in the group `{id}`",
	"/api/groups":                       "each group's placement rule, durability class, replicas, leader and progress; `POST {\"rule\",\"total\"}` adds groups until the rule has `total`",
	"/api/status":                       "the cluster's [health](monitoring.md), role, quorum, node states, replication lag and problems",
	"/api/upgrade":                      "each node's version, and the deadline for a downgrade",
	"/api/link/rejoin":                  "`POST` makes the former primary a standby of this cluster; `GET` returns the progress",
	"/api/encryption":                   "each node's encrypted and unencrypted bytes, and its keys' ids",
	"/api/erasure":                      "POST erases removed content at all sites; GET shows each node's state, or with `estimate=true` the cost",
	"/api/encryption/rewrite":           "makes every node rewrite its files with the current key",
	"/api/upgrade/postpone":             "keeps a downgrade possible for `for_seconds`",
	"/api/upgrade/finish":               "finalizes an upgrade, after which no node can be downgraded",
	"/api/node/alarm-limits":            "sets this node's alarm thresholds until it restarts: `memory_high`, `disk_free_min` or both, each as `{\"bytes\"}` or `{\"share_of_memory\"}`",
	"/api/node/log":                     "this node's newest log lines; `?count=` defaults to 50",
	"/api/cluster/settings":             "each node's settings and log levels, without secrets",
	"/api/cluster/settings/reload":      "`{\"nodes\",\"dry_run\"}`: [reloads](operate.md#change-settings) the settings of those nodes, or of all",
	"/api/cluster/log-level":            "`{\"level\",\"components\",\"seconds\",\"nodes\"}`: sets a [log level](monitoring.md#logs); the level `configured` ends earlier changes",
	"/api/support":                      "the nodes from which this node can collect a [support bundle](troubleshooting.md#collect-a-support-bundle)",
	"/api/support/nodes/{id}":           "a node's files for a support bundle; `?profile_seconds=` adds a CPU profile",
	"/api/support/paired/{id}":          "a support bundle's files from the paired site",
	"/api/node/stop":                    "stops the node but not its process, for `rabbitmqctl stop_app`; served only on the data directory's socket",
	"/api/sessions":                     "the named sessions of all vhosts",
	"/api/sessions/{vhost}":             "a vhost's named sessions",
	"/api/sessions/{vhost}/{id}":        "`GET` returns a named session's state; `DELETE` ends the session",
	"/api/link":                         "this cluster's role, the lag, its standbys and backups, and the log retained for them",
	"/api/link/promotion":               "the report of this cluster's last promotion from standby to primary",
	"/api/link/publishes":               "returns which of some unreplicated messages their publishers have resent, for `standby lost-tail`",
	"/api/link/readers/{name}":          "stops retaining the log for a lost standby or backup; `?force=true` also for one that confirms wait for",
	"/api/link/promote":                 "failover: promotes this standby; `?force=true` accepts a loss, and also lets a former primary serve again",
	"/api/link/switchover":              "`POST` starts a switchover to this standby; `DELETE` cancels it. With `?wait=false`, this route and `promote` return 202 at once",
	"/api/link/failover/enable":         "enables automatic failover; `{\"after_seconds\"}` is how long the primary must be unreachable first",
	"/api/link/failover/disable":        "disables automatic failover; `{\"force\":true}` needs neither the standby nor the witness",
	"/api/link/failover/pause":          "pauses automatic failover; `{\"for_seconds\"}` limits the length of the pause",
	"/api/link/failover/claim":          "makes this cluster the active site in the witness; it needs `{\"force\": true}`",
	"/api/link/failover/reset":          "clears the witness's record; `{\"force\"}` also clears that of another cluster",
	"/api/link/standby/unpair":          "removes the standby permanently; `{\"force\"}` also removes one that may still serve",
	"/api/link/failover/resume":         "resumes automatic failover after a pause",
	"/api/link/drill":                   "`POST` starts a [drill](standby.md#drills) at this standby node; `{\"keep_seconds\"}` keeps the copy running that long. `GET` returns the progress",
	"/api/backup":                       "[automatic backups](backup.md): `GET` returns their state, `PUT` tests and sets a destination such as `{\"to\"}`, and `DELETE` turns them off",
	"/api/backup/download":              "returns a new backup as a tar archive; `{\"encrypt_to\"}` lists age public keys",
	"/api/backup/download/receipt":      "records that a downloaded backup `{\"cluster\",\"until\"}` is stored",
	"/api/go-live":                      "lets a [restored](backup.md#restore) cluster run its backups, and its bridges to other brokers",
	"/api/link/drill/report":            "the report of this node's last drill (test failover)",
	"/api/link/modes":                   "each vhost's replication mode, and the one in force",
	"/api/link/pair":                    "the keys and replication addresses that this cluster has recorded by pairing",
	"/api/link/invitations":             "issues an [invitation](by-hand.md#set-up-a-standby) for a standby",
	"/api/link/protection":              "what the loss of the primary's site would cost now",
	"/api/link/plan":                    "whether a switchover or failover is possible, and what it would lose",

	startupProbePath: "200 while the node is ready, and the cluster has the size in RabbitMQ's configuration; " +
		"the startup probe of [RabbitMQ's cluster operator](rabbitmq.md#kubernetes)",

	"/api/vhosts/{vhost}/restore/replace":              "`{\"id\",\"replaces\"}`: deletes the vhost, whose id is `replaces`, and puts a restored one in its place",
	"/api/backup/files":                                "the files of the cluster's automatic backups, for `vhosts restore`",
	"/api/backup/files/{backup}/{name}":                "one of those files, as it is stored",
	"/api/login":                                       "`POST` starts a [browser login](access-reference.md#browser-logins) and sets its cookie; `DELETE` logs out",
	"/api/sign-in":                                     "the providers for [single sign-on](#single-sign-on); `POST {\"id\",\"page\"}` returns the sign-in URL",
	"/api/signed-in":                                   "the URI to which a single sign-on provider redirects the browser",
	"/api/problems":                                    "current [problems](troubleshooting.md#problems)",
	"/api/audit":                                       "the audit log of all nodes, newest first. `?count=`, `?before=` (Unix ms) and `?changes=true` select entries",
	"/api/exchanges/{vhost}/{name}/route":              "shows how a message would be routed; takes the JSON of `publish`",
	"/api/queues/{vhost}/{name}/move":                  "moves ready messages to the queue in `{\"to\"}`, or with `{\"back\":true}` returns dead letters to their queues. `?dry-run=true` makes a [preview](operate.md#previews)",
	"/api/queues/{vhost}/{name}/dead-letters":          "counts the queue's dead letters by former queue and reason",
	"/api/queues/{vhost}/{name}/truncate":              "deletes a stream's messages before `before_offset` or `before_time`",
	"/api/queues/{vhost}/{name}/positions":             "a stream's [positions](streams.md#keep-a-position) with their lag",
	"/api/queues/{vhost}/{name}/positions/{position}":  "creates a position or moves it to `offset` or `time`, or deletes it. Needs read permission",
	"/api/queues/{vhost}/{name}/pause":                 "pauses the queue's deliveries to consumers",
	"/api/queues/{vhost}/{name}/resume":                "resumes the deliveries of a paused queue",
	"/api/history":                                     "the cluster's and each node's message counts and rates, every 5 s for an hour and every minute for a day; `?from=` is the start in Unix ms",
	"/api/queues/{vhost}/{name}/messages":              "up to 100 (or 1 MiB) of a queue's ready messages, without consuming them. `?from=` is the first position, `?count=` the number of messages, and `?truncate=` the bytes of each body. Needs read permission",
	"/api/queues/{vhost}/{name}/unacked":               "unacknowledged deliveries and their consumers, oldest first; `?count=` limits their number",
	"/api/message-history/{vhost}":                     "searches the [message history](message-history.md#http-api)",
	"/api/retained-messages/{vhost}":                   "lists or deletes MQTT's [retained messages](mqtt.md#http-api)",
	"/api/retained-messages/{vhost}/content":           "the properties and payload of the retained message of `?topic=`",
	"/api/message-history/{vhost}/republish":           "publishes messages that a search has found again",
	"/api/sessions/{vhost}/{id}/deliveries":            "a session's unacknowledged deliveries, oldest first; `?count=` limits their number",
	"/api/version":                                     "the RabbitMQ version that is reported to tools",
	"/api/whoami/permissions":                          "the permissions of the logged-in user",
	"/api/auth":                                        "whether the web UI has single sign-on",
	"/api/auth/explain":                                "tests a login with `{\"username\",\"password\"}`, where the password may be a [token](oauth.md), and returns each check's result and the permissions",
	"/api/policies":                                    "policies of all vhosts",
	"/api/migrations":                                  "the [migrations](rabbitmq.md#migrate) from RabbitMQ, with each queue's messages and consumers; `?vhost=` selects",
	"/api/migrations/{vhost}":                          "starts a vhost's trial or migration, or changes its `mode`",
	"/api/migrations/{vhost}/agreed":                   "the definitions on which a vhost and RabbitMQ last agreed, for `migrate import`",
	"/api/shovels":                                     "[shovels](bridges.md) and their status",
	"/api/shovels/{vhost}":                             "a vhost's shovels",
	"/api/shovels/vhost/{vhost}/{name}":                "`GET` returns a shovel's status; `DELETE` deletes the shovel",
	"/api/shovels/vhost/{vhost}/{name}/restart":        "restarts a shovel",
	"/api/feature-flags/{name}/enable":                 "succeeds for RabbitMQ's feature flags, which are always enabled",
	"/api/exchanges/{vhost}/{name}/bindings/{end}":     "bindings that have the exchange as `source` or `destination`",
	"/api/topic-permissions/{vhost}/{user}/{exchange}": "revokes a user's topic permission for one exchange",
	"/api/aliveness-test/{vhost}":                      "200 while this node serves clients and the vhost exists",
	"/api/healthchecks/node":                           "200 while this node serves clients without an alarm; for older tools",
	"/api/healthchecks/node/{name}":                    "the same, ignoring the name",
	"/api/health/checks/metadata-store/initialized":    "200 while this node is ready, like `/health/ready`",
	"/api/health/checks/node-is-mirror-sync-critical":  "200 while the other nodes are a quorum without this one",

	"/api/bindings/{vhost}/e/{source}/e/{destination}/{properties}":       "returns or deletes one binding between two exchanges",
	"/api/health/checks/metadata-store/initialized/with-data":             "200 while this node is ready, like `/health/ready`",
	"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts": "200 while this node is ready, and every vhost responds",

	"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern}":    "the same, ignoring the pattern",
	"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}":                   "the same for one vhost",
	"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}": "the same, ignoring the pattern",

	"/api/queues/{vhost}/{name}/message-groups": "the largest and the longest-blocked " +
		"[message groups](message-groups.md#find-a-blocked-group), with their keys and holders",

	"/api/queued-messages/{vhost}/remove":   "removes [chosen messages](repair.md#http-api) from a queue",
	"/api/queued-messages/{vhost}/move":     "moves [chosen messages](repair.md#http-api) to another queue",
	"/api/delayed-messages/{vhost}":         "lists [delayed messages](repair.md#http-api)",
	"/api/delayed-messages/{vhost}/cancel":  "deletes chosen delayed messages",
	"/api/delayed-messages/{vhost}/release": "ends the delay of chosen messages",
}

// callers maps a route's refusal of an unprivileged user to the tag that the route requires.
var callers = map[string]string{
	"Not administrator user": "administrator", "Not policymaker user": "policymaker", "Not monitor user": "monitoring",
}

func TestTheManualHasEveryRoute(t *testing.T) {
	h := (&fake{}).handler()
	h.o.Link = nil // only the access check matters, not the handler's result
	open := h.openRoutes()
	own, known := map[string][]route{}, map[string][]route{}
	for _, r := range slices.Concat(open, h.apiRoutes(), h.accountRoutes(), h.linkRoutes(), h.failoverRoutes(),
		h.rejoinRoutes(), h.upgradeRoutes(), h.encryptionRoutes()) {
		switch {
		case strings.HasPrefix(r.path, "/static/"): // the web UI's files
		case inRabbitMQ(t, r.path):
			known[r.path] = append(known[r.path], r)
		default:
			own[r.path] = append(own[r.path], r)
		}
	}
	var rows [][]string
	for _, path := range slices.Sorted(maps.Keys(own)) {
		if purposes[path] == "" {
			t.Errorf("add %s to purposes", path)
		}
		who := "none (no login)"
		if !slices.ContainsFunc(open, func(r route) bool { return r.path == path }) {
			who = whoMay(own[path])
		}
		rows = append(rows, []string{"`" + path + "`", methods(own[path]), who, purposes[path]})
	}
	for path := range purposes {
		if own[path] == nil {
			t.Errorf("%s is in purposes, and no route", path)
		}
	}
	manual.Check(t, manual.Reference, "own routes", manual.Table([]string{"Route", "Methods", "User tag needed", "Purpose"}, rows))
	rows = nil
	for _, path := range slices.Sorted(maps.Keys(known)) {
		rows = append(rows, []string{"`" + path + "`", methods(known[path]), whoMay(known[path])})
	}
	manual.Check(t, manual.Reference, "routes of RabbitMQ", manual.Table([]string{"Route", "Methods", "User tag needed"}, rows))
}

var variable = regexp.MustCompile(`\{[^}]*\}`)

// inRabbitMQ reports whether RabbitMQ's reference has the path.
func inRabbitMQ(t *testing.T, path string) bool {
	segments, _ := segmentsOf(variable.ReplaceAllString(path, "x"))
	return slices.ContainsFunc(referenceRoutes(t), func(r route) bool {
		_, ok := match(r.path, segments)
		return ok
	})
}

func methods(routes []route) string {
	var all []string
	for _, r := range routes {
		all = append(all, "`"+r.method+"`")
	}
	return strings.Join(all, " ")
}

// whoMay returns the tags that a path's methods require: a single tag if it is the same for all.
func whoMay(routes []route) string {
	var tags []string
	byTag := map[string][]route{}
	for _, r := range routes {
		tag := wants(r)
		if byTag[tag] == nil {
			tags = append(tags, tag)
		}
		byTag[tag] = append(byTag[tag], r)
	}
	if len(tags) == 1 {
		return tags[0]
	}
	var all []string
	for _, tag := range tags {
		all = append(all, methods(byTag[tag])+": "+tag)
	}
	return strings.Join(all, "; ")
}

func wants(r route) (who string) {
	who = "any tag"
	defer func() { _ = recover() }() // a panic means that the request was admitted and hit a nil dependency
	w := httptest.NewRecorder()
	r.serve(w, httptest.NewRequest(r.method, "/", http.NoBody))
	for reason, tag := range callers {
		if w.Code == http.StatusForbidden && strings.Contains(w.Body.String(), reason) {
			who = tag
		}
	}
	return who
}

var (
	routeInText = regexp.MustCompile("`(?:(?:GET|PUT|POST|DELETE) )?(/(?:api|health|metrics)[A-Za-z0-9_%~{}/-]*)")
	placeholder = regexp.MustCompile(`/[A-Z][A-Z-]*\b`)
)

func TestTheManualInventsNoRoute(t *testing.T) {
	h := (&fake{}).handler()
	all := slices.Concat(h.openRoutes(), h.apiRoutes(), h.accountRoutes(), h.linkRoutes(), h.failoverRoutes(),
		h.rejoinRoutes(), h.upgradeRoutes(), h.encryptionRoutes(), referenceRoutes(t))
	for page, text := range manual.Pages(t) {
		for _, m := range routeInText.FindAllStringSubmatch(text, -1) {
			segments, _ := segmentsOf(variable.ReplaceAllString(placeholder.ReplaceAllString(m[1], "/x"), "x"))
			if !slices.ContainsFunc(all, func(r route) bool {
				_, ok := match(r.path, segments)
				return ok || strings.HasPrefix(r.path, strings.TrimSuffix(m[1], "/")+"/") // a path also stands for the routes below it
			}) {
				t.Errorf("%s tells of %s, which is no route", page, m[1])
			}
		}
	}
}
