package admin

import (
	"context"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/admin/page"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/core"
)

// State lists the objects in the vhosts. A vhost of "" means all vhosts.
type State interface {
	// VhostsNamed returns the rows of those vhosts that exist.
	VhostsNamed(names ...string) []api.Vhost
	VhostNames() []string
	HasVhost(name string) bool
	Queue(vhost, name string, spans api.Ranges) (api.Queue, bool)
	// PickQueues returns the first queues that match p, in p's order, with the numbers of matching and
	// of all queues. QueuesAt lazily builds the row of each queue that still exists, and yields it
	// with its index in refs.
	PickQueues(p api.QueuePick) (refs []api.QueueRef, kept, all int)
	QueuesAt(refs []api.QueueRef, spans api.Ranges) iter.Seq2[int, api.Queue]
	// Exchanges, Bindings, Consumers and Channels return at least the selected rows.
	Exchanges(vhost string, of core.Selection) []api.Exchange
	Bindings(vhost string, of core.Selection) []api.Binding
	Consumers(vhost string, of core.Selection) []api.Consumer
	Channels(vhost string, of core.Selection) []api.Channel
	// CountChannels counts the channels in the given vhosts, of the users who match.
	CountChannels(vhosts []string, match func(user, owner string) bool) int
	// ObjectTotals counts the objects in the given vhosts, except connections and channels.
	ObjectTotals(vhosts []string) api.ObjectTotals
	// Traffic returns the message counters and rates of the given vhosts.
	Traffic(vhosts []string, spans api.Ranges) api.Traffic
	// Totals returns the numbers of queued messages in the given vhosts and their rates, keyed by the
	// JSON names of api.QueueTotals.
	Totals(vhosts []string, spans api.Ranges) map[string]any
}

// Cluster is the node's view of its cluster.
type Cluster interface {
	Name() string // this node's name in listings
	Cluster() api.Cluster
	Groups() []api.Group
	Listeners() []api.Listener
	// Certificates returns this node's certificates with their expiry.
	Certificates() []api.Expiring
	// Nodes lists the members. The row of an unreachable member has no statistics.
	Nodes(ctx context.Context) []api.Node
	// History returns the nodes' periodic samples of their statistics since from, in Unix ms; 0 means
	// the last hour.
	History(ctx context.Context, from int64) api.History
	// Audit returns lines from all nodes' audit logs, newest first.
	Audit(ctx context.Context, ask api.AuditAsk) []api.AuditLine
	// AwaitRecords returns once the cluster has this node's changes in its replicated audit log, or cannot take any.
	AwaitRecords(ctx context.Context) error
	// Record writes a line without details to the audit log.
	Record(ctx context.Context, e audit.Event)
	// LoginAttempts returns the login counters of the named node. Errors: NotFound, Unavailable.
	LoginAttempts(ctx context.Context, node string) ([]api.LoginAttempts, error)
}

// Members changes the members of the cluster and the leaders of its groups.
type Members interface {
	AddMember(ctx context.Context, by string, m api.NewMember) error
	PromoteMember(ctx context.Context, by string, id uint64) error
	RemoveMember(ctx context.Context, by string, id uint64, force bool) error
	TransferLeader(ctx context.Context, by string, group, id uint64) error
}

// Login authenticates a caller. An Unavailable error means that the password cannot be checked now,
// and is sent to the caller. The text of any other error is only logged.
type Login func(user, password string, peer net.Addr) (api.Whoami, error)

// Options configure a Handler.
type Options struct {
	QueueType   string // the default queue type of new vhosts; "" is classic
	Failover    Failover
	State       State
	Cluster     Cluster
	Members     Members
	Placement   Placement
	Health      Health
	Connections Connections
	Accounts    Accounts
	Policies    Policies
	Vhosts      Vhosts
	Objects     Objects
	Link        Link
	Upgrades    Upgrades
	Rejoins     Rejoins
	Pairing     Pairing
	Standbys    Standbys
	Drills      Drills
	Backups     Backups
	Encryption  Encryption
	Erasure     Erasure
	Node        Node
	Settings    Settings
	Support     Support
	Messages    Messages
	Definitions Definitions
	Bridges     Bridges
	Migrations  Migrations
	Sessions    Sessions
	Login       Login
	// Bearer authenticates a caller by the token in an Authorization header. Its errors are treated
	// like those of Login.
	Bearer  func(token string, peer net.Addr) (api.Whoami, error)
	Explain Explainer
	Logins  Logins
	SignIn  SignIn
	// Nobody returns the identity of a caller without credentials, or false if such a caller is not
	// admitted from peer.
	Nobody func(peer net.Addr) (api.Whoami, bool)
	// Denied records a refused request in the audit log, without waiting for the disk. May be nil.
	Denied func(user, principal, vhost, text string)

	// Reader, if not nil, returns the object through which one request reads the vhosts. It replaces
	// State and the other fields whose interfaces it embeds.
	Reader  func(context.Context) Reader
	Metrics http.Handler // serves /metrics and the paths below it
	// MetricsPerObject makes /metrics of the metrics port answer like /metrics/per-object. The admin
	// port is unaffected, because it names queues only after a login.
	MetricsPerObject bool
	// MetricsLikeRabbitMQ opens the per-object routes of the metrics port, as RabbitMQ's scrapers expect.
	MetricsLikeRabbitMQ bool
	Version             string
	Logger              *slog.Logger

	PathPrefix string // the path of the web UI, for the overview; see Below
}

// Handler answers the requests of an admin port.
type Handler struct {
	o    Options
	root http.Handler
	asks chan struct{} // lets one unauthenticated request at a time query the other nodes
}

// Bounds of a request's body.
const (
	bodyBytesMax    = 1 << 20
	bigBodyBytesMax = 24 << 20 // for requests that carry messages or definitions
)

// New makes a Handler.
func New(o Options) *Handler {
	h := &Handler{o: o, asks: make(chan struct{}, 1)}
	secured := h.authenticated(h.auditDenials(h.replicated(h.withReader(h.recordChanges(h.securedRoutes())))))
	open := h.openRoutes()
	debug := loopbackOnly(profiles())
	h.root = http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := r.URL.EscapedPath(); {
		case path == loginPath, path == signInPath, path == signedInPath, path == startupProbePath:
			open.ServeHTTP(w, r)
		case strings.HasPrefix(path, "/api/"), strings.HasPrefix(path, "/metrics/"):
			secured.ServeHTTP(w, r)
		case strings.HasPrefix(path, "/debug/pprof/"):
			debug.ServeHTTP(w, r)
		default:
			open.ServeHTTP(w, r)
		}
	}))
	return h
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	highest := int64(bodyBytesMax)
	path := r.URL.EscapedPath()
	if strings.HasPrefix(path, "/api/definitions") || strings.HasSuffix(path, "/publish") || strings.HasSuffix(path, "/republish") ||
		strings.HasSuffix(path, "/restore") || strings.HasSuffix(path, "/restore/parts") {
		highest = bigBodyBytesMax
	}
	r.Body = http.MaxBytesReader(w, r.Body, highest)
	h.root.ServeHTTP(w, r)
}

var _ http.Handler = (*Handler)(nil)

// Plain returns the handler for the metrics port, which has no TLS and no authentication. It serves
// /health and the metrics that RabbitMQ serves there.
func (h *Handler) Plain() http.Handler {
	objects := func(w http.ResponseWriter, r *http.Request) {
		if !h.o.MetricsPerObject && !h.o.MetricsLikeRabbitMQ {
			http.Error(w, "these metrics name every queue: scrape the admin port with a login, or set metrics-per-object", http.StatusForbidden)
			return
		}
		h.o.Metrics.ServeHTTP(w, r)
	}
	routes := append(h.watchRoutes(), route{"GET", "/metrics/per-object", objects},
		route{"GET", "/metrics/detailed", objects}, route{"GET", "/metrics/memory-breakdown", h.o.Metrics.ServeHTTP})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h.o.MetricsPerObject && r.URL.Path == "/metrics" {
			r = r.Clone(r.Context())
			r.URL.Path = "/metrics/per-object"
		}
		routes.ServeHTTP(w, r)
	})
}

// watchRoutes returns the routes for health checks and monitoring.
func (h *Handler) watchRoutes() router {
	return router{
		{"GET", "/health/live", h.live},
		{"GET", "/health/ready", h.forBalancers(isReady)},
		{"GET", "/health/active", h.forBalancers(isActive)},
		{"GET", "/health/cluster", h.clusterHealth},
		{"GET", "/health/may-stop", h.mayStop},
		{"GET", "/metrics", h.o.Metrics.ServeHTTP},
	}
}

// openRoutes need no password.
func (h *Handler) openRoutes() router {
	return append(h.watchRoutes(), router{
		{"GET", startupProbePath, h.reachedTargetSize},
		{"GET", loginPath, home},
		{"POST", loginPath, h.login},
		{"DELETE", loginPath, h.logout},
		{"GET", signInPath, h.signInOptions},
		{"POST", signInPath, h.beginSignIn},
		{"GET", signedInPath, h.finishSignIn},
		{"GET", "/", h.front},
		{"GET", "/cli/rabbitmqadmin", serveRabbitMQAdmin},
		{"GET", "/static/{file}", page.Serve},
		{"GET", "/static/vendor/{file}", page.Serve},
	}...)
}

// securedRoutes need a login.
func (h *Handler) securedRoutes() router {
	return slices.Concat(h.apiRoutes(), h.accountRoutes(),
		h.linkRoutes(), h.failoverRoutes(), h.rejoinRoutes(), h.upgradeRoutes(), h.encryptionRoutes())
}

func (h *Handler) apiRoutes() router {
	return slices.Concat(h.stateRoutes(), h.policyRoutes(false), h.policyRoutes(true), h.limitRoutes(), h.objectRoutes(),
		h.messageRoutes(), h.clientRoutes(), h.sessionRoutes(), h.healthRoutes(), h.backupRoutes(), h.minorRoutes(),
		h.bridgeRoutes(), h.migrationRoutes(), h.definitionRoutes(), h.vhostRoutes(),
		h.nodeRoutes(), h.settingsRoutes(), h.supportRoutes(), h.placementRoutes(), h.erasureRoutes())
}

// stateRoutes returns the routes that list objects and manage the cluster.
func (h *Handler) stateRoutes() router {
	return router{
		{"GET", "/api/overview", h.overview},
		{"GET", "/api/nodes", h.monitors(h.nodes)},
		{"GET", "/api/nodes/{name}", h.monitors(h.node)},
		{"GET", "/api/nodes/{name}/memory", h.monitors(h.nodeMemory)},
		{"POST", "/api/rebalance/queues", h.administrators(h.rebalance)},
		{"GET", "/api/whoami", h.whoami},
		{"GET", "/api/whoami/permissions", h.ownPermissions},
		{"GET", "/api/queues", h.queues},
		{"GET", "/api/queues/{vhost}", h.queues},
		{"GET", "/api/queues/{vhost}/{name}", h.queue},
		{"GET", "/api/queues/{vhost}/{name}/bindings", h.queueBindings},
		{"GET", "/api/exchanges", h.exchanges},
		{"GET", "/api/exchanges/{vhost}", h.exchanges},
		{"GET", "/api/exchanges/{vhost}/{name}", h.exchange},
		{"GET", "/api/exchanges/{vhost}/{name}/bindings/{end}", h.exchangeBindings},
		{"GET", "/api/bindings", h.bindings},
		{"GET", "/api/bindings/{vhost}", h.bindings},
		{"GET", "/api/cluster", h.monitors(h.cluster)},
		{"GET", "/api/cluster/members", h.monitors(h.members)},
		{"POST", "/api/cluster/members", h.administrators(h.addMember)},
		{"DELETE", "/api/cluster/members/{id}", h.administrators(h.removeMember)},
		{"POST", "/api/cluster/members/{id}/promote", h.administrators(h.promoteMember)},
		{"POST", "/api/cluster/transfer-leader", h.administrators(h.transferLeader)},
		{"GET", "/api/groups", h.monitors(h.groups)},
		{"GET", "/api/status", h.status},
		{"GET", "/api/problems", h.monitors(h.problems)},
		{"GET", "/api/history", h.monitors(h.history)},
		{"GET", "/api/audit", h.administrators(h.audit)},
		{"GET", "/metrics/per-object", h.monitors(h.o.Metrics.ServeHTTP)}, // needs a login: unlike /metrics, it names queues
		{"GET", "/metrics/detailed", h.monitors(h.o.Metrics.ServeHTTP)},
		{"GET", "/metrics/vhosts", h.monitors(h.o.Metrics.ServeHTTP)},
		{"GET", "/metrics/memory-breakdown", h.monitors(h.o.Metrics.ServeHTTP)},
	}
}
