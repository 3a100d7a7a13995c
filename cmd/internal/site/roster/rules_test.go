package roster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

// play makes one change of the list for each word, as a Store does. The primary is a, and its standbys are b and c, named B and C.
func play(situation string) *List {
	l := listOf(Site{Cluster: "b", Name: "B", Links: []string{"b1"}}, Site{Cluster: "c", Name: "C", Links: []string{"c1"}})
	var f Facts
	for word, value := range facts.Words(situation) {
		before, list, cluster := *l, strings.Split(string(value), ","), string(value)
		before.Sites = slices.Clone(l.Sites)
		next := entry.Generation{Number: l.Generation.Number + 1, Cluster: cluster}
		switch word {
		case "gates":
			f.Gates = list
		case "chosen":
			f.Names = list
		case "connected":
			f.Connected = list
		case "guarded":
			f.Guarded = true
		case "replays": // the newest revision
			l.Acknowledge(cluster, l.Revision)
		case "lags": // one revision behind
			l.Acknowledge(cluster, l.Revision-1)
		case "removed":
			l.Remove(cluster)
		case "reads":
			l.Enter(Site{Cluster: cluster, Source: l.Primary, ReadOnly: true})
		case "joins":
			l.Enter(Site{Cluster: list[0], Source: l.Primary, Formers: list[1:], Links: []string{list[0] + "1"}})
		case "promoted":
			f, l.Required = Facts{}, cluster
			l.Lead(Site{Cluster: cluster}, next, &Promotion{Former: l.Primary, Generation: l.Generation})
		case "restarts":
			l.Lead(l.Site(l.Primary), l.Generation, nil)
		}
		l.Appoint(f)
		l.checkChange(&before)
		l.Revision++
	}
	return l
}

func TestTheSuccessorChangesOnlyAfterItHasGivenUpItsPermission(t *testing.T) {
	facts.Table{
		"":                                       "promote=b await=b",
		"restarts":                               "promote=b await=b",
		"chosen=C":                               "",
		"chosen=C lags=b":                        "", // its copy still names it
		"chosen=C replays=c":                     "",
		"chosen=C replays=b":                     "promote=c await=c",
		"chosen=C restarts lags=b":               "promote=c await=c",
		"chosen=C chosen=B":                      "promote=b await=b",
		"gates=c":                                "sync=c",
		"gates=gone":                             "promote=b await=b",
		"gates=c,b":                              "promote=b await=b sync=b",
		"gates=c replays=b":                      "promote=c await=c sync=c",
		"gates=b chosen=C":                       "promote=b sync=b", // the chosen site is absent
		"gates=b chosen=C connected=b":           "promote=b sync=b",
		"gates=b chosen=C connected=c":           "sync=b",
		"gates=b chosen=C connected=c replays=b": "await=c sync=b",
		"gates=b chosen=C connected=c replays=b gates=c":     "promote=c await=c sync=c",
		"gates=b chosen=C connected=b,c replays=b gates=b,c": "await=c sync=c",
		"removed=c":                              "promote=b await=b",
		"gates=b chosen=B,C connected=c":         "promote=b await=b sync=b",
		"chosen=B,C connected=c":                 "promote=b await=b",
		"guarded gates=b chosen=C connected=c":   "promote=b sync=b",
		"removed=b":                              "promote=c await=c",
		"reads=r removed=b joins=d removed=c":    "promote=d await=d",
		"reads=r removed=b removed=c":            "promote=r await=r",
		"gates=b promoted=b":                     "promote=c",
		"gates=b promoted=b joins=d,a joins=e,c": "promote=d await=d",
	}.Check(t, func(situation string) string {
		l := play(situation)
		var chosen []string
		for word, value := range facts.Words(situation) {
			if word == "chosen" {
				chosen = strings.Split(string(value), ",")
			}
		}
		var promote, await string
		for _, s := range l.Sites {
			promote += facts.If(s.Source != "" && l.MayPromote(s.Cluster, l.Primary), s.Cluster)
			await += facts.If(s.Source != "" && l.MayAwait(s.Cluster, chosen), s.Cluster)
		}
		return facts.Result(facts.If(promote != "", "promote="+promote), facts.If(await != "", "await="+await),
			facts.If(l.Synchronous != "", "sync="+l.Synchronous), l.Required)
	})
}

func TestTheListFollowsPromotionsAndRejoins(t *testing.T) {
	facts.Table{
		"gates=b":                         "a:primary b:standby:sync:next c:standby:chosen; a=[] others=[b1]",
		"chosen=C":                        "a:primary b:standby c:standby:chosen; a=[] others=[b1]",
		"promoted=b":                      "a:former-primary b:primary c:former-standby:chosen; a=[] others=[] replaced:a",
		"promoted=b joins=d,a":            "d:standby:next b:primary c:former-standby:chosen; a=[d1] others=[d1] replaced:a:rejoined gone",
		"promoted=b joins=d,a joins=e,d":  "e:standby:next b:primary c:former-standby:chosen; a=[] others=[e1] replaced:a:rejoined",
		"promoted=b joins=d,a joins=a":    "d:standby:next b:primary c:former-standby:chosen a:standby; a=[a1] others=[d1 a1] replaced:a:rejoined",
		"promoted=b joins=d,x promoted=d": "a:former-primary b:former-primary c:former-standby:chosen d:primary; a=[] others=[] replaced:a",
	}.Check(t, func(situation string) string {
		l := play(situation)
		var sites []string
		for _, r := range l.Rows([]string{"C"}) {
			marks := facts.If(r.Synchronous, ":sync") + facts.If(r.Successor, ":next") + facts.If(r.Chosen, ":chosen")
			sites = append(sites, r.Cluster+":"+r.Role+marks)
		}
		p, promoted := l.Promotion("a", entry.Generation{})
		if _, revived := l.Promotion("a", entry.Generation{Number: 9}); revived {
			t.Error("a promotion counts for a later history of its former primary")
		}
		return facts.Result(fmt.Sprintf("%s; a=%v others=%v", strings.Join(sites, " "), l.LinksOf("a"), l.LinksBesides("c")),
			facts.If(promoted, "replaced:"+p.Former+facts.If(p.Rejoined, ":rejoined")), facts.If(l.Replaced("a", nil), "gone"))
	})
}

func TestAFurtherSiteIsNeitherOfThePair(t *testing.T) {
	for want, standbys := range map[string][]Site{
		"":   {{Cluster: "b"}},
		"b":  {{Cluster: "b", Name: "other"}},
		"c":  {{Cluster: "b", Name: "partner"}, {Cluster: "c"}},
		"d":  {{Cluster: "b", Paired: true}, {Cluster: "d"}},
		"bc": {{Cluster: "b"}, {Cluster: "c"}},
	} {
		l, got := listOf(standbys...), ""
		for cluster := range strings.SplitSeq("abcd", "") {
			got += facts.If(l.IsFurther(cluster, "partner"), cluster)
		}
		if got != want || l.HasFurther("partner") != (want != "") {
			t.Errorf("of %+v, the further sites are %q", standbys, got)
		}
	}
}

func TestTheListIsBoundedAndKeepsTheLatestPromotions(t *testing.T) {
	l := listOf()
	for i := 1; i <= sitesKept; i++ {
		if entered := l.Enter(Site{Cluster: fmt.Sprint(i), Source: "a"}); entered != (i < sitesKept) {
			t.Fatalf("site %d has entered: %v", i, entered)
		}
	}
	for i := range promotionsKept + 1 {
		l.Lead(Site{Cluster: fmt.Sprint(i + 1)}, entry.Generation{Number: uint64(i + 1)}, &Promotion{Former: l.Primary})
	}
	if len(l.Promotions) != promotionsKept || l.Promotions[0].Former != "1" {
		t.Errorf("the promotions are %+v", l.Promotions)
	}
}

func TestAPairLeavesItsGatesAloneUntilItHasHadAThirdSite(t *testing.T) {
	l := listOf(Site{Cluster: "b"})
	if l.HasThirdSite() || l.Awaited != "" || !l.MayAwait("new", nil) || l.Awaits("b") {
		t.Errorf("a pair has the list %+v", l)
	}
	if l = play("removed=c"); l.MayAwait("new", nil) {
		t.Errorf("after the removal of the third site, the list is %+v", l)
	}
}

func TestAListFromBeforeItsPrimarysPromotionShowsThatAsNoStandby(t *testing.T) {
	l := play("")
	l.Lead(Site{Cluster: "c"}, entry.Generation{Number: 2}, &Promotion{Former: "b"})
	if len(l.OtherStandbys("x", "c")) > 0 || l.Awaited != "" || l.Generation.Number != 2 || len(l.Chosen([]string{"B"})) > 0 {
		t.Errorf("the list is %+v", l)
	}
	if _, found := l.Promotion("a", entry.Generation{}); found {
		t.Error("another primary's promotion counts")
	}
	l.Lead(Site{Cluster: "d"}, entry.Generation{Number: 1}, &Promotion{Former: "c"})
	if clusters(l) != "d" {
		t.Errorf("the standbys of a newer generation are still listed: %+v", l)
	}
}

func TestASiteKeepsItsFormerClustersAndIsNotReplacedByThem(t *testing.T) {
	l := play("joins=d,b joins=d")
	if !l.Replaced("b", nil) || l.Replaced("d", []string{"b"}) || l.Replaced("e", []string{"d", "b"}) {
		t.Errorf("the list is %+v", l)
	}
}
