package roster

import (
	"cmp"
	"slices"

	"github.com/understudy-mq/understudy/internal/invariant"
)

// Standbys cannot agree on anything once their primary is lost, so the primary names its successor beforehand.

// OtherStandbys returns the standbys besides a cluster and its primary.
func (l *List) OtherStandbys(cluster, primary string) []Site {
	return slices.DeleteFunc(slices.Clone(l.Sites), func(s Site) bool {
		return s.Source == "" || s.Cluster == cluster || s.Cluster == primary
	})
}

// MayPromote reports whether a standby with this copy of the list may be promoted without force.
func (l *List) MayPromote(cluster, primary string) bool {
	named := l.Successor == cluster && l.Withdrawn == 0
	return named || len(l.OtherStandbys(cluster, primary)) == 0
}

// Facts are what the choice of the successor depends on, besides the list.
type Facts struct {
	Names     []string // the value of api.ModeSites
	Gates     []string // for each data group that has a synchronous standby, its cluster
	Connected []string // the clusters that have replicated recently
	Guarded   bool     // automatic failover chooses the synchronous standby
}

// Appoint takes the next step towards the best successor. First the previous one gives up its permission, then all
// groups begin to wait for the next one, and then that one is named.
func (l *List) Appoint(f Facts) {
	gates := slices.DeleteFunc(slices.Clone(f.Gates), func(cluster string) bool { return l.index(cluster) < 0 })
	l.Synchronous = cmp.Or(gates...)
	if slices.Contains(gates, l.Awaited) {
		l.Synchronous = l.Awaited
	}
	best := l.best(f)
	switch {
	case l.Successor == "" && slices.ContainsFunc(gates, func(cluster string) bool { return cluster != best }):
		// A promotion would lose what those groups confirm.
	case l.Successor == "" || l.Successor == best:
		l.Successor = best
		l.Withdrawn = 0
	case l.Withdrawn == 0: // both standbys could be promoted if the next one were named at once
		l.Withdrawn = l.Revision + 1
	}
	if l.directsGates() {
		l.Awaited = cmp.Or(l.Successor, best)
	}
}

// checkChange asserts that one change of the list lets no two standbys be promoted.
func (l *List) checkChange(before *List) {
	invariant.Check(l.Successor == "" || l.index(l.Successor) >= 0, "the successor is not listed")
	invariant.Check(l.Withdrawn == 0 || l.Successor != "", "a withdrawal waits for nobody")
	if l.Withdrawn != 0 && before.Withdrawn == 0 && l.Successor == before.Successor {
		invariant.Check(l.Withdrawn > before.Revision, "a revision that names the successor would acknowledge its withdrawal")
	}
	samePrimary := l.Primary == before.Primary && l.Generation == before.Generation
	if samePrimary && before.Withdrawn == 0 && l.index(before.Successor) >= 0 {
		invariant.Check(l.Successor == before.Successor, "the successor is replaced before it has given up its permission")
	}
}

// required returns the next value of Required. blocks says whether the cluster's mode waits for a standby without a limit.
func (l *List) required(f Facts, groups int, blocks bool) string {
	awaited := slices.Compact(slices.Clone(f.Gates))
	switch {
	case f.Guarded || !blocks || len(awaited) > 1:
		return ""
	case len(awaited) == 1 && len(f.Gates) == groups:
		return l.Site(awaited[0]).Cluster
	case len(awaited) == 0 || awaited[0] == l.Required:
		// A group that is new, or that this node has not read yet, shows no gate. A standby that is cut off would not
		// learn that it is no longer required, and the primary could then weaken its mode.
		return l.Site(l.Required).Cluster
	}
	return ""
}

// directsGates reports whether the list decides for which standby confirms wait. In a pair, each group does.
func (l *List) directsGates() bool { return l.Awaited != "" || l.HasThirdSite() }

// Excludes reports whether the operator has chosen only other sites. names is the value of api.ModeSites.
func (l *List) Excludes(cluster string, names []string) bool {
	return len(names) > 0 && !slices.Contains(l.Chosen(names), cluster)
}

// MayAwait reports whether a group may begin to wait for a standby. If it waited for any other, the primary would
// still confirm after the successor's promotion.
func (l *List) MayAwait(cluster string, names []string) bool {
	directed := cluster == l.Awaited && l.Withdrawn == 0
	return !l.Excludes(cluster, names) && (directed || !l.directsGates())
}

// Acknowledge records that a standby has replayed a revision of the list.
func (l *List) Acknowledge(cluster string, revision uint64) {
	if l.Awaits(cluster) && revision >= l.Withdrawn {
		l.vacate()
	}
}

// Awaits reports whether no successor can be named until a standby has acknowledged the list.
func (l *List) Awaits(cluster string) bool { return l.Successor == cluster && l.Withdrawn != 0 }

func (l *List) vacate() {
	l.Successor = ""
	l.Withdrawn = 0
}

// best returns the oldest of the standbys whose promotion would lose least, or "".
func (l *List) best(f Facts) string {
	chosen := func(s Site) bool { return slices.Contains(f.Names, s.Name) }
	for _, prefers := range []func(Site) bool{
		func(s Site) bool { return s.Cluster == l.Synchronous && (f.Guarded || chosen(s)) },
		// If the synchronous standby gave way to an absent one, there would be no successor until that returns.
		func(s Site) bool { return l.Synchronous != "" && chosen(s) && slices.Contains(f.Connected, s.Cluster) },
		func(s Site) bool { return s.Cluster == l.Synchronous },
		chosen,
		func(s Site) bool { return !s.ReadOnly },
		func(Site) bool { return true },
	} {
		for _, s := range l.Sites {
			if s.Source == l.Primary && prefers(s) {
				return s.Cluster
			}
		}
	}
	return ""
}

// Chosen returns the clusters of the present standbys that have one of the names.
func (l *List) Chosen(names []string) (clusters []string) {
	for _, s := range l.Sites {
		if s.Source == l.Primary && slices.Contains(names, s.Name) {
			clusters = append(clusters, s.Cluster)
		}
	}
	return clusters
}
