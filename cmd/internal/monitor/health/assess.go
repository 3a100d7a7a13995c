package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/replication"
)

// Verdict is the result of running all health checks on a node.
type Verdict struct {
	sites    map[string]string // Link.Sites
	history  *api.HistoryReach // Facts.History
	capacity *api.Capacity     // Facts.Capacity
	accounts map[string]Account
	current  bool // see Report.Current

	Fitness Fitness

	certificateExpired bool

	api.Status
	// Findings are all results of this node's own health checks, including those that are not shown
	// because another problem explains them or they are too recent. They are sent to the other nodes,
	// and passed to the next assessment as Facts.Earlier.
	Findings []api.Problem
}

// rules are the health checks. Each returns the findings about one subject, and leaves Since unset.
var rules = []func(*Facts) []api.Problem{
	excludedNodes, secondCluster, unreachableNodes, partitions, leaderlessGroups, unreadyNodes, incomingSnapshots,
	groupsWithoutQuorum, missingReplicas, unpromotedNodes, unmetRules, stuckMoves, blockedDrains, lostWrites,
	stuckVhostMoves, vhostsWithoutData, incompleteReplicas, sharedHosts,
	stoppedGroups, stalledGroups, shortages, fillingResources, slowDisk, slowParts,
	damagedFiles, unreadableFiles, damagedStreams, recentPanics, failingTasks,
	skewedClocks, driftedTime, misaddressedNode, plainPort, defaultUser, expiringCertificates, mixedVersions,
	failingBridges, strandedMessages, strandedLetters, migrationBlockers, overruns, reachedLimits,
	staleBackups, failingAutoBackup, unverifiedBackups, silentBackends,
	unencryptedCopies, unusableKeys, unhonouredKeys, loneNode, redeliveryLoops, sessionConflicts, ignoredArguments, shortTTLs,
	splitBrain, fencedCluster, relayedAlert, primarySide, standbySide, automaticFailover, otherSite, blockedRejoin, lostTailFiles,
	standbyAhead, pausedQueues, overtakenPositions,
	weakPasswords, weakPeerSecret, twoVoters, strandedSidecars, endedBackups, unfitStandbys,
	func(f *Facts) []api.Problem { return slices.Concat(f.Unapplied, f.Budgets) },
}

// Assess returns the verdict on a cluster as one of its nodes knows it.
func Assess(f *Facts) Verdict {
	v := Verdict{Findings: find(f)}
	confirmed, pending := ripen(f.Now, merge(f, v.Findings))
	pending = withoutSymptoms(pending, slices.Concat(confirmed, pending))
	confirmed = withoutSymptoms(confirmed, confirmed)
	slices.SortFunc(confirmed, worstFirst)

	v.Status = f.Service()
	v.Replication, v.Unknown = replications(f), unknowns(f, v.Nodes, pending)
	v.Site = f.Site
	v.sites = f.Link.Sites
	v.accounts = f.ownAccounts()
	v.current = f.Standby && f.Link.standbyState().State == api.ReplicationOK
	v.Fitness = f.fitness()
	v.certificateExpired = f.certificateExpired()
	v.addHistory(f)
	v.addCapacity(f)
	v.Problems = []api.Problem{}
	v.Accepted = []api.Problem{}
	v.Failover = f.Link.Automatic
	for _, p := range confirmed {
		if kinds[p.ID].acceptable && slices.Contains(f.Accepted, p.ID) {
			v.Accepted = append(v.Accepted, p)
		} else {
			v.Problems = append(v.Problems, p)
		}
	}
	switch {
	case len(v.Problems) > 0:
		v.Verdict = v.Problems[0].Severity
		v.Summary = v.Problems[0].What
	case len(v.Unknown) > 0:
		v.Verdict = api.VerdictUnknown
		v.Summary = v.Unknown[0]
	default:
		v.Verdict = api.VerdictOK
		v.Summary = "All is well"
	}
	return v
}

// find runs the health checks, and records since when each of their findings has lasted.
func find(f *Facts) (list []api.Problem) {
	for _, rule := range rules {
		list = append(list, rule(f)...)
	}
	since := map[key]int64{}
	for i := range f.Earlier {
		since[keyOf(&f.Earlier[i])] = f.Earlier[i].Since
	}
	for i := range list {
		p := &list[i]
		p.Since = f.Now.UnixMilli()
		if at, seen := since[keyOf(p)]; seen {
			p.Since = min(p.Since, at) // the clock may have been set back
		}
	}
	return list
}

// key identifies a finding over time and across nodes.
type key struct{ id, vhost, about, node string }

func keyOf(p *api.Problem) key { return key{p.ID, p.Vhost, p.About, p.Node} }

// causeOf returns the key that the findings of one cause share, on whichever node.
func causeOf(p *api.Problem) key {
	k := keyOf(p)
	switch kind := kinds[p.ID]; {
	case p.Node == "" || kind.ownView:
	case kind.common:
		k.node = "any"
	case kind.alike:
		k.node = p.Why + p.Remedy
	}
	return k
}

// merge combines this node's findings with those of the members that have answered recently.
func merge(f *Facts, own []api.Problem) (all []api.Problem) {
	places := map[key]int{}
	add := func(p api.Problem, counts bool) {
		at, known := places[causeOf(&p)]
		switch {
		case known:
			join(&all[at], &p)
		case counts:
			places[causeOf(&p)] = len(all)
			if len(p.Nodes) == 0 && p.Node != "" {
				p.Nodes = []string{p.Node}
			}
			p.Nodes = slices.Clone(p.Nodes)
			all = append(all, p)
		}
	}
	for _, p := range own {
		add(p, true)
	}
	peers := f.answering()
	for _, m := range peers {
		for _, p := range m.Report.Findings {
			add(p, !kinds[p.ID].ownView)
		}
	}
	for i := range all {
		conclude(&all[i], len(peers)+1)
	}
	return all
}

// join adds another node's finding of the same cause to p.
func join(p, other *api.Problem) {
	p.Since = min(p.Since, other.Since)
	if other.Severity == api.Critical && !kinds[p.ID].ownView {
		p.Severity = api.Critical
	}
	if other.Node != p.Node && !slices.Contains(p.Nodes, other.Node) {
		p.Nodes = append(p.Nodes, other.Node)
	}
}

// conclude rewrites a merged problem so that it names all affected nodes. nodes is the number of
// nodes that could have reported it.
func conclude(p *api.Problem, nodes int) {
	if p.Node != "" && len(p.Nodes) > 1 {
		slices.SortFunc(p.Nodes, byNumber)
		p.What = strings.Replace(p.What, p.Node, list(p.Nodes), 1)
		p.Node = p.Nodes[0]
	}
	if kinds[p.ID].criticalOnAll && p.Node != "" && len(p.Nodes) < nodes {
		p.Severity = api.Warning
	}
}

// ripen separates the findings that have lasted long enough to be reported as problems from those
// that have not.
func ripen(now time.Time, all []api.Problem) (confirmed, pending []api.Problem) {
	for _, p := range all {
		switch k := kinds[p.ID]; {
		case max(0, now.Sub(time.UnixMilli(p.Since))) >= k.delay:
			confirmed = append(confirmed, p)
		case !k.canWait:
			pending = append(pending, p)
		}
	}
	return confirmed, pending
}

func withoutSymptoms(list, causes []api.Problem) []api.Problem {
	causes = slices.DeleteFunc(slices.Clone(causes), func(c api.Problem) bool {
		return kinds[c.ID].explains == nil && kinds[c.ID].explainsOnNode == nil // there may be thousands of bridges
	})
	return slices.DeleteFunc(slices.Clone(list), func(p api.Problem) bool {
		return slices.ContainsFunc(causes, func(c api.Problem) bool { return explains(&c, &p) })
	})
}

func worstFirst(a, b api.Problem) int {
	late := func(p api.Problem) int {
		if kinds[p.ID].canWait {
			return 1
		}
		return 0
	}
	return cmp.Or(strings.Compare(a.Severity, b.Severity), late(a)-late(b), cmp.Compare(a.Since, b.Since),
		strings.Compare(a.ID, b.ID), byNumber(a.Node, b.Node), strings.Compare(a.About, b.About), strings.Compare(a.Vhost, b.Vhost))
}

// unknowns lists why the absence of problems would not prove that all is well.
func unknowns(f *Facts, nodes []api.NodeStatus, pending []api.Problem) []string {
	texts := []string{}
	for _, p := range pending {
		texts = append(texts, p.What+" (just observed, may pass)")
	}
	for _, n := range nodes {
		named := slices.ContainsFunc(pending, func(p api.Problem) bool { return slices.Contains(p.Nodes, n.Name) })
		if n.State == api.NodeUnknown && !named {
			texts = append(texts, "No current answer from "+n.Name)
		}
	}
	if f.Standby && len(texts) == 0 && f.Link.standbyState().State == api.ReplicationUnknown {
		texts = append(texts, "The replication lag is not known yet")
	}
	return texts
}

// Report returns the report that this node sends to the other members. age is the time since the
// assessment that produced the findings.
func (c *Cluster) Report(now time.Time, findings []api.Problem, age time.Duration) *Report {
	r := &Report{
		At:       now.UnixMilli(),
		Age:      age.Seconds(),
		Version:  c.Version,
		NotReady: c.NotReady,
		Findings: findings,
		Silence:  map[uint64]float64{},
	}
	r.Encrypted = c.Encrypted
	r.Host = c.Host
	r.IncompleteReplicas = c.IncompleteReplicas
	r.Unusable = c.Unusable
	r.DiskSpeed = c.DiskSpeed
	for _, m := range c.Members {
		if m.ID != c.Self {
			r.Silence[m.ID] = m.Silence.Seconds()
		}
		if m.Detour {
			r.Detours = append(r.Detours, m.ID)
		}
	}
	return r
}

// OnClock returns the report with its times on the clock of a node that received it at now. A wrong
// clock would otherwise hide findings, because they would not seem to have begun yet.
func (r Report) OnClock(now time.Time) *Report {
	if ahead := r.At - now.UnixMilli(); max(ahead, -ahead) > replication.SkewMax.Milliseconds() {
		r.At = now.UnixMilli()
		r.Findings = slices.Clone(r.Findings)
		for i := range r.Findings {
			r.Findings[i].Since -= ahead
		}
	}
	return &r
}
