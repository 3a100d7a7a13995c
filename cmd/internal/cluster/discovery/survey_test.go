package discovery

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// surveyOf returns the plan of one of the nodes a, b, c..., and its survey. states has a letter for each
// node: * is this node, e is empty, m is a member, c is a candidate, - is silent, h is a silent member.
func surveyOf(states string, waited time.Duration) (*Plan, survey) {
	s := &Service{token: "self", clustered: map[string]bool{}}
	s.plan = Plan{Port: "1", Size: len(states)}
	v := survey{listed: true, waited: waited}
	for i, state := range states {
		host := string(rune('a' + i))
		c := contact{address: host + ":1"}
		switch state {
		case '*':
			s.plan.Name = "rabbit@" + host
			s.plan.Address = c.address
			continue
		case '-', 'h':
			c.err = errors.New("no reply")
			s.clustered[c.address] = state == 'h'
		default:
			c.answer = answer{Token: host, Address: c.address, Member: state == 'm', Candidate: state == 'c'}
		}
		s.plan.Nodes = append(s.plan.Nodes, "rabbit@"+host)
		s.record(&v, c)
	}
	return &s.plan, v
}

func TestAProvisionalFounderGrowsOnlyWithAllNodesOrLaterWithAMajority(t *testing.T) {
	for _, c := range []struct {
		states, joiner string
		waited         time.Duration
		grows          bool
	}{
		{"*ee", "b", 0, true},
		{"*e-", "b", unanimityWait - 1, false},
		{"*e-", "b", unanimityWait, true},
		{"*eh", "b", unanimityWait, false},
		{"*em", "b", unanimityWait, false},
		{"*e---", "b", time.Hour, false},
		{"*e--", "b", time.Hour, false},
		{"-*e", "c", time.Hour, false},
		{"e*e", "c", time.Hour, false},
		{"e*e", "a", 0, true},
	} {
		plan, v := surveyOf(c.states, c.waited)
		if err := v.mayGrow(plan, c.joiner+":1"); (err == nil) != c.grows {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestWithoutASizeANodeFoundsOnlyIfItIsListedAndAllOthersAreEmpty(t *testing.T) {
	for states, want := range map[string]bool{"*": true, "*ee": true, "e*e": false, "*e-": false, "*ec": false, "*em": false} {
		plan, v := surveyOf(states, settling)
		plan.Size = 0
		early := v
		early.waited--
		unlisted := v
		unlisted.listed = false
		if v.mayFound(plan) != want || early.mayFound(plan) || unlisted.mayFound(plan) {
			t.Errorf("%s: founds %v, early %v, unlisted %v", states, v.mayFound(plan), early.mayFound(plan), unlisted.mayFound(plan))
		}
	}
}

func TestAStandbyGetsTheIdsOfTheAlphabeticalOrder(t *testing.T) {
	plan, _ := surveyOf("e*e", 0)
	if members, id, ok := plan.Fixed(); fmt.Sprint(members) != "map[1:a:1 2:b:1 3:c:1]" || id != 2 || !ok {
		t.Errorf("got %v, node %d, %v", members, id, ok)
	}
	if name := plan.NameOf("d:1"); !strings.HasSuffix(name, "@d") {
		t.Errorf("a node that is not listed is named %q", name)
	}
}

func TestANodeWhoseSecretIsOptionalActsOnNoRequest(t *testing.T) {
	s, err := Open(Options{Exposed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	text := s.Answer(t.Context(), []byte(`{"address":"stranger:1","join":true,"missed":true}`))
	if !strings.Contains(string(text), "peer-secret-optional") || len(s.callers) > 0 {
		t.Errorf("the answer is %s, and the node remembers %v", text, s.callers)
	}
}

// learner is a node that has joined, and has not caught up with its cluster's only voter.
type learner struct{ Member }

func (learner) Membership() Membership { return Membership{Self: 2, Voters: 1} }
func (learner) Claim() Claim           { return Firm }

func TestALearnerTellsItsEmptiedFounderWhereToFindTheRemedy(t *testing.T) {
	s := &Service{member: learner{}, plan: Plan{Address: "b:1"}}
	response := s.Answer(t.Context(), []byte(`{"address":"a:1","join":true}`))
	if !strings.Contains(string(response), "If that node has lost its data") {
		t.Errorf("the response is %s", response)
	}
}

func TestAFailedLookupIsNoProofThatAPodIsAbsent(t *testing.T) {
	for _, notFound := range []bool{false, true} {
		s := &Service{plan: Plan{Name: "rabbit@a", Founder: "rabbit@a"}}
		v := survey{listed: true, waited: unanimityWait - 1}
		s.record(&v, contact{address: "b:1", possible: true, err: &net.DNSError{IsNotFound: notFound}})
		if v.mayFound(&s.plan) != notFound {
			t.Errorf("the name is known not to exist: %v; the node founds: %v", notFound, !notFound)
		}
	}
}
