package startup

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/understudy-mq/understudy/internal/platform"
)

// An empty directory does not prove a first start, because the node may have lost its volume. facts.objections has all the
// rules by which such a node is kept from beginning a cluster, for every route.

// rule is a set of those rules. Of several that are broken, the first decides the node's next step.
//
// Each comment gives the failure without that rule, at a site of A, B and C. TestEachRuleIsNeeded finds such a failure for
// every rule.
type rule uint

const (
	// B has the setting join, and cluster does not list it. It founds a cluster beside that of A.
	onlyFirstMembers rule = 1 << iota
	// A has seen its cluster exist without it, and starts again while that is down. It founds another.
	neverAfterSeeingOne
	// The setting link-seed names A. B founds an empty primary while A downloads its snapshot.
	onlyTheSeedNode
	// A was removed, and gets a new volume. No member calls it, and it founds a cluster without asking at the URLs of join.
	joinURLsAreAsked
	// The same, but A founds a cluster although a node at those URLs has answered with one.
	listedClusterCounts
	// All volumes of a pair's site are emptied. It founds a primary without asking the site that link-source names.
	otherSiteIsAsked
	// A, B and C have RabbitMQ's configuration. Each founds a cluster without looking for the others.
	discoveryAgrees
	// A has founded the cluster alone, B and C have joined, and A gets a new volume. It founds another while they call it.
	callersAreAwaited
	// A has the setting sites, and founds a cluster although a node of its own site or of another has data.
	sitesAgree
	// A's standby runs, and A gets a new volume. It begins another standby, although its invitation is used up.
	invitationIsAccepted
	// The primary accepts the invitation from A and from B. Each begins a standby from a snapshot of its own.
	onlyTheLowestInvited
	// A starts from a copy of its volume with an unfinished snapshot, and begins a second history under its cluster's id.
	seedAwaitsCallers
	// An offline rejoin has emptied A. With its old settings, it founds a primary beside the promoted site.
	notAfterARejoin
	// A has lost its data, but still has the keys of its pair. It founds a primary beside the other site.
	notWithAPairsKeys
	// All volumes of a pair's site are emptied. It founds a primary although the other site has answered that it has data.
	otherSitesDataCounts

	rulesEnd
)

// objections returns the rules that forbid the node to begin the cluster that p describes, or 0.
func (f *facts) objections(p *Plan) rule {
	s, d, a := &f.s, &f.d, &f.a
	primary := p.State == Found
	// Discovery and invitations have their own ways to find the members, and several first members ask each other.
	unaided := (len(p.Members) == 1 || p.State == Seed) && p.Discovery == nil && !s.Invited
	knowsOtherSite := s.Primary.Addresses != nil && !s.Sites
	return onlyFirstMembers.brokenIf(s.Join != nil && s.Members[s.Node] == "") |
		neverAfterSeeingOne.brokenIf(d.MustJoin && p.Watch != nil) |
		onlyTheSeedNode.brokenIf(p.State != Seed && s.SeedNode != 0) |
		joinURLsAreAsked.brokenIf(p.Watch != nil && !f.asked(AskJoinURLs)) |
		listedClusterCounts.brokenIf(a.Listed.Cluster != "" || a.Exists) |
		otherSiteIsAsked.brokenIf(primary && knowsOtherSite && !f.asked(AskOtherSite)) |
		discoveryAgrees.brokenIf(p.Discovery != nil && !f.asked(AskDiscovery)) |
		callersAreAwaited.brokenIf(unaided && a.Verdict != SiteExists && (p.mayBeCalled() || d.Departed) && !f.asked(AskCallers)) |
		sitesAgree.brokenIf(s.Sites && a.Verdict != AllEmpty && a.Verdict != OtherSiteServes) |
		invitationIsAccepted.brokenIf(s.Invited && a.Invited.Cluster == "") |
		onlyTheLowestInvited.brokenIf(s.Invited && !p.isLowest()) |
		seedAwaitsCallers.brokenIf(d.Seed != "" && p.MayHaveGrown && !f.asked(AskSeedCallers)) |
		notAfterARejoin.brokenIf(primary && d.AwaitsSnapshot) |
		notWithAPairsKeys.brokenIf(primary && d.Paired && !d.Departed) |
		otherSitesDataCounts.brokenIf(primary && a.Holder != "")
}

// questions has the question that satisfies each rule which only demands an answer.
var questions = map[rule]Question{
	joinURLsAreAsked:  AskJoinURLs,
	otherSiteIsAsked:  AskOtherSite,
	discoveryAgrees:   AskDiscovery,
	callersAreAwaited: AskCallers,
	seedAwaitsCallers: AskSeedCallers,
}

// instead returns the next step of a node that a rule keeps from beginning a cluster.
func (f *facts) instead(p Plan, broken rule) Plan {
	switch broken {
	case onlyFirstMembers, neverAfterSeeingOne:
		return f.askAdmission(p)
	case onlyTheSeedNode:
		if f.s.Join != nil {
			return f.askAdmission(p)
		}
		return f.awaitCall(p, fmt.Errorf("link-seed names node %d, which begins this standby: set join to its admin URL", f.s.SeedNode))
	case listedClusterCounts:
		return f.returnToListed(p)
	case sitesAgree:
		if f.a.Verdict == SiteExists {
			return f.askAdmission(p)
		}
		return p.ask(AskSites)
	case invitationIsAccepted, onlyTheLowestInvited:
		return f.redeem(p)
	case notAfterARejoin:
		return p.end(Refuse, errors.New("a rejoin has moved this node's data aside, so it would serve as an empty primary. "+
			"Start it as a standby, with --link-seed. To undo the rejoin, replace the data directory by the one that ends in .former-TIME"))
	case notWithAPairsKeys:
		return f.awaitCall(p, errors.New("the data directory has the keys of a pair of sites but no data, so this node would serve as an "+
			"empty primary. Put its data back, or start the other nodes of its cluster. To begin a new cluster, empty the directory"))
	case otherSitesDataCounts:
		return f.awaitCall(p, fmt.Errorf("the other site has data, at %s, so this site would serve as an empty primary. Start the nodes "+
			"that have this site's data. If none has, promote the other site and set link-seed here, or remove link-source to begin anew",
			f.a.Holder))
	}
	return p.ask(questions[broken])
}

func (f *facts) askAdmission(p Plan) Plan { return f.joining(p).ask(AskAdmission) }

// returnToListed returns the step of a first member whose cluster exists already.
func (f *facts) returnToListed(p Plan) Plan {
	isMember := slices.Contains(f.a.Listed.Members, p.Node)
	switch {
	case !isMember, len(p.Members) == 1: // an only member would elect itself
	case f.s.Invited && !p.isLowest(): // the first node has added it, and the primary has yet to get its key
		return f.redeem(p)
	case p.State != Seed:
		p.State = Refill
		return p
	}
	return f.askAdmission(p)
}

// redeem returns the step of an invited node that does not begin its standby. An invitation works only once, and only at a
// primary, so a member with a new volume returns through the calls of its own cluster instead.
func (f *facts) redeem(p Plan) Plan {
	switch a := &f.a; {
	case !f.asked(AskInviter):
		return p.ask(AskInviter)
	case a.Invited.Cluster != "": // the first node adds it
		place := a.Invited
		place.ID = p.Node
		p.Unattended = true
		return p.joined(place, p.Address())
	case (len(p.Members) > 1 || p.mayBeCalled()) && !f.asked(AskCallers):
		return p.ask(AskCallers)
	case a.Refused:
		return p.end(Refuse, a.Obstacle)
	}
	return p.end(Wait, f.a.Obstacle)
}

// awaitCall leaves the node only the way into a cluster that calls it.
func (f *facts) awaitCall(p Plan, reason error) Plan {
	switch {
	case p.Discovery != nil: // that has found no cluster, and cannot be asked again
		return p.end(Refuse, reason)
	case f.asked(AskCallers):
		return p.end(Wait, reason)
	}
	p.Reason = reason
	return p.ask(AskCallers)
}

// mayBeCalled reports whether other nodes may have joined at this node's address. A node on loopback, as with the default
// settings, expects no others and starts without a wait.
func (p *Plan) mayBeCalled() bool {
	host := hostOf(p.Address())
	return p.Watch != nil || (host != "" && !platform.IsLoopback(host) && !net.ParseIP(host).IsUnspecified())
}

func (p *Plan) isLowest() bool { return p.Node == slices.Min(slices.Collect(maps.Keys(p.Members))) }

func (r rule) brokenIf(broken bool) rule {
	if broken {
		return r
	}
	return 0
}

// first returns the first rule of a set.
func (r rule) first() rule { return r & -r }
