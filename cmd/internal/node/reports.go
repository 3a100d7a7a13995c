package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/events"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/session"
)

const (
	// bindingsInterval is the time after which bindings to the event and log exchanges that came with
	// a snapshot or from a primary are noticed. Others are noticed when they are applied.
	bindingsInterval = 500 * time.Millisecond
	// flushTimeout is how long a stopping node waits until its last events and log lines are
	// published.
	flushTimeout = time.Second
)

// reports connects the node to its event exchange, log exchange and firehose.
type reports struct {
	*events.Hub
	n *Node
}

var _ session.Reports = reports{}

// newReports creates the publisher of the event exchange, log exchange and firehose. It returns the
// logger that the node is to use.
func (n *Node) newReports(log *slog.Logger) *slog.Logger {
	hub := events.New(events.Options{Node: n.Name(), EventVhost: n.cfg.EventExchangeVhost})
	n.reports = reports{n: n, Hub: hub}
	if !n.cfg.LogExchange {
		return log
	}
	both, err := n.reports.Logging(log, n.cfg.LogExchangeLevel, n.cfg.LogFormat)
	if err != nil { // the settings were validated
		log.Error("cannot log to the log exchange", "error", err)
		return log
	}
	return both
}

// Attach implements events.Cluster.
func (r reports) Attach(ctx context.Context, a session.Attach, e session.Endpoint) (*session.Session, error) {
	if r.n.o.NoBridges {
		return nil, errors.New("the copy of a drill publishes no reports")
	}
	return r.n.broker.Attach(ctx, a, e)
}

// Content implements events.Cluster.
func (r reports) Content(group uint64, loc message.Loc, size uint32) ([]byte, error) {
	return r.n.groups.Content(group, loc, size)
}

// Silent implements events.Cluster.
func (r reports) Silent(vhost string) bool {
	_, known := r.n.accounts.Vhost(vhost)
	return r.n.o.NoBridges || (!known && r.n.formed.Load()) || r.n.groups.IsStandby() || r.n.groups.Fenced()
}

// Alarm implements events.Cluster.
func (r reports) Alarm() bool { return r.n.broker.Flow().All() != "" }

// Traces implements core.Watcher.
func (r reports) Traces(vhost string) bool {
	v, _ := r.n.accounts.Vhost(vhost)
	return v.Tracing
}

// Missing implements session.Reports.
func (r reports) Missing(vhost, exchange string) string {
	cfg := &r.n.cfg
	switch {
	case exchange == core.ExchangeEvent && vhost != cfg.EventExchangeVhost:
		return "it is only in the vhost that --event-exchange-vhost names"
	case exchange == core.ExchangeLog && (!cfg.LogExchange || vhost != events.LogVhost):
		return "it is only in vhost '/', and needs --log-exchange"
	}
	return ""
}

// Forbidden implements session.Reports.
func (r reports) Forbidden(user, vhost, exchange string) string {
	u, _ := r.n.accounts.Registry().User(user)
	monitors := slices.Contains(u.Tags, api.TagMonitoring) || slices.Contains(u.Tags, api.TagAdministrator)
	switch x := core.Builtin(exchange); {
	case monitors || !r.NeedsTag(vhost, x):
		return ""
	case x.Monitored:
		return "its events concern all vhosts, so the user needs the monitoring tag"
	}
	return "give the user the monitoring tag, or start the nodes with --report-readers=" + config.ReadersPermitted
}

// NeedsTag implements session.Reports. The event exchange is in the default vhost unless an
// operator has chosen another, so read access there is never a decision to show a user all vhosts.
func (r reports) NeedsTag(vhost string, x core.BuiltinExchange) bool {
	switch {
	case x.Monitored && vhost == "/":
		return true
	case r.n.cfg.ReportReaders == config.ReadersAuto:
		return r.n.accounts.TagsReportReaders()
	}
	return r.n.cfg.ReportReaders != config.ReadersPermitted
}

// evictConsumers closes this node's consumers of the broker's reports (events, log and firehose)
// whose users have lost the right to them. Its work grows with those consumers, not with all
// clients. A group without a replica here is asked only while one of its exchanges of reports has a
// binding. It reports whether there are such consumers at all.
func (r reports) evictConsumers(ctx context.Context) (found bool) {
	bound := func(t core.VhostTraits) bool { return t.Events || t.Log || t.Firehose }
	for _, replica := range r.n.groups.Replicas()[1:] {
		var consumers []core.Listener
		if replica.Current() {
			r.n.groups.TryView(replica.ID, func(m *core.View) { consumers = m.Listeners(r.n.plan.Node) })
		} else if s := replica.Summary(); s != nil && slices.ContainsFunc(s.Vhosts, bound) {
			ctx, cancel := context.WithTimeout(ctx, 10*bindingsInterval)
			consumers, _ = r.n.lookups.ReportConsumers(ctx, replica.ID) // the next round asks again
			cancel()
		}
		if len(consumers) > 0 && !r.n.groups.IsStandby() {
			r.n.broker.EvictListeners(replica.ID, consumers)
			found = true
		}
	}
	return found
}

// StreamRead implements session.Reports.
func (r reports) StreamRead(group uint64, tap core.Tap, messages []message.Numbered) {
	if !r.Traces(tap.Vhost) {
		return
	}
	traits, _ := r.traits(r.n.groups.Replica(group), tap.Vhost)
	for i := 0; traits.Firehose && i < len(messages); i++ {
		tap.Record, tap.Size = messages[i].Record, uint32(len(messages[i].Record))
		r.Tapped(group, tap)
	}
}

// applied passes on the events and firehose messages of newly applied entries, to be published. It
// leaves out those of entries that the log had when this process started, because the previous
// process may have published them.
func (r reports) applied(group uint64, fx *core.Effects) {
	replica := r.n.groups.Replica(group)
	if replica == nil {
		return
	}
	if fx.Rebound {
		r.setBindings(group, func(vhost string) (core.VhostTraits, bool) { return r.traits(replica, vhost) })
	}
	registered := r.n.groups.Registered(group) // then even an entry that replaced an uncommitted one is new
	for _, e := range fx.Events {
		if registered || replica.IsNew(e.Index) {
			r.Applied(e)
		}
	}
	for _, t := range fx.Taps {
		if registered || replica.IsNew(t.Index) {
			r.Tapped(group, t)
		}
	}
}

// traits returns which rarely used features, such as the firehose, a vhost has, if this node knows
// that without asking another.
func (r reports) traits(replica *groups.Replica, vhost string) (t core.VhostTraits, known bool) {
	if s := replica.Summary(); s != nil {
		return s.Traits(vhost), true
	}
	replica.View(func(m *core.View) { t, known = m.Traits(vhost), replica.Current() })
	return t, known
}

// setBindings records whether the event exchange and the log exchange have bindings in a group, if
// that is known.
func (r reports) setBindings(group uint64, traits func(vhost string) (core.VhostTraits, bool)) {
	ofEvents, known := traits(r.n.cfg.EventExchangeVhost)
	ofLog := ofEvents
	if known && r.n.cfg.LogExchange && r.n.cfg.EventExchangeVhost != events.LogVhost {
		ofLog, known = traits(events.LogVhost)
	}
	if known {
		r.SetBindings(group, ofEvents.Events, ofLog.Log && ofLog.Name == events.LogVhost)
	}
}

// readBindings checks whether the event and log exchanges have bindings in this node's replicas.
func (r reports) readBindings() {
	for _, replica := range r.n.groups.Replicas()[1:] {
		if replica.Current() {
			r.n.groups.TryView(replica.ID, r.ReadBindings)
		}
	}
}

// fetchBindings queries whether the event and log exchanges have bindings in the groups without a
// local replica, unless their leaders already report that.
func (r reports) fetchBindings(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*bindingsInterval)
	defer cancel()
	for _, replica := range r.n.groups.Replicas()[1:] {
		if replica.Current() || replica.Summary() != nil {
			continue
		}
		r.setBindings(replica.ID, func(vhost string) (core.VhostTraits, bool) {
			if r.n.lookups.ReplicaOf(vhost) != replica {
				return core.VhostTraits{}, true
			}
			t, err := r.n.lookups.Traits(ctx, replica.ID, vhost)
			return t, err == nil && replica.Summary() == nil // a summary may be newer
		})
	}
}

// checkBindings finds out whether the event and log exchanges have bindings, and closes the
// consumers of the broker's reports whose users may no longer read them. It polls while a group is
// remote, because a request to that group may fail.
func (r reports) checkBindings(ctx context.Context) error {
	r.readBindings()
	r.fetchBindings(ctx)
	found := r.evictConsumers(ctx)
	return task.AgainIf(found || slices.ContainsFunc(r.n.groups.Replicas(), (*groups.Replica).Remote))
}

func (r reports) run(ctx context.Context) { r.Run(ctx, r.n.log) }

func (r reports) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	r.Flush(ctx)
}
