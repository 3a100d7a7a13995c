package standby

import (
	"context"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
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

// eligible reports whether the operator's choice allows confirms to wait for a reader.
func (s *Site) eligible(reader string) bool {
	v := s.roster.Last()
	return len(v.Names) == 0 || slices.Contains(v.Chosen(v.Names), strings.TrimPrefix(reader, ReaderName("")))
}

// unlist removes the sites that a name of Forget selects from the list, and reports whether there were any.
func (s *Site) unlist(name string) (listed bool) {
	err := s.roster.Change(s.takeover.work, func(l *roster.List) {
		for _, x := range slices.Clone(l.Sites) {
			names := []string{EveryStandby, ReaderName(x.Cluster), FormerName(x.Cluster)}
			if x.Cluster != l.Primary && x.Cluster != s.o.Node.ClusterID() && slices.Contains(names, name) {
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
