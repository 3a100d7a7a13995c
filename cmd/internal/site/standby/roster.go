package standby

import (
	"context"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/health"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
)

// Roster returns the replicated list of sites, which may be empty. It never waits for a stalled group.
func (s *Site) Roster() []api.LinkSite {
	v := s.roster.Read()
	return v.Rows(v.Names)
}

// OneOfSeveral reports whether this cluster is a standby, and another site besides its primary is one or may become one.
func (s *Site) OneOfSeveral() bool {
	return s.groups.Link(groups.System).Role == core.RoleStandby && s.roster.Read().HasThirdSite()
}

// Unforced reports whether the list of sites lets a standby, given by its id or its name as a reader, be promoted without force.
func (s *Site) Unforced(standby string) bool {
	sites, cluster := s.roster.Read(), roster.ClusterOf(standby)
	return sites.Required == cluster && sites.MayPromote(cluster, sites.Primary)
}

// eligible reports whether confirms may begin to wait for a reader.
func (s *Site) eligible(reader string) bool {
	v := s.roster.Last()
	return v.MayAwait(roster.ClusterOf(reader), v.Names)
}

// readRoster updates the answers of eligible and promotable, which must not block.
func (s *Site) readRoster() {
	reader := ""
	if v := s.roster.Read(); v.Awaited != "" && v.Successor != "" && v.Primary == s.o.Node.ClusterID() {
		reader = ReaderName(v.Successor)
	}
	s.promotableReader.Store(reader)
}

// promotable returns the reader that could be promoted without force, if this primary has had several, or else "".
func (s *Site) promotable() string {
	reader, _ := s.promotableReader.Load().(string)
	return reader
}

// withChoice adds what the list of sites says about a reader.
func (s *Site) withChoice(r health.Reader) health.Reader {
	v := s.roster.Last()
	r.Excluded = r.Kind == health.KindStandby && v.Excludes(roster.ClusterOf(r.Name), v.Names)
	r.Promotable = r.Name == s.promotable()
	return r
}

// unlist removes the sites that a name of Forget selects from the list, and reports whether there were any.
func (s *Site) unlist(name string) (listed bool) {
	err := s.roster.Change(s.takeover.work, func(l *roster.List) {
		for _, x := range slices.Clone(l.Sites) {
			if x.Cluster != l.Primary && x.Cluster != s.o.Node.ClusterID() && selects(name, x.Cluster) {
				l.Remove(x.Cluster)
				listed = true
			}
		}
	})
	if err != nil {
		s.log.Warn("a site stays in the list of sites: repeat the command at the primary", "name", name, "error", err)
	}
	return listed && err == nil
}

// awaitRoster gives a new primary the time to enter itself in the list. With the earlier list in its snapshot, a
// standby would refuse a promotion because of sites that are gone.
func (s *Site) awaitRoster(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, exportCatchUpTimeout)
	defer cancel()
	_ = s.groups.Await(ctx, groups.System, func() bool { // a cluster that does not serve is exported as it is
		v := s.roster.Read()
		return len(v.Sites) == 0 || (v.Primary == s.o.Node.ClusterID() && v.Generation == s.groups.Link(groups.System).Generation)
	})
}

// Sites returns the replicated list of sites.
func (s *Site) Sites() roster.List { return s.roster.Read().List }
