package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// clusterHistory has the product's statements on the data with which one cluster began.
type clusterHistory struct {
	parent string // the cluster whose data it has taken over
	// complete is the latest time before which, by any statement, it has all messages of its parent.
	complete time.Time
	// lossy is set if the command that made it serve has announced the loss of later messages.
	lossy bool
	// lossless is set if the report of its promotion excludes any loss, even in asynchronous vhosts.
	lossless, reported bool
	// unguarded is set if the command that made it serve has warned that both sites may confirm.
	unguarded bool
	// overridden has the clusters against which a forced command has let it serve, each with the time
	// of that command.
	overridden map[string]time.Time
	// revivedUpTo has, for each cluster that a revival has given up, the time before which that revival
	// has stated to have the messages of both sites.
	revivedUpTo map[string]time.Time
}

func (h *clusterHistory) completeUpTo(point time.Time) {
	if point.After(h.complete) {
		h.complete = point
	}
}

// statedTime converts a time in Unix ms. It returns the zero time for one that is unknown.
func statedTime(millis *int64) time.Time {
	if millis == nil || *millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(*millis)
}

// replicatesFrom records a standby's primary.
func (h *clusterHistory) replicatesFrom(primary string) {
	if primary != "" && primary != h.parent {
		h.parent = primary
		h.complete = time.Time{}
	}
}

// takeReport records the recovery point that the report of a cluster's promotion states.
func (h *clusterHistory) takeReport(cluster string, p api.Promotion) {
	if p.Cluster != cluster || len(p.Groups) == 0 {
		return
	}
	h.reported = true
	h.lossless = p.NothingCanMissing
	if h.parent == "" {
		h.parent = p.Source
	}
	h.completeUpTo(statedTime(p.CompleteUntil))
	point := p.At
	for _, g := range p.Groups {
		if g.MissingSince == nil {
			return
		}
		point = min(point, *g.MissingSince)
	}
	h.completeUpTo(time.UnixMilli(point))
}

// lineage says which losses the product has announced. A rejoin, a restore and a recovery each give
// a site another cluster id, so each cluster serves at most once, and the clusters form a tree.
type lineage struct {
	clusters     map[string]*clusterHistory
	asynchronous map[string]bool      // the vhosts that a policy has allowed to lose messages in a failover
	givenUp      map[string]time.Time // by vhost: the time from which its class or a command allows any loss
}

func newLineage() lineage {
	return lineage{clusters: map[string]*clusterHistory{}, asynchronous: map[string]bool{}, givenUp: map[string]time.Time{}}
}

func (l lineage) of(cluster string) *clusterHistory {
	if l.clusters[cluster] == nil {
		l.clusters[cluster] = &clusterHistory{}
	}
	return l.clusters[cluster]
}

// giveUp allows the loss of the messages that a vhost confirms from a time on.
func (l lineage) giveUp(vhost string, from time.Time) {
	if before, given := l.givenUp[vhost]; !given || from.Before(before) {
		l.givenUp[vhost] = from
	}
}

// override records that a forced command lets a cluster serve without regard to all that exist.
func (l lineage) override(cluster string, at time.Time) {
	h := l.of(cluster)
	if h.overridden == nil {
		h.overridden = map[string]time.Time{}
	}
	for other := range l.clusters {
		if _, earlier := h.overridden[other]; !earlier && other != cluster {
			h.overridden[other] = at
		}
	}
}

// revive records the revival of a cluster, whose statement does not cover clusters given up earlier.
func (l lineage) revive(cluster string, at, complete time.Time) {
	l.override(cluster, at)
	h := l.of(cluster)
	if h.revivedUpTo == nil {
		h.revivedUpTo = map[string]time.Time{}
	}
	for other, since := range h.overridden {
		if since.Equal(at) {
			h.revivedUpTo[other] = complete
		}
	}
}

// overrides returns the time from which a cluster, or one of its ancestors, was forced to serve
// against another cluster, or against an ancestor that only the other has.
func (l lineage) overrides(cluster, other string) (from time.Time, forced bool) {
	own := l.ancestry(cluster)
	for _, c := range own {
		for _, rival := range l.ancestry(other) {
			at, overridden := l.of(c).overridden[rival]
			if overridden && (rival == other || !slices.Contains(own, rival)) && (!forced || at.Before(from)) {
				from, forced = at, true
			}
		}
	}
	return from, forced
}

// ancestry returns a cluster and its ancestors, the oldest last.
func (l lineage) ancestry(cluster string) (chain []string) {
	for ; cluster != "" && !slices.Contains(chain, cluster); cluster = l.of(cluster).parent {
		chain = append(chain, cluster)
	}
	return chain
}

// since returns the histories of a cluster and of those of its ancestors that another lacks.
func (l lineage) since(other, cluster string) (histories []*clusterHistory) {
	common := l.ancestry(other)
	for _, c := range l.ancestry(cluster) {
		if !slices.Contains(common, c) {
			histories = append(histories, l.of(c))
		}
	}
	return histories
}

// mayBeMissing reports whether the product has announced that a cluster may lack a message.
func (l lineage) mayBeMissing(cluster string, m confirmedMessage) bool {
	if from, given := l.givenUp[m.vhost]; given && !m.confirmed.Before(from) {
		return true
	}
	if cluster == m.cluster {
		return false
	}
	if from, forced := l.overrides(m.cluster, cluster); forced && m.confirmed.After(from) {
		return true
	}
	kept := func(c string) bool {
		return m.confirmed.Before(l.of(c).revivedUpTo[m.cluster]) && l.of(m.cluster).parent == c
	}
	if abandoned := l.since(cluster, m.cluster); len(abandoned) > 0 && !slices.ContainsFunc(l.ancestry(cluster), kept) {
		lossy := func(h *clusterHistory) bool { return h.lossy }
		return l.mayBothConfirm(cluster, m.cluster) || slices.ContainsFunc(append(abandoned, l.since(m.cluster, cluster)...), lossy)
	}
	return slices.ContainsFunc(l.since(m.cluster, cluster), func(h *clusterHistory) bool {
		return !h.lossless && (h.lossy || l.asynchronous[m.vhost]) && !m.confirmed.Before(h.complete)
	})
}

// mayBothConfirm reports whether a command has warned that two clusters may confirm at once.
func (l lineage) mayBothConfirm(one, other string) bool {
	between := slices.Concat(l.since(one, other), l.since(other, one))
	_, oneForced := l.overrides(one, other)
	_, otherForced := l.overrides(other, one)
	return oneForced || otherForced || slices.ContainsFunc(between, func(h *clusterHistory) bool { return h.unguarded })
}

// describe lists the statements on a cluster and its ancestors, with times in seconds since began.
func (l lineage) describe(cluster string, began time.Time) string {
	var lines []string
	for _, c := range l.ancestry(cluster) {
		h := l.of(c)
		lines = append(lines, fmt.Sprintf("cluster %.8s: may lose messages %v, but has all up to %.3f",
			c, h.lossy && !h.lossless, max(0, h.complete.Sub(began).Seconds())))
	}
	return strings.Join(lines, "\n")
}
