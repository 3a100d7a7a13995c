package driver

import (
	"errors"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestOnlyAPrimaryThatMayServeMayActAsOne(t *testing.T) {
	check(t, facts.Table{
		"sighted":                                "",
		"on sighted":                             "",
		"on":                                     "...has not yet checked the witness for another active site",
		"on active=b pair=p/b-1 sighted":         "...another cluster has claimed...failover claim --force --other-site b",
		"on active=b generation=1 hosts sighted": "...the standby has taken over: connect to there",
		"displaced no-witness":                   "...another site may be active...failover claim --force",
		"loss=b sighted":                         "...another site may be active...failover claim --force --other-site b",
		"restored down sighted":                  "...the witness cannot be read. If...",
		"restored automatic no-witness":          "",
		"guarded: protected":                     "",
		"guarded: protected lease=2s":            "...reaches neither...failover disable --force --other-site b",
		"fenced:":                                "this cluster is a former primary...standby promote --force --other-site b",
		"standby: no-witness":                    "this cluster is a standby...standby promote",
		"standby: glanced":                       "this cluster is a standby...standby promote",
		"standby: down glanced":                  "this cluster is a standby...standby promote --force --other-site primary",
		"standby: on glanced":                    "this cluster is a standby...standby promote --force --other-site primary",
	}, func(r *rig) string { return facts.Result(r.MayActAsPrimary()) })
}

func TestNoCommandIsAdvisedToAPrimaryThatServes(t *testing.T) {
	check(t, facts.Table{"on sighted": "", "restored automatic no-witness": ""}, (*rig).Advice)
}

func TestARefusalDoesNotRelyOnAnOutdatedState(t *testing.T) {
	check(t, facts.Table{"guarded: on sighted": ""}, func(r *rig) (admitted string) {
		for name, outdate := range map[string]func(*failover.Site){
			"role":    func(s *failover.Site) { s.Standby = true },
			"fence":   func(s *failover.Site) { s.Stopped = true },
			"groups":  func(s *failover.Site) { s.Guards = nil },
			"guard":   func(s *failover.Site) { s.Guards[0] = entry.Guard{} },
			"state":   func(s *failover.Site) { s.State = failover.State{Waived: 1} },
			"cluster": func(s *failover.Site) { s.Cluster = "" },
		} {
			outdate(&r.site)
			admitted += facts.If(!errors.Is(r.Refusal(), ErrLease) || r.site.Cluster != self, name)
		}
		return admitted
	})
}

func TestAClusterKnowsHowItBecameThePrimary(t *testing.T) {
	check(t, facts.Table{
		"":                          "",
		"own-claim":                 "claimed",
		"own-claim displaced":       "",
		"won":                       "automatic",
		"standby: won":              "",
		"founding":                  "unchecked",
		"founding was-on":           "",
		"founding sighted":          "",
		"founding garbage sighted":  "",
		"founding down sighted":     "unchecked",
		"founding active=b sighted": "unchecked",
		"standby: founding":         "",
	}, func(r *rig) string {
		return facts.Result(facts.If(r.Claimed(), "claimed"), facts.If(r.Automatic(), "automatic"), facts.If(r.Unchecked(), "unchecked"))
	})
}
