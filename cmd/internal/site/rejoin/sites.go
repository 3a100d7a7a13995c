package rejoin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/placement"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/link/wire"
)

// This file keeps the list of sites up to date, and shares it with the other sites.

const (
	// sitesRoute takes an announcement, and answers with a siteReport.
	sitesRoute = "/link/v1/sites"
	// announcementBytes bounds a site's entry in the list.
	announcementBytes = 32 << 10
	// linksInterval is how often a leader asks its members for their link addresses.
	linksInterval = 10 * time.Second
)

// announcement is a standby's entry for its primary's list of sites. The zero value only asks for the list.
type announcement struct {
	Site     roster.Site `json:"site"`
	Revision uint64      `json:"revision"` // of the list that the standby has replayed
}

// siteReport is what a node knows about the sites.
type siteReport struct {
	List roster.List `json:"list"`
	// Serves means that the node belongs to List.Primary, and that this cluster may act as the primary.
	Serves bool   `json:"serves,omitempty"`
	Former string `json:"former,omitempty"` // the cluster that it has replaced
}

// acts reports whether this cluster serves as the primary.
func (s *Service) acts() bool {
	return s.running.Load() && s.groups.ReadOnly() == nil && s.o.Ready() == nil && s.o.Refusal() == nil
}

func (s *Service) serveSites(w http.ResponseWriter, r *http.Request, mayFence bool) {
	var a announcement
	if wire.ReadJSON(io.LimitReader(r.Body, announcementBytes), &a) != nil {
		wire.WriteJSON(w, http.StatusBadRequest, wire.Refusal{Reason: "the body does not describe a site"})
		return
	}
	if a.Site.Cluster != "" {
		a.Site.Links = seenFrom(a.Site.Links, r.RemoteAddr)
		if err := s.enter(r.Context(), a, mayFence); err != nil {
			wire.WriteJSON(w, http.StatusServiceUnavailable, wire.Refusal{Reason: err.Error()})
			return
		}
	}
	list, own := s.roster.Read().List, s.groups.Link(groups.System)
	current := list.Primary == s.o.Dir.Identity().ClusterID && list.Generation == own.Generation
	wire.WriteJSON(w, http.StatusOK, siteReport{List: list, Serves: current && s.acts(), Former: own.Source})
}

// seenFrom replaces loopback in a standby's link addresses by the host that has sent them. A single node with
// the default settings knows no other address of its own, and the other sites could not follow it.
func seenFrom(links []string, sender string) []string {
	host, _, err := net.SplitHostPort(sender)
	if err != nil || onLoopback(sender) {
		return links
	}
	seen := slices.Clone(links)
	for i, address := range links {
		if _, port, _ := net.SplitHostPort(address); onLoopback(address) {
			seen[i] = net.JoinHostPort(host, port)
		}
	}
	return seen
}

func onLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return net.ParseIP(host).IsLoopback()
}

// enter records a standby's announcement.
func (s *Service) enter(ctx context.Context, a announcement, mayFence bool) (refusal error) {
	site, own := a.Site, s.o.Dir.Identity().ClusterID
	switch {
	case uuid.Validate(site.Cluster) != nil, site.Name != "" && placement.CheckSite(site.Name) != nil:
		return errors.New("the site's id or name is malformed")
	case site.Source != own || site.Cluster == own || !s.acts():
		return errors.New("this node does not serve as that standby's primary")
	}
	site.ReadOnly = !mayFence
	if site.ReadOnly { // the other sites would send their tokens to its addresses, and believe its promotion
		site.Links = nil
	}
	err := s.roster.Change(ctx, func(l *roster.List) {
		if l.Primary != own {
			s.lead(l, s.ownSite(s.ownLinks(ctx)))
		}
		switch listed := l.Site(site.Cluster); {
		case site.ReadOnly && listed.Cluster != "" && !listed.ReadOnly:
			refusal = errors.New("this standby was listed with a token that may fence")
		case l.Enter(site):
			l.Acknowledge(site.Cluster, a.Revision)
		default:
			refusal = errors.New("the list of sites is full: remove those that are gone with understudy standby forget")
		}
	})
	return cmp.Or(err, refusal)
}

// lead records this cluster as the primary, with its promotion.
func (s *Service) lead(l *roster.List, site roster.Site) {
	own := s.groups.Link(groups.System)
	var from *roster.Promotion
	if own.Role == core.RolePromoted && !own.Revived() {
		from = &roster.Promotion{Former: own.Source, Generation: own.SourceGeneration, Cuts: s.positions(), Lossless: s.o.Lossless()}
	}
	l.Lead(site, own.Generation, from)
}

// positions returns the last entry that each group has replayed.
func (s *Service) positions() map[uint64]uint64 {
	at := map[uint64]uint64{}
	for _, id := range s.groups.All() {
		at[id] = s.groups.Link(id).Position.Index
	}
	return at
}

// ownSite returns this cluster's entry for the list.
func (s *Service) ownSite(links []string) roster.Site {
	site := roster.Site{Cluster: s.o.Dir.Identity().ClusterID, Name: s.o.Name(), Links: links, Formers: s.joined.formers()}
	if s.groups.IsStandby() {
		site.Source = s.groups.Link(groups.System).Source
		site.Paired = s.o.Keys.Applies(s.o.Primary)
	}
	return site
}

// ownLinks returns this cluster's link addresses. While a member does not answer, the listed ones stay.
func (s *Service) ownLinks(ctx context.Context) (addresses []string) {
	for _, n := range s.o.Keys.Pair().Nodes {
		if n.Address != "" {
			addresses = append(addresses, n.Address)
		}
	}
	if len(addresses) == 0 {
		addresses = s.links(ctx)
	}
	var listed []string
	if len(addresses) < len(s.groups.Members()) {
		listed = s.roster.Read().Site(s.o.Dir.Identity().ClusterID).Links
	}
	return union(addresses, listed)
}

// rosterTask returns the task by which a cluster's leader keeps its entry up to date.
func (s *Service) rosterTask() task.Task {
	var links []string
	var asked time.Time
	step := func(ctx context.Context) error {
		sites, isStandby := s.roster.Read(), s.groups.Link(groups.System).Role == core.RoleStandby
		promoted := s.groups.Link(groups.System).Role == core.RolePromoted && len(s.otherSite()) > 0
		if !s.groups.Leads(groups.System) || sites.Deployment == "" || (len(sites.Sites) == 0 && !isStandby && !promoted) {
			return nil
		}
		if time.Since(asked) > linksInterval || (len(links) < len(s.groups.Members()) && time.Since(asked) > lateInterval) {
			links, asked = s.ownLinks(ctx), time.Now()
		}
		var err error
		if isStandby {
			err = s.announce(ctx, &sites.List, s.ownSite(links))
		} else if s.acts() {
			err = s.roster.Change(ctx, func(l *roster.List) { s.lead(l, s.ownSite(links)) })
		}
		if err != nil { // the status of replication reports an unreachable primary
			s.log.Debug("this site's entry in the list of sites has to wait", "error", err)
		}
		return task.Again
	}
	return task.Task{Name: "list of sites", Interval: offerInterval, On: s.groups.Changes(), Step: step, Close: s.closeCallers}
}

// announce sends a standby's entry to its primary, unless the list has it.
func (s *Service) announce(ctx context.Context, l *roster.List, site roster.Site) (err error) {
	listed := l.Site(site.Cluster)
	sameLink := func(there, own string) bool { return there == own || seenFrom([]string{own}, there)[0] == there }
	current := listed.Source == site.Source && listed.Name == site.Name && slices.EqualFunc(listed.Links, site.Links, sameLink)
	if current && !l.Awaits(site.Cluster) {
		return nil
	}
	for _, address := range union(s.otherSite(), l.Site(site.Source).Links) {
		if err = s.post(ctx, address, sitesRoute, announcement{site, l.Revision}, new(siteReport)); err == nil {
			break
		}
	}
	return err
}
