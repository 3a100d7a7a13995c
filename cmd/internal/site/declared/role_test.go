package declared

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// situations are the states of a listed node, each as its difference from an empty one.
var situations = map[string]func(*Answer){
	"empty":      func(*Answer) {},
	"silent":     func(a *Answer) { a.State, a.Err = State{}, errors.New("no answer") },
	"leaderless": holding(State{Voters: 3}),
	"one-of-two": holding(State{Voters: 2}),
	"standby":    holding(State{Voters: 3, Leader: true}),
	"fenced":     holding(State{Voters: 3, Leader: true, Fenced: true}),
	"primary":    holding(State{Voters: 3, Leader: true, Serves: true}),
	"other-site": func(a *Answer) { a.Site = "north" },
	"reordered":  func(a *Answer) { a.Founder = "west" },
	"node-2":     func(a *Answer) { a.Node = 2 },
	"node-1":     func(a *Answer) { a.Node = 1 },
}

func holding(s State) func(*Answer) {
	return func(a *Answer) {
		a.HasData, a.Cluster = true, "c"
		a.Voters, a.Leader, a.Fenced, a.Serves = s.Voters, s.Leader, s.Fenced, s.Serves
	}
}

// surveyBy returns the survey of a node such as "east1". The other arguments have the situations of each site's nodes.
func surveyBy(self string, sites ...string) *Survey {
	s := &Survey{First: strings.HasSuffix(self, "1")}
	for at, nodes := range sites {
		site := [2]string{[]string{"east", "west", "south"}[at], nodes}
		for i, situation := range strings.Fields(site[1]) {
			name := fmt.Sprint(site[0], i+1)
			a := Answer{State: State{Site: site[0], Founder: "east", Node: uint64(i + 1), Client: name}, Address: name, Listed: site[0]}
			if name == self {
				s.Self = a.State
			}
			situations[situation](&a)
			s.Answers = append(s.Answers, a)
		}
	}
	return s
}

func TestTheRoleOfAnEmptyNode(t *testing.T) {
	const empty, silent, primary = "empty empty empty", "silent silent silent", "primary primary primary"
	for _, c := range []struct {
		name, self, east, west string
		action                 Action
		detail                 string // the addresses, or a part of the reason to wait
	}{
		{"all are empty", "east1", empty, empty, Found, ""},
		{"it is the only site", "east1", empty, "", Found, ""},
		{"it cannot call itself", "east1", "silent empty empty", empty, Found, ""},
		{"it is not the first node", "east2", empty, empty, Wait, "the first node of this site has yet"},
		{"it is not of the first site", "west1", empty, empty, Wait, "site east has yet"},

		{"its site serves", "east1", "empty primary primary", silent, Join, "east2 east3"},
		{"its site is the standby", "west3", primary, "standby silent empty", Join, "west1"},
		{"its site is fenced", "east1", "empty fenced fenced", primary, Join, "east2 east3"},
		{"its site has a fenced and a new cluster", "east1", "empty fenced standby", primary, Join, "east3"},
		{"its cluster needs it for a leader", "east2", "one-of-two empty empty", empty, Join, "east1"},
		{"its site has lost its quorum", "east1", "empty empty leaderless", primary, Wait, "recover-from to 3@c"},

		{"the first site was emptied", "east1", empty, "silent primary primary", Follow, "west2 west3"},
		{"the second site is new", "west1", primary, empty, Follow, "east1 east2 east3"},
		{"another node starts the standby", "west2", primary, empty, Wait, "the first node of this site has yet"},
		{"the other site is a standby", "east1", empty, "standby standby standby", Wait, "site west has data"},
		{"the other site is fenced", "east1", empty, "fenced fenced fenced", Wait, "site west has data"},
		{"one node of the other site has data", "east1", empty, "empty empty leaderless", Wait, "site west has data"},

		{"a node of its site is silent", "east1", "empty empty silent", empty, Wait, "whether they have data: east3"},
		{"that also stops a new standby", "east1", "empty empty silent", primary, Wait, "whether they have data: east3"},
		{"only its own silence is excused", "east1", "silent empty silent", empty, Wait, "east3 (no answer)"},
		{"the other site is silent", "east1", empty, silent, Wait, "nodes of site west have not answered"},
		{"a node of the other site is silent", "east1", empty, "empty silent empty", Wait, "whether they have data: west2"},

		{"a node is of another site", "east1", empty, "other-site empty empty", Wait, `belongs to site "north"`},
		{"the sites are in another order", "east1", empty, "reordered empty empty", Wait, `has "west" as the first`},
		{"two nodes have one id", "east1", "empty empty node-2", empty, Wait, "both at east2 and at east3"},
		{"a node has its id", "east1", "silent node-1 empty", empty, Wait, "east2 has this node's id"},
	} {
		role := surveyBy(c.self, c.east, c.west).RoleOfEmpty()
		right := strings.Join(role.Addresses, " ") == c.detail
		if c.action == Wait {
			right = strings.Contains(role.Reason, c.detail)
		}
		if role.Action != c.action || !right {
			t.Errorf("%s: got %+v, want action %d with %q", c.name, role, c.action, c.detail)
		}
	}
}

func TestASiteIsRecoveredOnlyIfTheOtherIsKnownToBeEmpty(t *testing.T) {
	for west, want := range map[string]string{
		"empty empty empty":       "",
		"":                        "",
		"primary primary primary": "serves clients",
		"standby standby standby": "has data",
		"leaderless silent empty": "has data",
		"silent silent silent":    "have not answered",
		"empty empty silent":      "have not answered",
	} {
		role := surveyBy("east1", "leaderless empty empty", west).RoleInRecovery(1)
		if (role.Action == Recover) != (want == "") || !strings.Contains(role.Reason, want) {
			t.Errorf("beside '%s', the role is %+v", west, role)
		}
	}
}

func TestASiteIsRecoveredOnlyIfItIsKnownToHaveNoQuorum(t *testing.T) {
	for east, want := range map[string]Action{
		"leaderless":             Recover,
		"leaderless empty empty": Recover,
		"leaderless leaderless empty empty empty": Recover,
		"leaderless silent silent":                Wait,
		"leaderless empty silent":                 Wait,
		"leaderless leaderless silent":            Start,
		"leaderless leaderless leaderless":        Start,
	} {
		s := surveyBy("east1", east, "empty")
		s.Self.Cluster = "c"
		if role := s.RoleInRecovery(1); role.Action != want {
			t.Errorf("with '%s', the role is %+v", east, role)
		}
	}
}

func TestOldVolumesDoNotDisplaceARecoveredCluster(t *testing.T) {
	s := surveyBy("east2", "leaderless leaderless leaderless", "")
	s.Self.Cluster = "c"
	s.Answers[0].Cluster = "recovered"
	if role := s.RoleInRecovery(1); role.Action != Wait || !strings.Contains(role.Reason, "1@recovered") {
		t.Errorf("the role is %+v", role)
	}
}

func TestNoAdviceEmptiesTheOnlyCopy(t *testing.T) {
	for west, advises := range map[string]bool{"": false, "empty": false, "silent": false, "standby": true} {
		if role := surveyBy("east1", "empty empty leaderless", west).RoleOfEmpty(); strings.Contains(role.Reason, "empty that") != advises {
			t.Errorf("beside '%s', the role is %+v", west, role)
		}
	}
}

func TestNoNewPrimaryIsMadeUnlessEverySiteIsEmpty(t *testing.T) {
	for south := range situations {
		founding := surveyBy("east1", "empty", "empty", south).RoleOfEmpty()
		recovery := surveyBy("east1", "leaderless empty empty", "empty", south).RoleInRecovery(1)
		isEmpty := south == "empty" || strings.HasPrefix(south, "node-")
		hasNoData := isEmpty || south == "other-site" || south == "reordered"
		if (founding.Action == Found) != isEmpty || (recovery.Action == Recover) != hasNoData {
			t.Errorf("beside a third site that is %s, the roles are %+v and %+v", south, founding, recovery)
		}
	}
}

func TestAFormerHostPreventsANewPrimaryAndNothingElse(t *testing.T) {
	for east := range situations {
		for west := range situations {
			s := surveyBy("east1", "empty "+east+" empty", west)
			roles := func() []Role { return []Role{s.RoleOfEmpty(), s.RoleInRecovery(1)} }
			before := roles()
			s.FormerHosts = "old"
			for i, role := range roles() {
				want := before[i].Action
				if want == Found || want == Recover {
					want = Wait
				}
				if role.Action != want {
					t.Errorf("beside %s and %s, the role is %+v", east, west, role)
				}
			}
		}
	}
}

func TestAnEmptySiteFollowsOnlyASinglePrimary(t *testing.T) {
	if role := surveyBy("south1", "silent", "primary", "empty").RoleOfEmpty(); role.Action != Follow || role.Addresses[0] != "west1" {
		t.Errorf("beside one primary, the role is %+v", role)
	}
	s := surveyBy("south1", "primary", "primary", "empty")
	s.Answers[0].Cluster = "another"
	if role := s.RoleOfEmpty(); role.Action != Wait {
		t.Errorf("beside two primaries, the role is %+v", role)
	}
	s = surveyBy("south1", "primary", "standby", "empty")
	s.Answers[1].Generation.Number = 1
	if role := s.RoleOfEmpty(); role.Action != Wait {
		t.Errorf("beside a primary that has missed a promotion, the role is %+v", role)
	}
}

func TestNoNodeRecoversBesideAWorkingClusterOrInTheSurvivorsPlace(t *testing.T) {
	for _, c := range []struct {
		east, cluster string // of this node
		survivor      uint64
		want          Action
	}{
		{"leaderless standby empty empty empty", "c", 1, Start},
		{"leaderless standby empty empty empty", "former", 1, Leave},
		{"leaderless empty empty", "c", 2, Wait},
		{"leaderless leaderless empty empty", "c", 1, Recover}, // half is no majority
		{"leaderless leaderless empty", "former", 1, Recover},  // nor do the members of another cluster count
	} {
		s := surveyBy("east1", c.east, "empty")
		s.Self.Cluster = c.cluster
		if role := s.RoleInRecovery(c.survivor); role.Action != c.want {
			t.Errorf("%+v: the role is %+v", c, role)
		}
	}
}
