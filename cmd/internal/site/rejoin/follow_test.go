package rejoin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/pairing"
	"github.com/understudy-mq/understudy/cmd/internal/site/roster"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/internal/simnet"
	"github.com/understudy-mq/understudy/link/wire"
)

// withService runs a test at a cluster of one node, whose tasks do not run. Each host of reports answers with its own.
func withService(t *testing.T, reports map[string]siteReport, test func(*testing.T, *groupstest.Cluster, *Service)) {
	groupstest.Run(t, 1, func(t *testing.T, c *groupstest.Cluster) {
		network := simnet.New(time.Millisecond)
		for host, report := range reports {
			l, err := network.Host(host).Listen("tcp", ":1")
			check(t, err)
			answer := func(w http.ResponseWriter, _ *http.Request) { wire.WriteJSON(w, http.StatusOK, report) }
			server := &http.Server{Handler: http.HandlerFunc(answer)}
			defer server.Close()
			go server.Serve(l) //nolint:errcheck // it ends with the test
		}
		dir, err := datadir.Open(vfs.NewMem(), t.TempDir(), program)
		check(t, err)
		defer dir.Close()
		check(t, dir.Claim(datadir.Identity{NodeID: 1, Groups: 1, ClusterID: groupstest.ClusterID}))
		fine := func() error { return nil }
		o := Options{
			Host: platform.Host{Network: network.Host("own")}, Dir: dir, Groups: c.Nodes[0].Set, Logger: c.Nodes[0].Log,
			Name: func() string { return "own" }, Ready: fine, Refusal: fine,
		}
		o.Keys, err = pairing.OpenFor(dir, &o.Config)
		check(t, err)
		s, err := New(o)
		check(t, err)
		defer s.closeCallers()
		c.Start()
		s.running.Store(true)
		test(t, c, s)
	})
}

// reportOf returns the report of a site whose list names a primary that descends from a.
func reportOf(primary string, generation uint64, serves bool) siteReport {
	return siteReport{Serves: serves, Former: "a", List: roster.List{
		Deployment: "ours", Primary: primary, Generation: entry.Generation{Number: generation},
		Sites:      []roster.Site{{Cluster: primary, Links: []string{primary + ":1"}}},
		Promotions: []roster.Promotion{{Former: "a", Cuts: map[uint64]uint64{1: 10 * generation}, Lossless: generation == 1}},
	}}
}

func TestAStandbyFollowsTheNewestPrimaryThatItCanFind(t *testing.T) {
	restored := reportOf("c", 2, true)
	restored.List.Deployment = "restored"
	reports := map[string]siteReport{
		"b": reportOf("b", 1, true), "alias": reportOf("b", 1, true), "c": reportOf("c", 2, true), "knows-c": reportOf("c", 2, false),
		"outdated": reportOf("c", 0, false), "restored": restored, "empty": {},
	}
	const b, c = "b 1 map[1:10] lossless [b:1]", "c 2 map[1:20] [c:1]"
	withService(t, reports, func(t *testing.T, _ *groupstest.Cluster, s *Service) {
		addresses := func(hosts string) []string { return strings.Fields(strings.ReplaceAll(hosts+" ", " ", ":1 ")) }
		facts.Table{
			"b": b, "down b": b, "b c": c, "c b": c, "knows-c": c, "alias": "b 1 map[1:10] lossless [...:1 ...:1]",
			"down empty outdated restored": "",
		}.Check(t, func(hosts string) string {
			sites := &roster.List{Deployment: "ours", Sites: []roster.Site{{Cluster: "other", Links: addresses(hosts)}}}
			o := s.offerToFollow(t.Context(), sites, core.Link{Role: core.RoleStandby, Source: "a"})
			if o == nil {
				return ""
			}
			if !o.Unasked || o.Replayed != "a" || o.Deployment != "ours" || len(o.Others) != len(o.Sources) {
				t.Errorf("the offer is %+v", o)
			}
			return facts.Result(o.Primary, o.Generation.Number, o.Cuts, facts.If(o.Lossless, "lossless"), o.Sources)
		})
		facts.Table{"down empty": "", "outdated empty": "outdated:1", "empty b": "b:1"}.Check(t, func(hosts string) string {
			o := s.o
			o.Primary.Addresses = addresses(hosts)
			return facts.Result(FindHolder(t.Context(), o))
		})
	})
}

func TestOnlyAServingPrimaryListsAStandbyAndATokenThatReadsGainsNothing(t *testing.T) {
	const b = "11111111-1111-4111-8111-111111111111"
	facts.Table{
		"fences":           "[b:1] successor",
		"reads":            "[] read-only successor",
		"reads fences":     "[b:1] successor",
		"fences reads":     "this standby was listed with a token that may fence [b:1] successor",
		"no-id fences":     "the site's id or name is malformed []",
		"bad-name fences":  "the site's id or name is malformed []",
		"stranger fences":  "this node does not serve as that standby's primary []",
		"starting fences":  "this node does not serve as that standby's primary []",
		"not-ready fences": "this node does not serve as that standby's primary []",
		"refuses fences":   "this node does not serve as that standby's primary []",
		"standby fences":   "this node does not serve as that standby's primary []",
	}.Check(t, func(situation string) (result string) {
		withService(t, nil, func(t *testing.T, c *groupstest.Cluster, s *Service) {
			site, broken := roster.Site{Cluster: b, Source: groupstest.ClusterID, Links: []string{"b:1"}},
				func() error { return ErrRedirected }
			var err error
			for word := range strings.FieldsSeq(situation) {
				enter := func() { err = s.enter(t.Context(), announcement{Site: site}, word == "fences") }
				map[string]func(){
					"fences": enter, "reads": enter, "no-id": func() { site.Cluster = "b" }, "bad-name": func() { site.Name = "\n" },
					"stranger": func() { site.Source = b }, "starting": func() { s.running.Store(false) },
					"not-ready": func() { s.o.Ready = broken }, "refuses": func() { s.o.Refusal = broken },
					"standby": func() { c.MakeStandby(groups.System) },
				}[word]()
			}
			l := s.roster.Read()
			result = facts.Result(err, l.Site(b).Links, facts.If(l.Site(b).ReadOnly, "read-only"), facts.If(l.Successor == b, "successor"))
		})
		return result
	})
}

func TestNoNodeTakesThePlaceOfAFounderThatIsStillAMember(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		c.Start()
		for i, first := range []uint64{1, 2, 9} {
			value := fmt.Appendf(nil, `{"first":%d}`, first)
			c.Apply(groups.System,
				&entry.LinkRegister{Cluster: groupstest.ClusterID, Name: founderRegister, Revision: uint64(i + 1), Value: value})
			for _, n := range c.Nodes {
				revision, may := (&Service{groups: n.Set}).mayFound()
				if want := first == n.Self() || (first == 9 && n.Leads(groups.System)); may != want || revision != uint64(i+1) {
					t.Errorf("with the founder %d, node %d may found: %v, at revision %d", first, n.Self(), may, revision)
				}
			}
		}
	})
}

func TestAReportSaysThatItsSiteServesOnlyIfTheListIsItsOwn(t *testing.T) {
	withService(t, nil, func(t *testing.T, _ *groupstest.Cluster, s *Service) {
		for _, c := range []struct{ primary, body, want string }{
			{"other", "{", "does not describe a site"},
			{"other", `{"site":{"cluster":"b"}}`, "malformed"},
			{"other", "{}", `"primary":"other"`},
			{groupstest.ClusterID, "{}", `"serves":true`},
		} {
			lead := func(l *roster.List) { l.Lead(roster.Site{Cluster: c.primary}, entry.Generation{}, nil) }
			check(t, s.roster.Change(t.Context(), lead))
			w := httptest.NewRecorder()
			s.serveSites(w, httptest.NewRequest(http.MethodPost, sitesRoute, strings.NewReader(c.body)), true)
			if got := w.Body.String(); !strings.Contains(got, c.want) || (c.primary == "other" && strings.Contains(got, "serves")) {
				t.Errorf("%+v: the answer is %s", c, got)
			}
		}
		if shared := s.shareAddresses(struct{}{}); shared.Cluster != "" {
			t.Errorf("a node that has not rejoined shares %+v", shared)
		}
	})
}
