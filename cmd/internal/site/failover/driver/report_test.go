package driver

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestClientsAreClosedBeforeTheStandbyCanTakeOver(t *testing.T) {
	const ended = "failover_protected closed failover_exposed failover_lease_ended"
	check(t, facts.Table{
		"":                                                       "",
		"sighted displaced":                                      "closed",
		"sighted displaced reported wait=999ms":                  "closed",
		"sighted displaced reported wait=1s":                     "closed closed",
		"on sighted reported displaced":                          "closed",
		"on sighted reported wait=1s":                            "exposed 1s",
		"on sighted won reported":                                "",
		"guarded: on sighted":                                    "closed",
		"guarded: protected reported wait=1s":                    "failover_protected",
		"guarded: protected reported lease=2749ms":               "failover_protected failover_exposed",
		"guarded: protected reported lease=2750ms":               ended,
		"guarded: protected reported lease=3s reported":          ended,
		"guarded: protected reported lease=3s reported lease=0s": ended + " failover_protected",
		"standby: on reported":                                   "",
	}, func(r *rig) string {
		r.report()
		exposed := r.Counts().Exposed.Truncate(time.Second)
		return facts.Result(strings.Join(r.events, " "), facts.If(exposed > 0, "exposed", exposed))
	})
}

func TestAFailoverIsCountedOnce(t *testing.T) {
	check(t, facts.Table{"standby: on active generation=1 sighted wait=3s reported": "[failover] 1"}, func(r *rig) string {
		r.do(r.act)
		r.given("reported reported")
		return facts.Result(r.events, r.Counts().Failovers)
	})
}

func TestTheStatusSaysWhetherAFailoverWouldSucceed(t *testing.T) {
	check(t, facts.Table{
		"on":                                        "unreachable no answer yet If this site is lost now, the other does not take over...",
		"on no-witness":                             "unreachable this node has no witness...",
		"on claims":                                 "ok If...",
		"on claims down polled":                     "unreachable down If...",
		"on polled":                                 "rewound...",
		"on active probed polled wait=3s":           "contact unreachable no answer yet...",
		"on active pair=q polled":                   "claim foreign...",
		"on active=b probed polled":                 "claim contact ok...",
		"on active=b generation=1 probed polled":    "contact ok...",
		"guarded: protected":                        "protected contact ok ...takes over and nothing is lost.",
		"guarded: protected down polled":            "contact unreachable down If either site is lost now...",
		"guarded own: link-confirm=async protected": "protected ...except up to link-max-lag of confirms in the vhosts /.",
		"standby: on active=primary probed polled":  "contact ok If the primary is lost now, this site does not...",
	}, func(r *rig) string {
		r.do(r.readPolicies)
		f := r.Status()
		return facts.Result(facts.If(f.Protected, "protected"), facts.If(f.NeedsClaim, "claim"),
			facts.If(f.Witness.ContactAge != nil, "contact"), f.Witness.State, f.Witness.Error, f.Summary)
	})
}

func TestTheStatusSaysSinceWhenItHasHeld(t *testing.T) {
	check(t, facts.Table{
		"guarded: on":                                             "0s",
		"guarded: on reported wait=1s reported":                   "1s",
		"guarded: on reported wait=1s protected":                  "0s",
		"guarded: on reported wait=1s protected reported wait=1s": "1s",
	}, func(r *rig) string {
		return time.Since(time.UnixMilli(r.Status().Since)).Truncate(time.Second).String()
	})
}

func TestClientsAreSentOnlyToASiteThatMayServe(t *testing.T) {
	check(t, facts.Table{
		"on peer=0s":                          "2 of the standby",
		"peer=0s":                             "",
		"standby: on peer=0s":                 "",
		"on active hosts sighted":             "",
		"on active=b hosts sighted":           "there",
		"promoted: on active=b hosts sighted": "",
	}, func(r *rig) string {
		hosts := r.StandbyHosts()
		return facts.Result(facts.If(hosts != nil, len(hosts), "of the standby"), r.PrimaryHosts())
	})
}
