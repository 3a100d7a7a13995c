package roster

import (
	"slices"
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

// Appoint takes the next step towards the best successor. chosen is the value of api.ModeSites.
func (l *List) Appoint(chosen []string) {
	switch best := l.best(chosen); {
	case l.Successor == "" || l.Successor == best:
		l.Successor = best
		l.Withdrawn = 0
	case l.Withdrawn == 0: // both standbys could be promoted if the next one were named at once
		l.Withdrawn = l.Revision + 1
	}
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
func (l *List) best(chosen []string) string {
	for _, prefers := range []func(Site) bool{
		func(s Site) bool { return s.Cluster == l.Synchronous },
		func(s Site) bool { return slices.Contains(chosen, s.Name) },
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
