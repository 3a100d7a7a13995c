package declared

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/access/audit"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

// This file answers the nodes that know the sites' secret.

// replacing is the record of the setting failover while the replacement of a standby may have turned that off.
const replacing = "replacing"

// WaitingHandler answers for a node that has not started.
func WaitingHandler(secret *pairing.Secret, self State) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if secret.IsProvedBy(r) && r.URL.Path == pathState {
			reply(w, self, nil)
		} else {
			reply(w, nil, errors.New("the node has not started"))
		}
	})
}

func reply(w http.ResponseWriter, answer any, err error) {
	if err != nil {
		wire.WriteJSON(w, http.StatusServiceUnavailable, api.Error{Reason: err.Error()})
		return
	}
	wire.WriteJSON(w, http.StatusOK, answer)
}

// ServeHTTP answers for a running node. The link port or the peer port has checked the caller. The routes with which
// a node joins are those of the admin API, so that one procedure serves all three ports.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.Method + " " + r.URL.Path {
	case "GET " + pathState:
		reply(w, s.state(), nil)
	case "POST " + pathInvite:
		invitation, err := s.invite(r)
		reply(w, invitation, err)
	case "GET /api/cluster":
		reply(w, s.o.Cluster.Cluster(), nil)
	case "GET /api/link/pair":
		pair, _ := s.o.Pairing.Pair()
		reply(w, pair, nil)
	case "POST /api/cluster/members":
		var m api.NewMember
		err := wire.ReadJSON(r.Body, &m)
		if err == nil {
			err = s.o.AddMember(r.Context(), by, m)
		}
		reply(w, m, err)
	default:
		http.NotFound(w, r)
	}
}

func (s *Service) state() State {
	x := Identity(s.o.Config, s.o.Node.ClientAddress())
	system := s.o.Groups.Status(groups.System)
	x.Node = s.o.Groups.Self() // a successor has another id than its settings
	x.HasData = true
	x.Cluster = s.o.Node.ClusterID()
	x.Leader = system.Leader != 0
	x.Voters = len(system.Voters)
	x.Fenced = s.o.Site.Superseded()
	x.Serves = s.serves() == nil
	x.Secrets = s.fingerprints()
	if site, ok := s.unlistedSite(); ok {
		x.Unlisted = site.Cluster
	}
	sites := s.o.Site.Sites()
	x.Primary = sites.Primary
	x.Generation = sites.Generation
	for _, p := range sites.Promotions {
		if sites.Site(p.Former).Cluster == "" || s.o.Groups.IsStandby() { // a primary sends a listed one a fence, with more details
			x.Replaced = append(x.Replaced, Primary{p.Former, p.Generation})
		}
	}
	// The stored data of an older release has no list of sites.
	own := s.o.Groups.Link(groups.System)
	if len(sites.Sites) == 0 && own.Role == core.RolePromoted && !own.Revived() && s.o.Site.Failover().Dismissed() {
		x.Generation = own.Generation
		x.Replaced = []Primary{{own.Source, own.SourceGeneration}}
	}
	return x
}

// serves returns nil if this node serves clients as a member of the active primary.
func (s *Service) serves() error {
	if s.o.Site.RefusesAll() || s.o.Site.TurnsAway() {
		return errors.New("its cluster is not the active primary")
	}
	return errors.Join(s.o.Groups.ReadOnly(), s.o.Node.Ready())
}

// invite makes room for a new standby at another site, all of whose nodes are empty, and invites it.
func (s *Service) invite(r *http.Request) (none api.Invitation, err error) {
	ctx, others := r.Context(), s.o.Config.OtherSites()
	at := slices.IndexFunc(others, func(x config.Site) bool { return x.Name == r.URL.Query().Get("site") })
	if at < 0 {
		return none, errors.New("its setting sites does not have the caller's site. Give all nodes the same, and restart them one at a time")
	}
	site := others[at]
	if err := s.serves(); err != nil {
		return none, err
	}
	if err := s.o.Site.MayReplace(site); err != nil {
		return none, err
	}
	if former := s.awaitedFormer(site); former != "" {
		return none, errors.New("its confirms wait for the former standby, which may have been promoted. Give this site its volumes " +
			"back. If they are permanently lost, run at the primary: understudy standby forget --force " + safetext.ShellWord(former))
	}
	if err := s.o.Site.ReplaceStandby(ctx, site, standby.Replacement{Forget: s.o.Forget, MayDisable: s.mayDisableFailover}); err != nil {
		return none, err
	}
	s.o.Audit(audit.Event{
		Event: "invitation", By: by, Principal: audit.Node, Peer: r.RemoteAddr, Text: "the empty site " + site.Name,
	})
	return s.o.Pairing.InviteSite(ctx, site.Name)
}

// awaitedFormer returns the name of a site's former standby if only the blocked confirms keep this cluster from diverging
// from it, and otherwise "". An empty site may be a promoted one whose volumes are not mounted. A witness would know.
func (s *Service) awaitedFormer(site config.Site) string {
	witnessed := s.o.Site.Failover().Enabled() || s.o.Groups.Parameter(recordPrefix+failoverName) == replacing
	if witnessed || !slices.ContainsFunc(s.o.Groups.Data(), s.mayBlock) {
		return ""
	}
	sites := s.o.Site.Sites()
	for _, x := range s.o.Site.ClustersAt(site) {
		awaited := !sites.HasThirdSite() || slices.Contains([]string{sites.Successor, sites.Synchronous, sites.Required}, x.Cluster)
		if x.Source == s.o.Node.ClusterID() && awaited {
			return standby.ReaderName(x.Cluster)
		}
	}
	if readers := slices.Sorted(maps.Keys(s.o.Site.StandbyPositions())); len(sites.Sites) == 0 && len(readers) > 0 {
		return readers[0] // the stored data of an older release has no list of sites
	}
	return ""
}

// mayBlock reports whether a group may have a vhost whose confirms wait for a standby without a limit.
func (s *Service) mayBlock(group uint64) bool {
	blocks := true // unless this node has a replica
	s.o.Groups.View(group, func(m *core.View) {
		blocks = slices.ContainsFunc(m.Confirms(), core.Confirm.Blocks)
	})
	return blocks && s.o.Groups.Link(group).Confirms != entry.GateOff
}

// mayDisableFailover returns nil once the setting failover is certain to be applied again for the new standby.
func (s *Service) mayDisableFailover(ctx context.Context) error {
	switch {
	case s.o.Config.Failover != config.FailoverAutomatic:
		return errors.New("its confirms still wait for the former standby: run understudy standby unpair there")
	case !s.o.Site.Failover().Enabled(): // a command has turned it off, and must still win
		return nil
	}
	return record(ctx, s.o.Groups, failoverName, replacing)
}

// awaitsStandby reports whether the invitation of an empty site may still turn automatic failover off. A lost standby
// counts as connected for some seconds, so only newly pinned keys show that a replacement has ended.
func (s *Service) awaitsStandby() bool {
	beingReplaced := s.o.Groups.Parameter(recordPrefix+failoverName) == replacing && !s.o.Pairing.HasOtherSite()
	return beingReplaced || !s.o.Site.HasConnectedStandby()
}
