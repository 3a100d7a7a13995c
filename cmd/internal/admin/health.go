package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
)

// startupProbePath is the check with which RabbitMQ's cluster operator waits for a pod, without a
// login.
const startupProbePath = "/api/health/checks/reached-target-cluster-size"

func (h *Handler) reachedTargetSize(w http.ResponseWriter, _ *http.Request) {
	if c := h.o.Cluster.Cluster(); !c.ReachedTargetSize() {
		joined := fmt.Sprintf("%d of %d nodes have joined", len(c.Members), c.TargetSize)
		failed(w, api.Health{Reason: cmp.Or(c.Reason, c.Incomplete, joined)})
		return
	}
	healthy(w)
}

// live is the liveness check, which passes whenever the process responds.
func (h *Handler) live(w http.ResponseWriter, _ *http.Request) { healthy(w) }

func healthy(w http.ResponseWriter) { passed(w, api.Health{}) }

func passed(w http.ResponseWriter, x api.Health) {
	x.Status = "ok"
	answer(w, http.StatusOK, x)
}

// failed answers 503 with the reason.
func failed(w http.ResponseWriter, x api.Health) {
	x.Status = "failed"
	answer(w, http.StatusServiceUnavailable, x)
}

func (h *Handler) healthRoutes() router {
	const checks = "/api/health/checks/"
	return router{
		{"GET", checks + "alarms", h.checkAlarms},
		{"GET", checks + "local-alarms", h.checkLocalAlarms},
		{"GET", checks + "virtual-hosts", h.whileRunning(h.active)},
		{"GET", checks + "metadata-store/initialized", h.started},
		{"GET", checks + "metadata-store/initialized/with-data", h.ready},
		{"GET", checks + "quorum-queues-without-elected-leaders/all-vhosts", h.whileRunning(h.ready)},
		{"GET", checks + "quorum-queues-without-elected-leaders/all-vhosts/pattern/{pattern}", h.whileRunning(h.ready)},
		{"GET", checks + "quorum-queues-without-elected-leaders/vhost/{vhost}", h.whileRunning(h.ready)},
		{"GET", checks + "quorum-queues-without-elected-leaders/vhost/{vhost}/pattern/{pattern}", h.whileRunning(h.ready)},
		{"GET", checks + "ready-to-serve-clients", h.active},
		{"GET", checks + "is-in-service", h.active},
		{"GET", checks + "node-is-quorum-critical", h.mayStop},
		{"GET", checks + "node-is-mirror-sync-critical", h.mayStop},
		{"GET", checks + "port-listener/{port}", h.checkPort},
		{"GET", checks + "protocol-listener/{protocol}", h.checkProtocol},
		{"GET", checks + "certificate-expiration/{within}/{unit}", h.checkCertificates},
		{"GET", "/api/healthchecks/node", h.whileActive(h.checkAlarms)},
		{"GET", "/api/healthchecks/node/{name}", h.whileActive(h.checkAlarms)},
		{"GET", "/api/aliveness-test/{vhost}", h.whileRunning(h.active)}, // unlike RabbitMQ's, it publishes nothing
	}
}

// checkAlarms fails while any node is short of memory or disk space, or this node has not started.
func (h *Handler) checkAlarms(w http.ResponseWriter, r *http.Request) { h.alarms(w, r, false) }

// checkLocalAlarms fails while this node is short of memory or disk space, or has not started.
func (h *Handler) checkLocalAlarms(w http.ResponseWriter, r *http.Request) { h.alarms(w, r, true) }

// alarmResources maps problems to RabbitMQ's names of alarms.
var alarmResources = map[string]string{api.ProblemMemory: "memory", api.ProblemDisk: "disk", api.ProblemReadOnly: "disk"}

func (h *Handler) alarms(w http.ResponseWriter, r *http.Request, local bool) {
	var on []api.Alarm
	for _, p := range h.o.Health.Status(r.Context()).Problems {
		if resource := alarmResources[p.ID]; resource != "" && (!local || p.Node == h.o.Cluster.Name()) {
			on = append(on, api.Alarm{Node: p.Node, Resource: resource})
		}
	}
	if len(on) > 0 {
		failed(w, api.Health{Reason: "alarms in effect", Alarms: on})
		return
	}
	h.started(w, r)
}

// started passes on a node that is ready, or only waits for its peers to start.
func (h *Handler) started(w http.ResponseWriter, r *http.Request) {
	if s := h.o.Health.Service(); s.AwaitsPeers {
		passed(w, api.Health{Reason: s.Reason})
		return
	}
	h.ready(w, r)
}

// mayStop fails if a Raft group would lose its quorum without this node. Only ready voters with complete
// replicas count. A cluster of one node may always stop.
// Callers need no password, so they wait for each other: the other nodes get one query at a time.
func (h *Handler) mayStop(w http.ResponseWriter, r *http.Request) {
	if reason := h.failoverForbidsStop(); reason != "" {
		failed(w, api.Health{Reason: reason})
		return
	}
	groups := h.o.Cluster.Groups()
	if !slices.ContainsFunc(groups, func(g api.Group) bool { return len(g.Voters)+len(g.Learners) > 1 }) {
		passed(w, api.Health{Reason: "single node cluster"})
		return
	}
	self := func(id uint64) bool { return api.NodeName(id) == h.o.Cluster.Name() }
	groups = slices.DeleteFunc(groups, func(g api.Group) bool { return !slices.ContainsFunc(slices.Concat(g.Voters, g.Learners), self) })
	select {
	case h.asks <- struct{}{}:
		defer func() { <-h.asks }()
	case <-r.Context().Done():
		return
	}
	serves := map[string]bool{}
	incomplete := map[string][]api.IncompleteReplica{}
	for _, n := range h.o.Cluster.Nodes(r.Context()) {
		serves[n.Name] = n.Running && n.NotReady == "" && !n.BeingDrained && n.Name != h.o.Cluster.Name()
		incomplete[n.Name] = n.IncompleteReplicas
	}
	broken := health.BrokenPathsOf(h.o.Health.Service().Nodes)
	for _, g := range groups {
		var serving []uint64
		var missing []string
		needed := slices.ContainsFunc(g.Voters, self)
		for _, id := range g.Voters {
			name := api.NodeName(id)
			switch r := api.FindIncomplete(incomplete[name], g.Group); {
			case !serves[name]:
				missing = append(missing, name)
			case r != nil:
				needed = true // even a learner may have the data that the voter is copying
				missing = append(missing, fmt.Sprintf("%s (%s)", name, r.Reason))
			default:
				serving = append(serving, id)
			}
		}
		if !needed {
			continue
		}
		if len(serving) <= len(g.Voters)/2 {
			failed(w, api.Health{
				Reason: fmt.Sprintf("group %d would have no quorum of its %d voters without %s",
					g.Group, len(g.Voters), strings.Join(missing, ", ")),
			})
			return
		}
		if broken.Connected(serving) <= len(g.Voters)/2 {
			failed(w, api.Health{Reason: fmt.Sprintf("the other voters of group %d do not all reach each other", g.Group)})
			return
		}
	}
	healthy(w)
}

// checkPort passes if this node listens on the port in the path.
func (h *Handler) checkPort(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.Atoi(r.PathValue("port"))
	if err != nil {
		fail(w, http.StatusBadRequest, "bad_request", "a port is a number")
		return
	}
	ports := []int{}
	for _, l := range h.o.Cluster.Listeners() {
		ports = append(ports, l.Port)
	}
	if slices.Contains(ports, port) {
		passed(w, api.Health{Port: port})
		return
	}
	failed(w, api.Health{Reason: "No active listener", Missing: port, Ports: ports})
}

// versionedProtocol matches a protocol's name with one of its versions, without dots and hyphens.
var versionedProtocol = regexp.MustCompile(`^(amqp(091|10)|mqtt(31|310|311|5|50)|stomp1[012])$`)

// listenerName returns the name that listeners have for a protocol, which may be given by an alias
// such as mqtt3.1.1, amqps or web_stomp.
func listenerName(asked string) string {
	name := strings.ReplaceAll(strings.ToLower(asked), "_", "-")
	if bare := strings.NewReplacer(".", "", "-", "").Replace(name); versionedProtocol.MatchString(bare) {
		return strings.TrimRight(bare, "0123456789")
	}
	secured := strings.NewReplacer("/ssl", "s", "/tls", "s", "+ssl", "s", "+tls", "s")
	p, _ := api.ClientPortOf(secured.Replace(name))
	return cmp.Or(p.Name, name)
}

// checkProtocol passes if this node listens for each of the protocols, which commas separate.
func (h *Handler) checkProtocol(w http.ResponseWriter, r *http.Request) {
	var protocols, found, missing []string
	for _, l := range h.o.Cluster.Listeners() {
		protocols = append(protocols, l.Protocol)
	}
	for asked := range strings.SplitSeq(r.PathValue("protocol"), ",") {
		if name := listenerName(asked); slices.Contains(protocols, name) {
			found = append(found, name)
		} else {
			missing = append(missing, asked)
		}
	}
	if missing != nil {
		failed(w, api.Health{Reason: "No active listener", Missing: strings.Join(missing, ","), Protocols: protocols})
		return
	}
	passed(w, api.Health{Protocol: strings.Join(found, ","), Protocols: found})
}

// whileRunning fails a health check if the vhost in the path, or without one any vhost, is stopped.
// That can happen on a ready node, if the vhost's group is on other nodes and has no leader. On a
// node that is not ready, next reports the reason. A vhost that is being restored does not count
// among all vhosts, or a load balancer would take every node out of service.
func (h *Handler) whileRunning(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		vhost, ok := h.inVhost(w, r)
		if !ok {
			return
		}
		if h.o.Health.Service().Ready {
			names := []string{vhost}
			if vhost == "" {
				names = h.state(r).VhostNames()
			}
			for _, v := range h.state(r).VhostsNamed(names...) {
				if (!v.Restoring || v.Name == vhost) && v.ClusterState[h.o.Cluster.Name()] == "stopped" {
					which := fmt.Sprint("its group ", v.Group)
					if v.Fragments > 0 {
						which = fmt.Sprint("one of its groups ", v.Groups)
					}
					failed(w, api.Health{Reason: fmt.Sprintf("vhost '%s' is stopped: %s has no leader, or does not answer", v.Name, which)})
					return
				}
			}
		}
		next(w, r)
	}
}

// checkCertificates fails if one of the node's certificates expires within the time that the path
// names.
func (h *Handler) checkCertificates(w http.ResponseWriter, r *http.Request) {
	n, err := strconv.Atoi(r.PathValue("within"))
	until := time.Now()
	switch unit := r.PathValue("unit"); {
	case err != nil || n < 0 || n > 10_000:
		fail(w, http.StatusBadRequest, "bad_request", "Invalid expiration period")
		return
	case unit == "seconds":
		until = until.Add(time.Duration(n) * time.Second)
	case unit == "days":
		until = until.AddDate(0, 0, n)
	case unit == "weeks":
		until = until.AddDate(0, 0, 7*n)
	case unit == "months":
		until = until.AddDate(0, n, 0)
	case unit == "years":
		until = until.AddDate(n, 0, 0)
	default:
		fail(w, http.StatusBadRequest, "bad_request", "Time unit not recognised: days, weeks, months and years are")
		return
	}
	var expired []api.Expiring
	for _, c := range h.o.Cluster.Certificates() {
		if c.NotAfter.Before(until) {
			expired = append(expired, c)
		}
	}
	if expired != nil {
		failed(w, api.Health{Reason: "Certificates expiring", Expired: expired})
		return
	}
	healthy(w)
}
