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

// told has the manual's description of each route that RabbitMQ does not have.
var told = map[string]string{
	"/":                                 "the web UI",
	"/health/live":                      "200 while the process responds",
	"/health/ready":                     "200 while the node is [ready](monitoring.md#health-checks), otherwise 503 with the reason",
	"/health/active":                    "200 only while this node serves clients; for load balancers",
	"/health/cluster":                   "200 while the verdict is `ok`, otherwise 503 with the ids of the problems",
	"/health/may-stop":                  "200 while every Raft group in which this node votes keeps its quorum without it",
	"/metrics":                          "[metrics](#metrics) for Prometheus",
	"/metrics/per-object":               "metrics for each queue, channel and connection",
	"/metrics/detailed":                 "a selection of those, by `?family=`, `?vhost=` and `?queue=PATTERN`",
	"/api/cluster":                      "the cluster as this node sees it",
	"/api/cluster/members":              "the nodes; `POST {\"id\",\"address\",\"role\"}` adds one as a learner",
	"/api/cluster/members/{id}":         "removes a node",
	"/api/cluster/members/{id}/promote": "makes a learner a voter",
	"/api/cluster/transfer-leader":      "`{\"group\",\"id\"}`: makes a node the leader of a group",
	"/api/cluster/members/{id}/drain":   "what a node still has; `POST` [drains](operate.md#retire-a-node) it, in a replacement with `?replaced_by=ID`, and `DELETE` ends that",
	"/api/cluster/placement":            "the moves in progress, the planned ones, and rules that are not met",
	"/api/cluster/balance":              "`{\"on\"}`: turns balancing on or off",
	"/api/cluster/moves":                "`{\"group\",\"from\",\"to\"}`: begins to move a replica; without `from` it adds one, and without `to` it removes one",
	"/api/vhosts/{vhost}/move":          "`{\"to_group\"}` or `{\"fragments\"}`: begins to move the vhost. `GET` shows the move, and `DELETE` cancels it",
	"/api/cluster/moves/{id}":           "cancels the move in that group",
	"/api/groups":                       "each Raft group's rule, class, replicas, leader and progress; `POST {\"rule\",\"total\"}` adds groups until the rule has that many",
	"/api/status":                       "the [verdict](monitoring.md): role, quorum, node states, replication lag and problems",
	"/api/upgrade":                      "each node's version, and the deadline for a downgrade",
	"/api/link/rejoin":                  "makes the former primary a standby, and reports how far it is",
	"/api/encryption":                   "each member's encrypted and plain bytes, and its keys' ids",
	"/api/encryption/rewrite":           "starts the rewrite of outdated files on every member",
	"/api/upgrade/finish":               "finalizes the upgrade",
	"/api/node/alarm-limits":            "`{\"memory_high\",\"disk_free_min\"}`, each `{\"bytes\"}` or `{\"share_of_memory\"}`: this node's limits until its next start",
	"/api/node/stop":                    "`rabbitmqctl stop_app`; only on the data directory's socket",
	"/api/sessions":                     "named sessions",
	"/api/sessions/{vhost}":             "a vhost's named sessions",
	"/api/sessions/{vhost}/{id}":        "one session; `DELETE` ends it",
	"/api/link":                         "replication status: role, lag, readers and log retention",
	"/api/link/promotion":               "the report of the last promotion",
	"/api/link/publishes":               "whether unreplicated publishes were repeated to this promoted cluster",
	"/api/link/readers/{name}":          "stops retaining the log for a standby or backup that is permanently gone",
	"/api/link/promote":                 "failover: promotes this standby; `?force=true` overrides automatic failover",
	"/api/link/switchover":              "switchover to this standby; `DELETE` cancels it. With `?wait=false`, this route and `promote` return 202 at once",
	"/api/link/failover/enable":         "`{\"after_seconds\"}`: enables automatic failover",
	"/api/link/failover/disable":        "`{\"force\"}`: disables it",
	"/api/link/failover/pause":          "`{\"for_seconds\"}`: pauses it",
	"/api/link/failover/resume":         "ends the pause",
	"/api/link/drill":                   "`{\"keep_seconds\"}`: starts a [drill](standby.md#drills) on this node; `GET` returns its progress",
	"/api/link/drill/report":            "the report of this node's last drill",
	"/api/link/pair":                    "the pinned keys and link addresses of a paired cluster",
	"/api/link/invitations":             "issues an [invitation](standby.md#set-up-a-standby) for a standby",
	"/api/link/plan":                    "whether a switchover or failover is possible, and what it would lose",

	"/api/login":                                       "a [cookie login](access-reference.md#browser-logins)",
	"/api/sign-in":                                     "the providers for [single sign-on](#single-sign-on); `POST {\"id\",\"page\"}` returns the URL at which to sign in",
	"/api/signed-in":                                   "the redirect URI for those providers",
	"/api/problems":                                    "current [problems](troubleshooting.md#problems)",
	"/api/audit":                                       "the audit log of all nodes, newest first; `?count=&before=MS&changes=true`",
	"/api/exchanges/{vhost}/{name}/route":              "tests routing: takes the body of a publish, and publishes nothing",
	"/api/queues/{vhost}/{name}/move":                  "moves ready messages: `{\"to\"}` to another queue, `{\"back\":true}` dead letters to where they died. `?dry-run=true` counts them",
	"/api/queues/{vhost}/{name}/pause":                 "pauses deliveries",
	"/api/queues/{vhost}/{name}/resume":                "resumes deliveries",
	"/api/history":                                     "totals of the cluster and of each node: every 5 s for an hour, every minute for a day; `?from=`",
	"/api/queues/{vhost}/{name}/messages":              "ready messages, without consuming them; `?from=&count=&truncate=`, up to 100 or 1 MiB. Needs read permission",
	"/api/queues/{vhost}/{name}/unacked":               "unacknowledged deliveries and their consumers, oldest first; `?count=`",
	"/api/sessions/{vhost}/{id}/deliveries":            "a session's unacknowledged deliveries, oldest first; `?count=`",
	"/api/version":                                     "the RabbitMQ version that is reported to tools",
	"/api/whoami/permissions":                          "the permissions of the logged-in user",
	"/api/auth":                                        "whether the web UI has single sign-on",
	"/api/auth/explain":                                "checks `{\"username\",\"password\"}`, where the password may be a [token](oauth.md), and returns each step and the rights",
	"/api/policies":                                    "policies of all vhosts",
	"/api/shovels":                                     "[shovels](bridges.md) and their status",
	"/api/shovels/{vhost}":                             "a vhost's shovels",
	"/api/shovels/vhost/{vhost}/{name}":                "one shovel; `DELETE` removes it",
	"/api/shovels/vhost/{vhost}/{name}/restart":        "restarts a shovel",
	"/api/feature-flags/{name}/enable":                 "succeeds for RabbitMQ's feature flags, which are always enabled",
	"/api/exchanges/{vhost}/{name}/bindings/{end}":     "bindings that have the exchange as `source` or `destination`",
	"/api/topic-permissions/{vhost}/{user}/{exchange}": "revokes a user's topic permission for one exchange",
	"/api/bindings/{vhost}/e/{source}/e/{destination}/{properties}":       "one binding between exchanges",
	"/api/aliveness-test/{vhost}":                                         "200 while this node serves clients and the vhost exists",
	"/api/healthchecks/node":                                              "200 while there is no alarm; for older tools",
	"/api/healthchecks/node/{name}":                                       "the same",
	"/api/health/checks/metadata-store/initialized":                       "as `/health/ready`",
	"/api/health/checks/metadata-store/initialized/with-data":             "the same",
	"/api/health/checks/node-is-mirror-sync-critical":                     "200 while the other nodes are a quorum without this one",
	"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts": "as `/health/ready`",

	"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern}":    "the same",
	"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}":                   "the same, if the vhost exists",
	"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}": "the same",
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
		if told[path] == "" {
			t.Errorf("say in told what %s is", path)
		}
		who := "everybody"
		if !slices.ContainsFunc(open, func(r route) bool { return r.path == path }) {
			who = whoMay(own[path])
		}
		rows = append(rows, []string{"`" + path + "`", methods(own[path]), who, told[path]})
	}
	for path := range told {
		if own[path] == nil {
			t.Errorf("%s is in told, and no route", path)
		}
	}
	manual.Check(t, manual.Reference, "own routes", manual.Table([]string{"Route", "Methods", "Access", "Purpose"}, rows))
	rows = nil
	for _, path := range slices.Sorted(maps.Keys(known)) {
		rows = append(rows, []string{"`" + path + "`", methods(known[path]), whoMay(known[path])})
	}
	manual.Check(t, manual.Reference, "routes of RabbitMQ", manual.Table([]string{"Route", "Methods", "Access"}, rows))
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
	var all []string
	for _, r := range routes {
		who := wants(r)
		if len(all) == 0 || all[len(all)-1] != who {
			all = append(all, who)
		}
	}
	return strings.Join(all, ", then ")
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
