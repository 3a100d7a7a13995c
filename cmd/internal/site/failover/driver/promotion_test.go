package driver

import (
	"context"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAPromotionWithoutForceNeedsToKnowThatFailoverIsOff(t *testing.T) {
	check(t, facts.Table{
		"active=b cancelled":             "",
		"standby:":                       "",
		"standby: no-witness":            "",
		"standby: no-witness cancelled":  "the system group has no quorum...",
		"standby: was-on down":           "",
		"standby: cancelled":             "the system group has no quorum...",
		"standby: down":                  "automatic failover may be on: the witness does not answer...",
		"standby: was-on active=primary": "automatic failover may be on: the witness has a record that is new...",
		"standby: on cancelled":          "automatic failover does not allow a promotion...",
		"standby: on peer=0s":            "1.05s ...does not allow a promotion: the witness does not name...",
		"standby: on peer=-1ms":          "1.05s ...does not allow a promotion: the primary is running...",
		"standby: on active sighted":     "9s automatic failover does not allow a promotion...",
	}, func(r *rig) string {
		_ = r.MayPromote(r.ctx) // a second attempt must get the same answer
		if r.node.Heard != 0 {
			r.node.Heard += 1050 * time.Millisecond
		}
		began := r.now()
		err := r.MayPromote(r.ctx)
		return facts.Result(facts.If(r.now()-began >= time.Second, r.now()-began), err)
	})
}

func TestAPromotionWaitsForAFailoverThatIsUnderWay(t *testing.T) {
	check(t, facts.Table{"standby: on active generation=1 sighted": "4s"}, func(r *rig) string {
		began := r.now()
		time.AfterFunc(4*time.Second, func() { r.do(r.act) })
		return facts.Result(r.MayPromote(r.ctx), (r.now() - began).Round(time.Second))
	})
}

func TestAForcedPromotionEnablesFailoverIfOnlyTheWitnessKnowsOfIt(t *testing.T) {
	check(t, facts.Table{
		"promoted: active=primary":               "",
		"standby: active=primary":                "on p sighted",
		"standby: on active=primary pair=q":      "on p",
		"standby: was-on active=primary sighted": "p sighted",
		"standby: active=b":                      "sighted",
		"standby: down":                          "",
	}, func(r *rig) string {
		result := r.outcome(r.PrepareForce(r.ctx))
		return facts.Result(result, r.Pair(), facts.If(r.sighting.Tried, "sighted"))
	})
}

func TestASwitchoverWaitsUntilTheStandbyHasStoredTheSettings(t *testing.T) {
	check(t, facts.Table{
		"offered=1":             "0s",
		"standby: no-witness":   "0s",
		"standby:":              "2.05s",
		"standby: peer=1s":      "0s",
		"standby: on offered=1": "0s",
		"standby: on offered=2": "context deadline exceeded 3s",
	}, func(r *rig) string {
		ctx, cancel := context.WithTimeout(r.ctx, 3*time.Second)
		defer cancel()
		began := r.now()
		return facts.Result(r.AwaitSettings(ctx), r.now()-began)
	})
}
