package roster

import (
	"slices"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/linkmode"
	"github.com/understudy-mq/understudy/core/entry"
)

const (
	// sitesKept and promotionsKept bound the list. The primary retains its log for fewer standbys.
	sitesKept      = 32
	promotionsKept = 16
)

// Site is a cluster of the deployment, as it describes itself.
type Site struct {
	Cluster string   `json:"cluster"`
	Name    string   `json:"name,omitempty"`
	Source  string   `json:"source,omitempty"`  // the cluster that it replicates; "" for a present or former primary
	Links   []string `json:"links,omitempty"`   // the addresses of its link ports
	Formers []string `json:"formers,omitempty"` // the clusters whose place it has taken
	Paired  bool     `json:"paired,omitempty"`  // it replicates with pinned keys
	// ReadOnly means that the site may not fence its primary.
	ReadOnly bool `json:"read_only,omitempty"`
}

// Promotion records which part of a former primary's log the deployment has kept.
type Promotion struct {
	Former string `json:"former"`
	// Generation is that of Former. After a revival, the same cluster has a history that this promotion did not give up.
	Generation entry.Generation  `json:"generation"`
	Cuts       map[uint64]uint64 `json:"cuts"` // the last entry, by group
	Lossless   bool              `json:"lossless,omitempty"`
	Rejoined   bool              `json:"rejoined,omitempty"` // Former's site has become a standby, so Former is fenced
}

// List is the list of sites. The zero List has none.
type List struct {
	Revision   uint64           `json:"revision"`
	Deployment string           `json:"deployment"`
	Primary    string           `json:"primary"`
	Generation entry.Generation `json:"generation"`
	Sites      []Site           `json:"sites"`                // the oldest first
	Promotions []Promotion      `json:"promotions,omitempty"` // those from which Primary descends
	// Synchronous is the standby for which confirms wait.
	Synchronous string `json:"synchronous,omitempty"`
	// Awaited is the only standby for which a group may begin to wait: the successor, or else the next one. It is
	// empty until this primary has had a third site.
	Awaited string `json:"awaited,omitempty"`
	// Successor is the standby that may be promoted without force. Unless Withdrawn is 0, that permission has
	// ended with this revision, but the standby may not know it yet.
	Successor string `json:"successor,omitempty"`
	Withdrawn uint64 `json:"withdrawn,omitempty"`
	// Required is the standby without which the cluster's mode lets no group confirm anything after its entry in
	// RequiredAfter. Only force or a weaker mode ends that, so the standby can rely on it after the primary's loss.
	Required      string            `json:"required,omitempty"`
	RequiredAfter map[uint64]uint64 `json:"required_after,omitempty"`
	// ChangesUntil is not 0 while a mode may be changing, so that Required cannot be relied on. It is a stamp in milliseconds.
	ChangesUntil int64 `json:"changes_until,omitempty"`

	linkmode.Default
}

func (l *List) index(cluster string) int {
	return slices.IndexFunc(l.Sites, func(s Site) bool { return s.Cluster == cluster })
}

// Site returns a cluster's entry, or the zero Site.
func (l *List) Site(cluster string) Site {
	if i := l.index(cluster); i >= 0 {
		return l.Sites[i]
	}
	return Site{}
}

// HasThirdSite reports whether a promotion can leave a site behind that takes no part in it.
func (l *List) HasThirdSite() bool { return len(l.Sites) > 2 }

// hasPartner reports whether a site besides the primary is listed, other than those that may only read.
func (l *List) hasPartner() bool {
	return slices.ContainsFunc(l.Sites, func(s Site) bool { return s.Cluster != l.Primary && !s.ReadOnly })
}

// IsFurther reports whether a cluster is listed, and belongs neither to the primary nor to the site with a name. A cluster
// without a name counts as that site's if it has the place in the pair, or if no other could.
func (l *List) IsFurther(cluster, name string) bool {
	s := l.Site(cluster)
	unnamedPartner := s.Name == "" && (s.Paired || !l.HasThirdSite())
	return s.Cluster != "" && s.Cluster != l.Primary && s.Name != name && !unnamedPartner
}

// HasFurther reports whether any cluster IsFurther.
func (l *List) HasFurther(name string) bool {
	return slices.ContainsFunc(l.Sites, func(s Site) bool { return l.IsFurther(s.Cluster, name) })
}

// LinksOf returns the link addresses of a cluster, or else of the one that has taken over its data directories.
func (l *List) LinksOf(cluster string) []string {
	if i := slices.IndexFunc(l.Sites, func(s Site) bool { return slices.Contains(s.Formers, cluster) }); i >= 0 && l.index(cluster) < 0 {
		return l.Sites[i].Links
	}
	return l.Site(cluster).Links
}

// Promotion returns the promotion that has replaced a primary.
func (l *List) Promotion(former string, generation entry.Generation) (Promotion, bool) {
	i := slices.IndexFunc(l.Promotions, func(p Promotion) bool { return p.Former == former && p.Generation == generation })
	if i < 0 {
		return Promotion{}, false
	}
	return l.Promotions[i], true
}

// Lead records the primary's own entry. from is its promotion, or nil if it has replaced no primary by one.
func (l *List) Lead(own Site, generation entry.Generation, from *Promotion) {
	if l.Primary != own.Cluster || l.Generation != generation {
		if from != nil && generation.Over(l.Generation) {
			l.Promotions = append(l.Promotions[max(0, len(l.Promotions)+1-promotionsKept):], *from)
			if i := l.index(from.Former); i >= 0 { // this copy may be from before that cluster's own promotion
				l.Sites[i].Source = ""
			}
		} else { // no standby can continue after a revival or a recovery
			l.Sites = nil
		}
		l.Primary = own.Cluster
		l.Generation = generation
		l.Synchronous = ""
		l.Awaited = ""
		l.Required = ""
		l.vacate()
	}
	l.Enter(own)
}

// Enter adds or updates a site's entry, and reports whether the list has room for it. A new cluster takes the place
// of the site's earlier ones.
func (l *List) Enter(s Site) bool {
	for i, p := range l.Promotions {
		l.Promotions[i].Rejoined = p.Rejoined || (!s.ReadOnly && slices.Contains(s.Formers, p.Former))
	}
	if i := l.index(s.Cluster); i >= 0 {
		s.Formers = l.Sites[i].Formers
		l.Sites[i] = s
		return true
	}
	// Two running sites with equal names would otherwise replace each other for ever.
	returned := slices.ContainsFunc(l.Sites, func(x Site) bool { return slices.Contains(x.Formers, s.Cluster) })
	place := len(l.Sites)
	for i, old := range slices.Backward(slices.Clone(l.Sites)) {
		if returned || old.Cluster == l.Primary || !s.replaces(old) {
			continue
		}
		if old.Cluster == l.Successor && !s.excludes(old) { // it may run elsewhere, and both would be promoted without force
			continue
		}
		if !slices.Contains(s.Formers, old.Cluster) {
			s.Formers = append(slices.Clip(s.Formers), old.Cluster)
		}
		l.Remove(old.Cluster)
		place = i
	}
	if len(l.Sites) >= sitesKept {
		return false
	}
	l.Sites = slices.Insert(l.Sites, place, s)
	return true
}

// replaces reports whether s is a new cluster at the site of old.
func (s *Site) replaces(old Site) bool {
	if s.ReadOnly && !old.ReadOnly { // a token that may only read must not remove the successor
		return false
	}
	return s.hasRoleOf(old) || s.rejoins(old) || (overlap(s.Links, old.Links) && !s.hasOtherName(old))
}

func (s *Site) hasOtherName(old Site) bool {
	return s.Name != "" && old.Name != "" && s.Name != old.Name
}

// excludes reports whether old cannot run beside s. An address alone proves nothing, because two sites can use
// the same private ones.
func (s *Site) excludes(old Site) bool {
	return s.rejoins(old) || (s.hasRoleOf(old) && overlap(s.Links, old.Links))
}

// hasRoleOf reports whether the operator has given s the name of old, or its place in a pair.
func (s *Site) hasRoleOf(old Site) bool {
	return (s.Name != "" && s.Name == old.Name) || (s.Paired && old.Paired && s.Source == old.Source && !s.hasOtherName(old))
}

// rejoins reports whether s has taken over the data directories of old.
func (s *Site) rejoins(old Site) bool {
	return slices.Contains(s.Formers, old.Cluster) || overlap(s.Formers, old.Formers)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(x string) bool { return slices.Contains(b, x) })
}

// Replaced reports whether the site of a cluster, which had the given former ones, has formed another cluster.
func (l *List) Replaced(cluster string, formers []string) bool {
	own := append(slices.Clip(formers), cluster)
	return l.index(cluster) < 0 &&
		slices.ContainsFunc(l.Sites, func(s Site) bool { return !slices.Contains(own, s.Cluster) && overlap(s.Formers, own) })
}

// Remove drops a site that is permanently gone.
func (l *List) Remove(cluster string) {
	l.Sites = slices.DeleteFunc(l.Sites, func(s Site) bool { return s.Cluster == cluster })
	if l.Successor == cluster {
		l.vacate()
	}
}

// LinksBesides returns the link addresses of all sites but one.
func (l *List) LinksBesides(cluster string) (addresses []string) {
	for _, s := range l.Sites {
		if s.Cluster != cluster {
			addresses = append(addresses, s.Links...)
		}
	}
	return addresses
}

// Rows returns the list for the API. chosen is the value of api.ModeSites.
func (l *List) Rows(chosen []string) (rows []api.LinkSite) {
	for _, s := range l.Sites {
		rows = append(rows, api.LinkSite{
			Cluster: s.Cluster, Name: s.Name, Role: l.role(s), Chosen: slices.Contains(chosen, s.Name),
			Synchronous: s.Cluster == l.Synchronous, Successor: s.Cluster == l.Successor && l.Withdrawn == 0,
		})
	}
	return rows
}

func (l *List) role(s Site) string {
	switch {
	case s.Cluster == l.Primary:
		return api.RolePrimary
	case s.Source == l.Primary:
		return api.RoleStandby
	case s.Source == "":
		return api.RoleFormerPrimary
	}
	return api.RoleFormerStandby
}
