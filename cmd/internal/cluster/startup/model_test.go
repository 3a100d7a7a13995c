package startup

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/discovery"
)

// The model starts each of a site's three nodes with every route, every directory and every state of the world, and answers
// its questions as that world would. Its verdict depends on the world and on the final plan, never on the rules.

var (
	firstOnly = map[uint64]string{1: "n1:1"}
	allThree  = map[uint64]string{1: "n1:1", 2: "n2:1", 3: "n3:1"}
	joinURLs  = []string{"http://site"}
	otherSite = []string{"other:1"}
)

// formations are the ways in which the settings name a site's nodes. Each reports whether it has a node with that id.
var formations = map[string]func(s *Settings) bool{
	"alone":          func(s *Settings) bool { return s.Node == 1 },
	"cluster":        func(s *Settings) bool { s.Members = allThree; return true },
	"cluster of one": func(s *Settings) bool { s.Members = firstOnly; return s.Node == 1 },
	"both":           func(s *Settings) bool { s.Members, s.Join = allThree, joinURLs; return true },
	"both, with one": func(s *Settings) bool { s.Members, s.Join = firstOnly, joinURLs; return true },
	"sites":          func(s *Settings) bool { s.Members, s.Sites = allThree, true; return true },
	"join": func(s *Settings) bool {
		if s.Node > 1 {
			s.Join = joinURLs
		}
		return true
	},
	"discovery": func(s *Settings) bool {
		names := []string{"r@n1", "r@n2", "r@n3"}
		name := names[s.Node-1]
		s.Discovery = &discovery.Plan{Name: name, Address: s.Peer, Port: "1", Size: 3}
		s.Discovery.Nodes = slices.DeleteFunc(names, func(other string) bool { return other == name })
		s.Node = 1
		return true
	},
}

// roles are the ways in which the settings name the other site.
var roles = map[string]func(s *Settings){
	"primary":     func(*Settings) {},
	"link-source": func(s *Settings) { s.Primary.Addresses = otherSite },
	"standby":     func(s *Settings) { s.Primary.Addresses, s.Standby = otherSite, true },
	"link-seed":   func(s *Settings) { s.Primary.Addresses, s.SeedNode = otherSite, 1 },
	"both flags":  func(s *Settings) { s.Primary.Addresses, s.SeedNode, s.Standby = otherSite, 1, true },
	"invitation":  func(s *Settings) { s.Invited = true },
}

// world is the truth about a starting node, as a set of the following facts.
type world uint

const (
	exists       world = 1 << iota // the site's cluster has formed
	removed                        // it has removed this node
	answersAtURL                   // it describes itself at the URLs of join
	refusesLogin                   // those nodes refuse the login instead
	calls                          // its members dial this node
	otherHasData                   // the other site has the deployment's data
	otherAnswers
	sitesSilent // a node of the setting sites does not answer

	sawCluster // the rest is in the directory
	rejoined
	hasKeys
	halfSeeded
	hasIdentity
	joinedOnce

	worldsEnd
)

func (w world) has(facts world) bool { return w&facts == facts }

// implications say what else is true whenever a fact is.
var implications = map[world]world{
	removed: exists, answersAtURL: exists, refusesLogin: exists, calls: exists, sawCluster: exists, joinedOnce: exists | hasIdentity,
	rejoined: otherHasData, hasKeys: otherHasData, halfSeeded: otherHasData,
}

func (w world) isPossible() bool {
	for fact, implied := range implications {
		if w.has(fact) && !w.has(implied) {
			return false
		}
	}
	return !w.has(removed|calls) && !w.has(answersAtURL|refusesLogin)
}

// start is one node's start in one world.
type start struct {
	world
	route string
	host  uint64 // the node's ordinal
	s     Settings
}

func (x *start) String() string {
	return fmt.Sprintf("%s, node %d, world %b", x.route, x.host, x.world)
}

// sites yields the starts of the nodes of one site, for every route and world.
func sites() iter.Seq[[]start] {
	return func(yield func([]start) bool) {
		for _, formation := range slices.Sorted(maps.Keys(formations)) {
			for _, role := range slices.Sorted(maps.Keys(roles)) {
				for w := range worldsEnd {
					if site := siteOf(formation, role, w); site != nil && !yield(site) {
						return
					}
				}
			}
		}
	}
}

// siteOf returns nil for a world that cannot be, and for settings that are invalid.
func siteOf(formation, role string, w world) (site []start) {
	if !w.isPossible() {
		return nil
	}
	for id := uint64(1); id <= 3; id++ {
		s := Settings{Node: id, Peer: allThree[id], Groups: 4}
		listed := formations[formation](&s)
		roles[role](&s)
		standby := s.Standby || s.SeedNode != 0 || s.Invited
		if listed && !(s.Sites && standby) {
			site = append(site, start{w, formation + " with " + role, id, s})
		}
	}
	return site
}

func (x *start) directory() Directory {
	d := Directory{MustJoin: x.has(sawCluster), AwaitsSnapshot: x.has(rejoined), Paired: x.has(hasKeys), Joined: x.has(joinedOnce)}
	if x.has(halfSeeded) {
		d.Seed = "ours"
	}
	if x.has(hasIdentity) {
		d.Node, d.Groups, d.Cluster = x.host, 4, "ours"
	}
	return d
}

// verdict stands for package declared, which has tests of its own.
func (x *start) verdict() Verdict {
	switch {
	case !x.s.Sites, x.has(hasIdentity), x.has(sitesSilent):
		return NoVerdict
	case x.has(exists):
		return SiteExists
	case x.host != 1:
		return NoVerdict
	case x.has(otherHasData):
		return OtherSiteServes
	}
	return AllEmpty
}

// answer asks the question of a plan. It reports false if that would not end in this world.
func (x *start) answer(p Plan, a *Answers) bool {
	place := discovery.Place{Cluster: "ours", ID: p.Node, Groups: 4}
	switch p.Question {
	case AskJoinURLs:
		if x.has(answersAtURL | removed) {
			a.Listed = Listing{Cluster: "ours", Removed: []uint64{p.Node}}
		} else if x.has(answersAtURL) {
			a.Listed = Listing{Cluster: "ours", Members: []uint64{1, 2, 3}}
		}
	case AskCallers:
		if x.has(calls) {
			a.Called = place
		}
		a.Exists = p.Watch != nil && (x.has(answersAtURL) || x.has(refusesLogin))
	case AskSeedCallers:
		if x.has(calls) {
			a.SeedCalled = place
		}
	case AskOtherSite:
		if x.has(otherHasData | otherAnswers) {
			a.Holder = otherSite[0]
		}
	case AskDiscovery: // package discovery has tests of its own
		if x.has(exists) {
			a.Discovered = place
		}
		return x.has(exists) || x.host == 1
	case AskInviter:
		a.Refused = x.has(exists) // the primary accepts an invitation for one cluster
		if a.Obstacle = errors.New("not accepted"); !a.Refused && x.has(otherAnswers) {
			a.Invited = discovery.Place{Cluster: "ours", Groups: 4}
		}
	case AskAdmission:
		a.Admitted = place
		return x.has(answersAtURL)
	case AskSites:
		return false
	}
	return true
}

// run returns the node's last plan.
func (x *start) run(waived rule) (Plan, error) {
	f := facts{s: x.s, d: x.directory(), a: Answers{Verdict: x.verdict(), Site: joinURLs}, waived: waived}
	for {
		p := f.decide()
		if p.State != Ask {
			return p, nil
		}
		if f.asked(p.Question) || p.Question == 0 {
			return p, errors.New("the questions do not end")
		}
		f.a.Asked |= p.Question
		if !x.answer(p, &f.a) {
			return p, nil
		}
	}
}

func begins(p Plan) bool { return p.State == Found || p.State == Standby || p.State == Seed }

// canKnowOfCluster reports whether anything tells the node that its site has a cluster. Several first members ask each other
// after the plan, so a call is their concern, and they need a login to learn more.
func (x *start) canKnowOfCluster(p Plan) bool {
	s, alone := &x.s, len(p.Members) == 1
	atURL := s.Join != nil && (x.has(answersAtURL) || x.has(sawCluster) || (x.has(refusesLogin) && len(s.Members) == 1))
	asksAll := s.Sites || s.Invited || p.Discovery != nil
	return atURL || (x.has(calls) && alone) || (x.has(exists) && asksAll)
}

// canKnowOfOtherSite reports whether anything tells the node that its site is not the deployment's beginning.
func (x *start) canKnowOfOtherSite() bool {
	s := &x.s
	bySettings := s.Standby || s.SeedNode != 0 || s.Invited
	byDirectory := x.has(rejoined) || x.has(hasKeys) || x.has(halfSeeded)
	byAnswer := x.has(otherHasData) && (s.Sites || (s.Primary.Addresses != nil && x.has(otherAnswers)))
	return bySettings || byDirectory || byAnswer
}

// check returns the fault of one node's plan.
func (x *start) check(p Plan) error {
	switch {
	case begins(p) && x.has(hasIdentity):
		return errors.New("a node with data begins a cluster")
	case begins(p) && x.canKnowOfCluster(p):
		return errors.New("a second cluster")
	case p.State == Found && x.canKnowOfOtherSite():
		return errors.New("an empty primary")
	case p.State == Refill && len(p.Members) == 1:
		return errors.New("an only member elects itself")
	case p.State == Resume && x.has(halfSeeded|calls) && !p.DiscardSeed, p.State == Join && x.has(halfSeeded) && !p.DiscardSeed:
		return errors.New("a second history of the standby")
	case p.State > Refuse && p.Address() == "" && !x.has(hasIdentity):
		return errors.New("the node is not one of its members")
	}
	return nil
}

// search returns the first fault that it finds without some rules, and the number of starts that it has tried.
func search(waived rule) (starts int, fault error) {
	for site := range sites() {
		var begun map[uint64]string
		for _, x := range site {
			starts++
			p, err := x.run(waived)
			if err == nil {
				err = x.check(p)
			}
			// Only one node of a site can have an unfinished snapshot.
			if err == nil && begins(p) && !x.has(halfSeeded) {
				if begun != nil && !maps.Equal(begun, p.Members) {
					err = errors.New("two nodes begin different clusters")
				}
				begun = p.Members
			}
			if err != nil {
				return starts, fmt.Errorf("%v: %w: %+v", &x, err, p)
			}
		}
	}
	return starts, nil
}

func TestNoStartMakesASecondClusterOrAnEmptyPrimary(t *testing.T) {
	starts, fault := search(0)
	if fault != nil {
		t.Fatal(fault)
	}
	t.Logf("%d starts", starts)
}

func TestEachRuleIsNeeded(t *testing.T) {
	if _, fault := search(0); fault != nil {
		t.Fatal("the model has a fault even with all rules")
	}
	for r := rule(1); r < rulesEnd; r <<= 1 {
		if _, fault := search(r); fault == nil {
			t.Errorf("the model finds no fault without rule %b", r)
		} else {
			t.Logf("without rule %b: %.100v", r, fault)
		}
	}
}

// A decision that always waits would pass the other tests.
func TestEveryRouteBeginsItsFirstClusterAndReturnsToIt(t *testing.T) {
	for site := range sites() {
		for _, x := range site {
			p, _ := x.run(0)
			switch first := x.host == 1; x.world {
			case otherAnswers:
				if first && !begins(p) {
					t.Errorf("%v begins nothing: %+v", &x, p)
				}
			case exists | answersAtURL | calls | otherHasData | otherAnswers:
				if p.State != Join && p.State != Refill && len(p.Members) == 1 {
					t.Errorf("%v does not return with a new volume: %+v", &x, p)
				}
			case exists | hasIdentity | hasKeys | otherHasData:
				if p.State != Resume {
					t.Errorf("%v does not resume: %+v", &x, p)
				}
			}
		}
	}
}
