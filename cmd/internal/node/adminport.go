package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/cmd/internal/access/accounts"
	"github.com/understudy-mq/understudy/cmd/internal/admin"
	"github.com/understudy-mq/understudy/cmd/internal/admin/management"
	"github.com/understudy-mq/understudy/cmd/internal/admin/migrations"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/capacity"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/telemetry"
)

// serveAdmin serves the admin port and its metrics.
func (n *Node) serveAdmin() error {
	err := n.metrics.Watch(
		telemetry.Identity{Node: n.Name(), Version: n.o.Version, RabbitMQ: api.CompatibleVersion, Data: n.cfg.Data},
		n.management.Sources())
	if err != nil {
		return fmt.Errorf("metrics: %w", err)
	}
	if err := errors.Join(n.metrics.WatchLink(n.site.Metrics), n.metrics.WatchFailover(n.site.FailoverMetrics),
		n.metrics.WatchEncryption(n.encryption.Last), n.metrics.WatchDamage(n.o.damage, n.scrub.CheckedBytes, n.scrub.Passes),
		n.metrics.WatchLogins(n.identities.Status), n.metrics.WatchPlacement(n.management.PlacementMetrics),
		n.metrics.WatchBackup(n.backedUp.Age, n.backups.Verified), n.metrics.WatchDrills(n.drills.Passed),
		n.metrics.WatchHealth(n.ClusterID, n.management.Health.Assess)); err != nil {
		return fmt.Errorf("metrics: %w", err)
	}
	m := n.management
	metrics := http.NewServeMux()
	metrics.Handle("/metrics", n.metrics.Handler(n.tracer != nil))
	metrics.Handle("/metrics/per-object", n.metrics.PerObject(m.Objects()))
	metrics.Handle("/metrics/detailed", n.metrics.Detailed(m.Objects()))
	metrics.Handle("/metrics/vhosts", n.metrics.Vhosts(m.VhostMetrics))
	metrics.Handle("/metrics/memory-breakdown", n.metrics.MemoryBreakdown())
	page := admin.New(admin.Options{
		QueueType:   n.cfg.DefaultQueueType,
		State:       m,
		Cluster:     m,
		Connections: m,
		Accounts:    n.accounts,
		Policies:    m,
		Objects:     m,
		Vhosts:      m,
		Messages:    m,
		Definitions: m,
		Bridges:     m,
		Migrations:  n.migrations,
		Sessions:    m,
		Link:        n.site,
		Failover:    n.site.Failover(),
		Upgrades:    n,
		Login:       n.logins.Admin,
		Logins:      n.webLogins,
		Nobody:      n.logins.Anonymous,
		Denied:      n.denied,
		Health:      m.Health,
		Bearer:      n.logins.Bearer,
		Explain:     n.logins.Explain,
		SignIn:      n.signIn,
		Pairing:     n.pairing,
		Standbys:    n.site,
		Drills:      n.drills,
		Backups:     n.backups,
		Encryption:  m,
		Erasure:     n.erasure,
		Node:        n.Control,
		Settings:    n.settings,
		Support:     n.support,
		Members:     m.Placement,
		Placement:   m.Placement,
		Rejoins:     n.rejoin,
		PathPrefix:  n.cfg.PathPrefix(),
		Metrics:     metrics,
		Version:     n.o.Version,
		Logger:      n.log,
		Reader:      func(ctx context.Context) admin.Reader { return m.For(ctx) },

		MetricsPerObject:    n.cfg.MetricsPerObject,
		MetricsLikeRabbitMQ: n.cfg.RabbitMQ.Translated != nil,
	})
	n.openAdmin(n.afterRecords(page), n.afterRecords(page.Plain()))
	return nil
}

// relayAPI returns the function that serves admin API requests which arrive over AMQP. It reads the
// user's tags for each request.
func relayAPI(handler http.Handler, users *accounts.Service) func(context.Context, endpoint.APIRequest) endpoint.APIResponse {
	return func(ctx context.Context, x endpoint.APIRequest) (r endpoint.APIResponse) {
		caller := api.Whoami{Name: x.User} // a caller without tags is refused
		if x.Lease == nil {
			u, _ := users.Registry().User(x.User)
			caller.Tags = u.Tags
		} else if x.Lease.Check() == nil {
			caller.External = x.Lease.Identity()
			caller.Tags = caller.External.Tags
		}
		r.Status, r.Body = admin.Relay(ctx, handler, admin.Relayed{
			Caller: caller,
			Peer:   x.Peer,
			Method: x.Method,
			Path:   x.Path,
			Body:   x.Body,
		})
		return r
	}
}

// openManagement creates the logic behind the admin API.
func (n *Node) openManagement() (err error) {
	if n.timeline, err = newTimeline(n); err != nil {
		return err
	}
	n.capacity = capacity.New(capacity.Options{Groups: n.groups, Dir: n.dir, Disk: n.space, Alarms: n.alarms, Connections: n.clients.Open})
	n.management = management.New(management.Options{
		Capacity:   n.capacity.Last,
		Budgets:    n.budgets.Problems,
		Timeline:   n.timeline,
		Process:    n.readProcess,
		Config:     n.cfg,
		Peer:       n.plan.Peer,
		Advertised: n.plan.Address(),
		PeerTLS:    n.protectsPeerPort(),
		WeakSecret: n.cfg.HasWeakPeerSecret(),
		Settings:   n.settings,
		Version:    n.o.Version,
		Logger:     n.log,
		Audit:      n.audit,
		Trail:      n.trail,
		Events:     n.reports.Hub,
		Tasks:      n.runner,
		Accounts:   n.accounts,
		Groups:     n.groups,
		Broker:     n.broker,
		Clients:    n.clients,
		Bridges:    n.bridges,
		Logins:     n.logins,
		Alarms:     n.alarms,
		Disk:       n.disk,
		Node:       n,
		Link:       n.site,
		Standby:    n.remoteGate,
		Backup:     n.backedUp,
		AutoBackup: n.backups,
		Unapplied:  n.unappliedSettings,
		Limits:     n.limits,
		Encryption: n.encryption,
		Damage:     n.o.damage,
		Mover:      n.mover,
		Relocator:  n.relocator,
		Fragments:  n.fragments,
		Identities: n.identities,
		Reports:    n.reports,
		Rejoin:     n.rejoin,
	})
	n.migrations = migrations.New(migrations.Options{Cluster: n.management, Groups: n.groups, Bridges: n.bridges, Logger: n.log})
	return nil
}

// startingPage returns the admin port's handler for a node that has not finished its start.
// /health/live succeeds, the paths in pages use their handlers, and all others return 503 with reason.
func startingPage(reason string, pages map[string]http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", contentTypeJSON)
		if show := pages[r.URL.Path]; show != nil {
			show(w, r)
			return
		}
		if r.URL.Path == "/health/live" {
			_ = json.NewEncoder(w).Encode(api.Health{Status: "ok"})
			return
		}
		w.WriteHeader(http.StatusServiceUnavailable)
		_ = json.NewEncoder(w).Encode(api.Health{Status: "failed", Reason: reason})
	})
}

// serveStarting serves a startingPage on the admin port until the start has finished.
func (n *Node) serveStarting(reason string, pages map[string]http.HandlerFunc) {
	page := startingPage(reason, pages)
	n.openAdmin(page, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/api/") {
			http.NotFound(w, r)
			return
		}
		page.ServeHTTP(w, r)
	}))
}

// swappableHandler is an HTTP handler that can be replaced while its port is served.
type swappableHandler struct{ now atomic.Pointer[http.Handler] }

func (f *swappableHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if now := f.now.Load(); now != nil {
		(*now).ServeHTTP(w, r)
	} else { // a probe can arrive before the admin port is served
		startingPage("the node is starting", nil).ServeHTTP(w, r)
	}
}

// openAdmin sets the handlers of the admin port (page) and of the unauthenticated metrics port
// (plain). The first call starts the servers.
func (n *Node) openAdmin(page, plain http.Handler) {
	n.metricsHandler.now.Store(&plain)
	if n.adminHandler.now.Swap(&page) != nil { // the ports are served already
		return
	}
	web := admin.Below(n.cfg.PathPrefix(), &n.adminHandler)
	n.serveOn(n.listeners, protocolHTTP, web, nil, n.shares.Admin)
	if n.adminTLS != nil {
		n.serveOn(n.listeners, protocolHTTPS, withHSTS(web), n.adminTLS, n.shares.Admin)
	}
	serveSocket(n)
	n.serveOn(n.listeners, protocolPrometheus, &n.metricsHandler, nil, n.shares.Admin)
	if n.metricsTLS != nil {
		n.serveOn(n.listeners, protocolPrometheusTLS, &n.metricsHandler, n.metricsTLS, n.shares.Admin)
	}
}

// withHSTS tells browsers to use only HTTPS for this host. Browsers apply that to all of the host's
// ports, so the header lasts only a day, in case the operator turns HTTPS off again.
func withHSTS(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Strict-Transport-Security", "max-age=86400")
		next.ServeHTTP(w, r)
	})
}

// readAdminTLS loads the admin port's certificate, if one is configured.
func (n *Node) readAdminTLS() (err error) {
	if n.cfg.AdminTLSCert != "" {
		n.adminTLS, err = certs.Server(certs.Files{Cert: n.cfg.AdminTLSCert, Key: n.cfg.AdminTLSKey}, n.log)
	}
	return err
}

// afterRecords makes the API and the metrics show the steps that this node has answered early.
// Health checks never wait.
func (n *Node) afterRecords(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(strings.TrimPrefix(r.URL.Path, "/api"), "/health") {
			n.broker.AwaitRecords(r.Context())
		}
		next.ServeHTTP(w, r)
	})
}

// readProcess returns the statistics that the node reports about its process.
func (n *Node) readProcess() telemetry.Process {
	if n.o.Gauges == nil {
		p := telemetry.ReadProcess(n.cfg.Data)
		p.DiskFreeBytes = min(p.DiskFreeBytes, n.space.Read().Free) // a quota may allow less
		return p
	}
	r := n.o.Gauges()
	return telemetry.Process{ResidentBytes: int64(r.MemoryUsed), DiskFreeBytes: int64(r.DiskFree)}
}
