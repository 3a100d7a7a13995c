package driver

import (
	"cmp"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAContestNamesItsCauseAndTheWitnesssAnswer(t *testing.T) {
	check(t, facts.Table{
		"active=b sighted":                       "",
		"restored no-witness":                    "",
		"restored":                               "blocks this cluster was restored from cluster former, and the witness has not answered",
		"restored down sighted":                  "blocks ...the witness cannot be read: down",
		"restored active sighted":                "blocks ...the witness has no record of the other site",
		"restored active=b sighted down sighted": "blocks ...the witness names cluster b as the active site",
		"restored automatic no-witness":          "this cluster...which had automatic failover, and this node has no witness to ask",
		"founding active=b sighted":              "blocks this cluster was formed without data, ...",
		"standby: restored automatic":            "",
		"fenced: restored automatic":             "",
	}, func(r *rig) string {
		c := cmp.Or(r.Contest(), &api.Contest{})
		return facts.Result(facts.If(c.Blocks, "blocks"), c.Reason)
	})
}

func TestADoubtOrAClaimIsSettledOnlyByAnAnswerOfTheWitness(t *testing.T) {
	check(t, facts.Table{
		"restored no-witness":                       "restored",
		"restored":                                  "r restored",
		"sighted":                                   "",
		"restored sighted":                          "r",
		"restored sighted down":                     "r restored",
		"restored active=b sighted":                 "r restored",
		"on active=b pair=p/b-1 sighted":            "r on displaced",
		"on active protects=b sighted":              "r on loss=b",
		"claims active=b sighted":                   "rw wrote(6 cluster) claims",
		"leader: claims active=b sighted cancelled": "r claims",
	}, func(r *rig) string {
		r.do(r.review)
		return facts.Result(r.key.requests, r.outcome(nil))
	})
}

func TestTheWitnessIsWatchedWhileFailoverIsOff(t *testing.T) {
	check(t, facts.Table{
		"":                        "",
		"on":                      "",
		"was-on":                  "rr sighted",
		"was-on no-witness":       "",
		"fenced: was-on":          "",
		"standby:":                "rr",
		"standby: was-on peer=0s": "r",
	}, func(r *rig) string {
		for range 3 {
			r.do(r.watch)
			time.Sleep(watchInterval / 2)
		}
		return facts.Result(r.key.requests, facts.If(r.sighting.Tried, "sighted"))
	})
}

func TestAClaimNeedsForce(t *testing.T) {
	check(t, facts.Table{
		"":                              "",
		"active force":                  "",
		"active=b":                      "error: the witness names cluster b...",
		"down":                          "error: the witness does not answer...",
		"restored":                      "restored error: this cluster was restored...",
		"restored automatic force":      "on claims",
		"no-witness force":              "error: this node has no witness...",
		"no-witness restored force":     "",
		"no-witness loss=b force":       "given-up=b",
		"down force cancelled":          "error: the system group has no quorum...",
		"standby: down force cancelled": "error: this cluster is a standby...",
		"fenced: down force cancelled":  "error: this cluster is a former primary...",
	}, func(r *rig) string { return r.outcome(r.Claim(r.ctx, r.force)) })
}

func TestAResetClearsAnotherClustersRecordOnlyByForce(t *testing.T) {
	check(t, facts.Table{
		"":                                      "",
		"active":                                "cleared",
		"cleared":                               "cleared",
		"active read-only":                      "error: ...cannot be used: down",
		"down":                                  "error: ...cannot be used: down",
		"no-witness":                            "error: this node has no witness...",
		"on active force":                       "on error: automatic failover needs the record...",
		"restored active force":                 "restored error: this cluster was restored...",
		"garbage":                               "error: the key does not hold a record...",
		"active seq=0":                          "error: the key does not hold a record...",
		"garbage force":                         "cleared",
		"active=b force":                        "cleared",
		"promoted: active=b":                    "error: the record names cluster b...",
		"promoted: active=primary":              "cleared",
		"promoted: active=primary generation=1": "error: the record names cluster primary...",
	}, func(r *rig) string { return r.outcome(r.Reset(r.ctx, r.force)) })
}
