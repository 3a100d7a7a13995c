package standby

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover/driver"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// Facts returns what the health model needs to know about replication. It never waits for a
// stalled group.
func (s *Site) Facts() health.Link {
	l := health.Link{Policies: s.policies(), Readers: s.readers(), Retention: s.cfg.LinkHold(), Unreplicated: s.tail.publishes.Load()}
	_, l.SplitBrain = s.splitBrain()
	l.Rival = s.rivalry() != ""
	l.Revived = s.groups.Link(groups.System).Revived()
	if s.Superseded() {
		l.Successor = s.successor().cluster
	}
	l.Lossless = s.tail.lossless.Load()
	l.Automatic = s.failover.Status()
	l.LeaseEnded = errors.Is(s.failover.Refusal(), driver.ErrLease)
	l.Contest = s.failover.Contest()
	l.Cluster = s.o.Node.ClusterID()
	l.ToServe = s.failover.ToServe()
	l.Declared = s.cfg.Sites != ""
	l.Paired = l.Declared || s.o.Pairing.Keyring().Paired()
	l.Claimed = s.failover.Claimed()
	l.Ahead, l.Divergence = s.divergence()
	if s.groups.IsStandby() {
		s.addPrimary(&l)
		return l
	}
	l.BackupJobs = s.jobs.List()
	if names := s.overlooked.Load(); names != nil {
		l.Overlooked = *names
	}
	if s.source != nil {
		contacts := s.source.Contacts()
		l.Refused = contacts.Refused
		l.Alerts = contacts.Alerts
		l.Readiness = contacts.Readiness
		l.Sites = contacts.Sites
		maps.DeleteFunc(l.Sites, func(_, name string) bool { return placement.CheckSite(name) != nil })
		l.PlainReaders = contacts.Plain
		l.EncryptingReaders = contacts.Encrypting
	}
	if p, promoted := s.Promotion(); promoted {
		l.Promotion = &p
		if !p.NothingCanMissing && p.At != 0 {
			l.Failover = &p
		}
	}
	return l
}

// addPrimary adds what a standby knows about its primary to the input of the health checks.
func (s *Site) addPrimary(l *health.Link) {
	l.Primary, l.Followers = s.groups.Link(groups.System).Source, s.linkGroups()
	l.PassedOver = s.passedOver()
	l.Connections = s.connections.Load()
	if s.follow == nil {
		return
	}
	for _, n := range s.follow.Sources() {
		source := health.Source{Address: n.Address, Error: n.Error, Refused: n.Refused}
		if strings.Contains(n.Error, "still forming") { // every release uses this text; it is no configuration error
			source.Refused = false
		}
		if !n.Answered.IsZero() {
			source.ContactAge = new(time.Since(n.Answered).Seconds())
		}
		if n.Cluster == l.Primary && placement.CheckSite(n.Site) == nil && (l.Sites == nil || n.Error == "") {
			l.Sites = map[string]string{l.Primary: n.Site}
		}
		if n.Cluster == l.Primary && n.Entrances != "" {
			l.PrimaryEntrances = n.Entrances
		}
		if n.Alert != nil && n.Error == "" {
			l.Alerts = append(l.Alerts, *n.Alert)
		}
		l.Sources = append(l.Sources, source)
	}
}

func (s *Site) policies() (list []health.Policy) {
	for _, g := range s.groups.Data() {
		s.groups.TryView(g, func(m *core.View) {
			gate := m.Link()
			if gate.Confirms == entry.GateOff {
				gate.ConfirmsFor = ""
			}
			for _, c := range m.Confirms() {
				if c.Vhost == "" { // the cluster's mode
					continue
				}
				list = append(list, health.Policy{Confirm: c, Standby: gate.ConfirmsFor, Degraded: gate.Confirms == entry.GateDegraded})
			}
		})
	}
	return list
}

func (s *Site) readers() (list []health.Reader) {
	holds := s.groups.Node().Holds()
	standbys := slices.DeleteFunc(slices.Clone(holds), func(h replication.Hold) bool { return kindOf(h.Name) != health.KindStandby })
	lags := s.progress.lags(s.groups.Statuses(), standbys)
	for _, h := range holds {
		list = append(list, s.withChoice(health.Reader{LinkHold: linkHold(h), Kind: kindOf(h.Name), Lag: lags[h.Name]}))
	}
	return list
}

func kindOf(reader string) health.ReaderKind {
	switch {
	case wire.IsBackup(reader):
		return health.KindBackup
	case strings.HasPrefix(reader, FormerName("")):
		return health.KindFormerPrimary
	}
	return health.KindStandby
}

// progress has samples of each group's progress, from which the standbys' lag is computed. The
// health checks take one at least once a second.
type progress struct {
	mu sync.Mutex
	of map[uint64]health.Progress // by group
}

// lags samples the groups' progress, and returns the lag of each standby over all groups.
func (p *progress) lags(statuses []replication.Status, standbys []replication.Hold) map[string]health.Lag {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	lags := map[string]health.Lag{}
	sampled := map[uint64]health.Progress{}
	for _, g := range statuses {
		reached := g.Applied
		for _, h := range standbys {
			reached = min(reached, h.Positions[g.Group])
		}
		sampled[g.Group] = p.of[g.Group].With(now, g.Applied, reached)
		for _, h := range standbys {
			lag := sampled[g.Group].Behind(now, h.Positions[g.Group])
			lags[h.Name] = health.Lag{Entries: lags[h.Name].Entries + lag.Entries, Age: max(lags[h.Name].Age, lag.Age)}
		}
	}
	p.of = sampled
	return lags
}

// ProbeFence returns nil if the primary accepts this standby's credentials for a switchover.
func (s *Site) ProbeFence(ctx context.Context) error {
	if s.follow == nil {
		return link.ErrNoStandby
	}
	return s.follow.ProbeFence(ctx)
}

// WithProgress adds the cluster's role, its recovery point, the primary's connections and the state of a
// running promotion to the API response p.
func (s *Site) WithProgress(p api.LinkPlan) api.LinkPlan {
	p.Role, p.Switch = s.role(), s.planned()
	running, err := s.takeover.state()
	if p.Running = running; err != nil {
		p.Error = err.Error()
	}
	if err := s.failover.MaySwitchTo(s.o.Node.ClusterID()); err != nil && s.OneOfSeveral() {
		p.Planned = false
		p.Missing = append(p.Missing, "The switchover would be refused: "+err.Error())
	}
	p.Connections = s.primaryConnections()
	if s.groups.IsStandby() {
		s.readModes(context.Background())
	}
	p.Next = s.failover.ToServe()
	return s.withLoss(p)
}

// ConfirmedFences returns the addresses at which the former primary has confirmed its fence.
func (s *Site) ConfirmedFences() []string {
	return slices.Sorted(maps.Keys(s.reports.get().FencesDelivered))
}

// AdoptFences records that the former primary has confirmed its fence to another member, unless
// this node has a confirmation already.
func (s *Site) AdoptFences(addresses []string) {
	if p := s.reports.get(); len(addresses) > 0 && len(p.FencesDelivered) == 0 && p.At != 0 {
		standbyCluster{s}.FenceTaken(addresses[0])
	}
}

// Forget stops retaining this node's log for a standby or backup, and reports whether it was
// retained.
func (s *Site) Forget(name string) bool {
	known := s.unlist(name)
	if wire.IsBackup(name) && s.jobs.Forget(s.takeover.work, name) {
		known = true
		s.o.BackupRuns(false)
	}
	for _, h := range s.groups.Node().Holds() {
		if h.Name == name || (name == EveryStandby && kindOf(h.Name) != health.KindBackup) {
			known = true
			if wire.IsBackup(h.Name) {
				s.o.BackupRuns(false)
			}
			s.groups.Node().Unhold(h.Name)
		}
	}
	return known
}
