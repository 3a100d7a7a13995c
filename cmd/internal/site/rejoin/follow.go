package rejoin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/task"
)

// This file makes a site follow a new primary that sends it no offer: a standby after the promotion of another, and a
// former primary that has missed several promotions.

// founderRegister is the key under which the system group stores the node that founds the site's next cluster.
const founderRegister = "follow"

// followTask returns the task that looks for a new primary.
func (s *Service) followTask() task.Task {
	var searched time.Time
	var reached map[uint64]uint64
	step := func(ctx context.Context) error {
		sites, own := s.roster.Read(), s.groups.Link(groups.System)
		several := sites.HasThirdSite()
		if sites.Deployment == "" || (own.Role != core.RoleStandby && (!several || s.groups.IsStandby())) {
			return nil
		}
		if err := s.correctSources(&sites.List); err != nil {
			return err
		}
		revision, founds := s.mayFound()
		if !founds || (!several && time.Since(searched) < rareSearchInterval) {
			return task.Again
		}
		searched = time.Now()
		o := s.offerToFollow(ctx, &sites.List, own)
		before := reached
		reached = s.positions()
		if o == nil || (beforeCuts(reached, o.Cuts) && !maps.Equal(before, reached)) { // the rest of the log saves a download
			return task.Again
		}
		return s.follow(ctx, o, revision)
	}
	return task.Task{Name: "search for a new primary", Interval: searchInterval, On: s.groups.Changes(), Step: step, Close: s.closeCallers}
}

// beforeCuts reports whether some group has not reached its cut.
func beforeCuts(positions, cuts map[uint64]uint64) bool {
	for id, index := range positions {
		if index < cuts[id] {
			return true
		}
	}
	return false
}

// mayFound reports whether this node may found the site's next cluster. No other node takes the place of a founder that
// is still a member, because the site would then split into two standbys.
func (s *Service) mayFound() (revision uint64, may bool) {
	var value string
	read := s.groups.TryView(groups.System, func(m *core.View) { value, revision = m.Register(founderRegister) })
	var stored plan
	_ = json.Unmarshal([]byte(value), &stored) // the register may be empty
	vacant := !slices.Contains(s.groups.Members(), stored.First)
	return revision, read && (stored.First == s.groups.Self() || (vacant && s.groups.Leads(groups.System)))
}

// offerToFollow returns this site's offer to itself, without a plan, or nil if it has no new primary to follow.
func (s *Service) offerToFollow(ctx context.Context, sites *roster.List, own core.Link) *offer {
	cluster := s.o.Dir.Identity().ClusterID
	o := &offer{Former: cluster, Earlier: s.joined.predecessors()}
	q := search{cluster: cluster, formers: s.joined.formers(), deployment: sites.Deployment, primary: cluster, generation: own.Generation}
	if own.Role == core.RoleStandby {
		o.Replayed = own.Source
		q.primary = own.Source
		q.generation = own.SourceGeneration
	}
	addresses := union(s.otherSite(), sites.LinksBesides(cluster))
	for _, site := range s.o.Config.OtherSites() { // this copy of the list may be older than a site
		addresses = union(addresses, site.Addresses)
	}
	found, sources := s.findPrimary(ctx, q, addresses)
	// The cluster that has replaced this one makes the offer itself.
	if found == nil || found.Former == cluster {
		return nil
	}
	promotion, _ := found.List.Promotion(q.primary, q.generation)
	o.Cuts = promotion.Cuts
	o.Lossless = promotion.Lossless
	o.aim(found, sources)
	return o
}

// follow commits that this node founds the site's next cluster, and begins with that.
func (s *Service) follow(ctx context.Context, o *offer, revision uint64) error {
	if o.Replayed == "" {
		if err := s.yield(ctx, o); err != nil {
			return fmt.Errorf("this former primary %w", err)
		}
		// An absent member may be founding a cluster for an earlier offer.
		absent := func(id uint64) bool { return id != s.groups.Self() && !s.groups.Node().Reachable(id) }
		if slices.ContainsFunc(s.groups.Members(), absent) {
			return errors.New("this former primary follows the new one once all its nodes run: start them")
		}
	}
	var site reply
	s.describe(&site)
	o.Plan = &plan{Standby: uuid.NewString(), First: s.groups.Self(), Members: site.Members, Proxies: site.Proxies, Balance: site.Balance}
	if !s.swap(ctx, founderRegister, o.Plan, revision) {
		return task.Again
	}
	if !s.groups.IsStandby() && !s.superseded() { // an operator has just made this cluster serve
		return task.Again
	}
	return cmp.Or(s.accept(*o), task.ErrDone)
}

// summon offers the site's own plan to a member that has not arrived. It uses the peer port, because a standby
// needs no link port.
func (s *Service) summon(ctx context.Context, id uint64) {
	ctx, cancel := context.WithTimeout(ctx, lateInterval)
	defer cancel()
	text, _ := json.Marshal(keyQuestion{Node: id, Offer: new(s.lateOffer(id))})              // the type has nothing that can fail
	if _, err := s.groups.Node().Inquire(ctx, s.joined.Plan.Members[id], text); err != nil { // the node is probably down
		s.log.Debug("cannot reach a node that has to follow the new primary", "node", id, "error", err)
	}
}

// summoned accepts the plan of another node of this site, unless this node's cluster may serve clients.
func (s *Service) summoned(o offer) {
	if o.Plan == nil {
		return
	}
	o, ok := o.leaving(s.o.Dir.Identity().ClusterID, "")
	own := s.groups.Link(groups.System)
	idle := own.Role != core.RolePromoted
	if o.Replayed == "" {
		idle = s.mayLeave(&o) && (s.superseded() || !own.Revived())
	}
	if !ok || !idle || (s.undone && s.leaderless()) { // after an undo, the operator wants that data
		return
	}
	if err := s.accept(o); err != nil {
		s.log.Warn("this node cannot follow the new primary", "error", err)
	}
}
