package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/link/wire"
)

const (
	// disconnectedAfter is the time without contact after which the other cluster counts as
	// disconnected. A standby sends four requests a second to one node of the primary, whose other
	// nodes learn of them every two seconds.
	disconnectedAfter = 4 * time.Second
	// laggingAfter is the replication lag that is a problem.
	laggingAfter = 5 * time.Second
)

func replications(f *Facts) []api.Replication {
	rows := []api.Replication{}
	switch f.role() {
	case api.RoleStandby:
		rows = append(rows, f.Link.standbyState())
	case api.RolePrimary:
		for _, r := range f.Link.standbys() {
			rows = append(rows, f.Link.readerState(r))
		}
	}
	for i, r := range rows {
		rows[i].Site = f.siteOf(r.Name)
	}
	return rows
}

// siteOf returns the name of another cluster's site, or "". The other cluster may have told only
// some of the members.
func (f *Facts) siteOf(cluster string) string {
	name := f.Link.Sites[cluster]
	for _, m := range f.answering() {
		name = cmp.Or(name, m.Report.Sites[cluster])
	}
	return name
}

func splitBrain(f *Facts) []api.Problem {
	displaced := f.Link.Revived && f.Link.Contest != nil && f.Link.Contest.Blocks // otherSite has the remedy
	if f.Link.SplitBrain == "" || displaced {
		return nil
	}
	token := " and a token of its --link-fence-token-file"
	if f.Link.Paired {
		token = ""
	}
	p := api.Problem{
		ID: api.ProblemSplitBrain, Severity: api.Critical, What: "Split brain: two clusters may be serving clients",
		Why: sentence("The reason: " + f.Link.SplitBrain),
		Remedy: "Stop the former primary, or let the promoted cluster make it refuse clients: that needs the network" + token + ". " +
			"Then list its unreplicated messages: understudy standby lost-tail. " +
			"If the other site is permanently lost, run: understudy standby unpair --force",
	}
	switch {
	case f.Link.Rival && f.Link.Revived && f.Link.RejoinRefusal != nil:
		p.Remedy = "Keep clients away from the cluster that has returned, and keep its data. It cannot rejoin yet: " + f.Link.RejoinRefusal.Error()
	case f.Link.Rival && f.Link.Revived:
		p.Next = f.Link.rejoinCommand()
		p.Remedy = "Keep clients away from the cluster that has returned. " +
			"To make it a standby, which saves its own messages in files, run here: understudy standby rejoin"
	case f.Link.Rival && f.Link.Claimed:
		if !f.Link.Declared {
			p.Next = new(api.Command("standby", "invite"))
		}
		p.Remedy = "This cluster has claimed the active role. Stop the other site, and move its data aside, which may have messages of its own. " +
			"Then " + f.Link.newStandby()
	case f.Link.Rival:
		p.Remedy = "Keep clients away from one of the clusters. " +
			"To make this one a standby, which saves its own messages in files, run at the other site: understudy standby rejoin"
	}
	return []api.Problem{p}
}

const rejoinRemedy = "make this cluster a standby, at the other site: understudy standby rejoin"

// RevivalRemedy returns the remedy for a fenced cluster after the loss of its successor, whose id may
// be "".
func RevivalRemedy(successor string) string {
	return "If the other site is permanently lost, make this cluster serve again: " + promote.Forced(successor).String()
}

func fencedCluster(f *Facts) []api.Problem {
	if f.role() != api.RoleFenced {
		return nil
	}
	p := api.Problem{
		ID: api.ProblemFenced, Severity: api.Warning, What: "This former primary serves no clients",
		Why:    "Cluster " + f.Fence.By.Cluster + " was promoted in its place.",
		Remedy: "Send clients to the promoted cluster. After a failover, check for unreplicated messages with understudy standby lost-tail. Then " + rejoinRemedy,
	}
	switch n := f.Link.Unreplicated; {
	case f.Fence.By.Number == 0:
		p.Severity = api.Critical
		p.Why = "It stopped serving for a switchover, and the standby has not reported its promotion."
		p.Remedy = "On the standby, check understudy standby status. Complete the switchover there, or run on the standby: understudy standby cancel"
	case f.Link.Lossless:
		p.Why += " It has every message that was confirmed here."
		p.Remedy = "Send clients to the promoted cluster. This cluster is about to rejoin as its standby."
	case n > 0:
		p.ID = api.ProblemLostTail
		p.Severity = api.Critical
		p.What = "This former primary serves no clients and has unreplicated messages"
		p.Why += fmt.Sprintf(" It lacks at least %d %s published here.",
			n, plural(int(min(n, 2)), "message that was", "messages that were"))
		p.Remedy = "Save or replay them with understudy standby lost-tail. Then " + rejoinRemedy
	}
	p.Next = f.Link.ToServe
	p.Remedy = sentence(p.Remedy) + " " + RevivalRemedy(cmp.Or(f.Fence.By.Cluster, f.Link.Successor))
	return []api.Problem{p}
}

// Alert returns the problem to send to the other cluster of a pair, or nil.
func (v *Verdict) Alert() *wire.Alert {
	for _, p := range v.Problems {
		if kinds[p.ID].relayed && !(v.Role == api.RoleStandby && aboutConfirms(p.ID)) {
			return &wire.Alert{Node: v.Node, ID: p.ID, What: p.What, Remedy: p.Remedy}
		}
	}
	return nil
}

func aboutConfirms(id string) bool {
	return id == api.ProblemConfirmsBlocked || id == api.ProblemConfirmsDegraded
}

func aboutQuorum(id string) bool { return id == api.ProblemNoLeader || id == api.ProblemGroupQuorum }

// alert picks one of the problems that the other cluster's nodes have reported, or returns nil. It
// picks a lost quorum only if no node reports anything else, because a node that is cut off from
// its cluster reports that too.
func (l *Link) alert() *wire.Alert {
	if len(l.Alerts) == 0 {
		return nil
	}
	return &l.Alerts[max(0, slices.IndexFunc(l.Alerts, func(t wire.Alert) bool { return !aboutQuorum(t.ID) }))]
}

// otherHasNoQuorum reports whether the other cluster cannot commit, which explains any lag.
func (l *Link) otherHasNoQuorum() bool {
	t := l.alert()
	return t != nil && aboutQuorum(t.ID)
}

func relayedAlert(f *Facts) []api.Problem {
	t := f.Link.alert()
	if t == nil || f.role() == api.RoleFenced {
		return nil
	}
	p := api.Problem{ID: api.ProblemStandbyUnhealthy, Severity: api.Warning}
	other := api.RoleStandby
	if f.Standby {
		p.ID = api.ProblemPrimaryUnhealthy
		other = api.RolePrimary
		if aboutConfirms(t.ID) {
			p.ID = t.ID
		}
		if aboutQuorum(t.ID) || t.ID == api.ProblemConfirmsBlocked {
			p.Severity = api.Critical
		}
	}
	p.What = fmt.Sprintf("The %s reports: %s", other, t.What)
	p.Why = fmt.Sprintf("Its node %s has the problem %s. Run understudy problems there for details.", t.Node, t.ID)
	p.Remedy = fmt.Sprintf("On the %s: %s", other, t.Remedy)
	if t.ID == api.ProblemStandbySlow { // its own remedy leads back to this site
		p.Why = "Confirms have waited long for this site."
		p.Remedy = "If this site has no other problem, check its hosts' load, and the link for lost packets and bandwidth limits."
	}
	return []api.Problem{p}
}
