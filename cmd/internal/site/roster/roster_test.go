package roster

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

func listOf(standbys ...Site) *List {
	l := new(List)
	l.Lead(Site{Cluster: "a", Name: "london"}, entry.Generation{}, nil)
	for _, s := range standbys {
		s.Source = "a"
		l.Enter(s)
		l.Appoint(Facts{})
	}
	return l
}

func clusters(l *List) (ids string) {
	for _, s := range l.Sites {
		ids += s.Cluster
	}
	return ids
}

func TestANewClusterReplacesOnlyThoseOfItsOwnSite(t *testing.T) {
	b := Site{Cluster: "b", Name: "slough", Links: []string{"b1"}, Formers: []string{"old"}, Paired: true}
	for _, c := range []struct {
		site Site
		want string
	}{
		{Site{}, "abcx"},
		{Site{Name: "slough"}, "abcx"}, // the successor may still run elsewhere
		{Site{Name: "dublin"}, "abx"},
		{Site{Name: "london"}, "abcx"},
		{Site{Links: []string{"b1"}}, "abcx"},
		{Site{Name: "slough", Links: []string{"b1"}}, "axc"},
		{Site{Paired: true, Links: []string{"b1"}}, "axc"},
		{Site{Links: []string{"c1"}}, "abx"},
		{Site{Name: "dublin", Links: []string{"b1"}, Paired: true}, "abx"},
		{Site{Name: "paris", Links: []string{"c1"}}, "abcx"},
		{Site{Formers: []string{"b"}}, "axc"},
		{Site{Formers: []string{"old"}}, "axc"},
		{Site{Paired: true}, "abcx"},
		{Site{Formers: []string{"b"}, ReadOnly: true}, "abcx"},
	} {
		c.site.Cluster = "x"
		if got := clusters(listOf(b, Site{Cluster: "c", Name: "dublin", Links: []string{"c1"}}, c.site)); got != c.want {
			t.Errorf("%+v: the sites are %s, want %s", c.site, got, c.want)
		}
	}
	twin := Site{Cluster: "x", Name: b.Name}
	if got := clusters(listOf(Site{Cluster: "c"}, b, twin, b, twin)); got != "acxb" {
		t.Errorf("with two running sites of one name, the sites are %s", got)
	}
}

func TestAReplacedStandbyAndItsReplacementAreNotBothPromoted(t *testing.T) {
	b := Site{Cluster: "b", Name: "slough", Links: []string{"b1"}, Paired: true}
	for _, x := range []Site{{Cluster: "x", Name: b.Name}, {Cluster: "x", Paired: true}, {Cluster: "x", Links: b.Links}} {
		l := listOf(b, x)
		if !listOf(b).MayPromote("b", "a") || l.MayPromote("x", "a") {
			t.Errorf("%+v: the list is %+v", x, l)
		}
		l.Remove("b")
		l.Appoint(Facts{})
		if l.Successor != "x" {
			t.Errorf("%+v: after the removal of b, the list is %+v", x, l)
		}
	}
}

func TestNoTwoCopiesOfAnyAgeAllowAPromotion(t *testing.T) {
	standbys := []string{"b", "c", "d"}
	promotable := map[string]bool{}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		history := []List{*listOf(Site{Cluster: "b"}, Site{Cluster: "c"}, Site{Cluster: "d"})}
		replayed := map[string]int{}
		var f Facts
		for range 60 {
			next, s := history[len(history)-1], standbys[random.IntN(len(standbys))]
			switch random.IntN(3) {
			case 0:
				f.Gates = []string{s}
			case 1:
				replayed[s] += random.IntN(len(history) - replayed[s])
			case 2: // an acknowledgement may be late
				next.Acknowledge(s, uint64(max(0, replayed[s]-random.IntN(3))))
			}
			next.Appoint(f)
			next.Revision++
			history = append(history, next)
			allowed := slices.DeleteFunc(slices.Clone(standbys), func(s string) bool { return !history[replayed[s]].MayPromote(s, "a") })
			if len(allowed) > 1 {
				t.Fatalf("seed %d: %v may be promoted", seed, allowed)
			}
			promotable[strings.Join(allowed, "")] = true
		}
	}
	if !promotable["c"] || !promotable["d"] {
		t.Errorf("the successors were only %v", promotable)
	}
}

func TestARestoredOrRevivedClusterHasNoStandbys(t *testing.T) {
	l := listOf(Site{Cluster: "b"})
	l.Deployment = "original"
	if restored := (stored{sites: l.encode(), deployment: "restored"}).list(); len(restored.Sites) > 0 {
		t.Errorf("after a restore: %+v", restored)
	}
	l.Lead(Site{Cluster: "a"}, entry.Generation{Number: 2, Cluster: "a"}, nil)
	if clusters(l) != "a" || l.Successor != "" || len(l.Promotions) > 0 {
		t.Errorf("after a revival: %+v", l)
	}
}

func TestNoGroupWaitsForOneStandbyWhileAnotherMayBePromoted(t *testing.T) {
	standbys := []string{"b", "c"}
	handedOver := false
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		l := listOf(Site{Cluster: "b", Name: "b"}, Site{Cluster: "c", Name: "c"})
		copies := map[string]List{"b": *l, "c": *l}
		f := Facts{Gates: make([]string, 2)}
		for range 100 {
			s, group := standbys[random.IntN(2)], random.IntN(2)
			switch step := random.IntN(10); {
			case step == 0:
				f.Names = []string{s}[:random.IntN(2)]
			case step == 1:
				f.Connected = []string{s}
			case step == 2:
				f.Gates[group] = ""
			case step < 6:
				copies[s] = *l
				l.Acknowledge(s, l.Revision)
			case l.MayAwait(s, f.Names):
				f.Gates[group] = s
			}
			l.Appoint(f)
			l.Revision++
			for i, s := range standbys {
				if known := copies[s]; known.MayPromote(s, "a") && slices.Contains(f.Gates, standbys[1-i]) {
					t.Fatalf("seed %d: %s may be promoted, and the groups wait for %q", seed, s, f.Gates)
				}
			}
			handedOver = handedOver || (l.Successor == "c" && l.Synchronous == "c")
		}
	}
	if !handedOver {
		t.Error("the second standby never became the synchronous successor")
	}
}

func TestTheListRemembersARejoinAfterThatSiteIsRemoved(t *testing.T) {
	var l List
	l.Lead(Site{Cluster: "b"}, entry.Generation{Number: 1, Cluster: "b"}, &Promotion{Former: "a"})
	l.Enter(Site{Cluster: "reader", Source: "b", Formers: []string{"a"}, ReadOnly: true})
	if l.Promotions[0].Rejoined {
		t.Error("a site that may only read has vouched for the former primary")
	}
	l.Enter(Site{Cluster: "a2", Source: "b", Formers: []string{"a"}})
	l.Remove("a2")
	if p, _ := l.Promotion("a", entry.Generation{}); !p.Rejoined {
		t.Errorf("the promotion is %+v", p)
	}
}

func TestAGroupWithoutAGateNeitherNamesNorReleasesTheRequiredStandby(t *testing.T) {
	const groups = 2
	for _, c := range []struct {
		was, gates      string
		guarded, blocks bool
		want            string
	}{
		{"", "b b", false, true, "b"},
		{"c", "b b", false, true, "b"},
		{"", "b", false, true, ""},
		{"b", "b", false, true, "b"},
		{"b", "", false, true, "b"},
		{"b", "c", false, true, ""},
		{"b", "b c", false, true, ""},
		{"gone", "", false, true, ""},
		{"", "gone gone", false, true, ""},
		{"b", "b b", true, true, ""},
		{"b", "b b", false, false, ""},
	} {
		l := listOf(Site{Cluster: "b"}, Site{Cluster: "c"})
		l.Required = c.was
		if got := l.required(Facts{Gates: strings.Fields(c.gates), Guarded: c.guarded}, groups, c.blocks); got != c.want {
			t.Errorf("%+v: the required standby is %q", c, got)
		}
	}
}
