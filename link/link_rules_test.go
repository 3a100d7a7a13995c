package link

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

// A position releases confirms, so it must be one in the log of this primary.
func TestAHeartbeatCarriesOnlyPositionsInThePrimarysLog(t *testing.T) {
	decide(t, "% beat", "positions", facts.Table{
		"":                 "positions=2,0",
		"1:remote":         "positions=1,1",
		"1:promoted":       "positions=1,0",
		"1:source=earlier": "positions=1,0",
		"1:source=":        "positions=2,0",
		"add=1":            "positions=2,0",
		"add=2":            "positions=3,0",
	})
	decide(t, "% beat", "tells heard-clients heard-note refused", facts.Table{
		"":                      "tells=3,site,note,true",
		"clients":               "tells=3,site,note,true heard-clients heard-note",
		"clients cluster=other": "tells=3,site,note,true heard-note refused",
		"source= cluster=other": "tells=3,site,note,true",
		"refuses=401":           "refused",
		"refuses=500":           "",
		"down":                  "",
	})
}

func TestHeartbeatsGoToTheCurrentAddressesOfThePrimary(t *testing.T) {
	decide(t, "follower %", "beat knows", facts.Table{
		"run":                      "beat=a beat=b knows=primary",
		"forming run":              "knows",
		"promoted run":             "knows",
		"run > addresses=":         "knows=primary",
		"run > addresses=a,b":      "knows=primary",
		"run down > addresses=a,c": "beat=a beat=c knows=primary",
		"run down > addresses=c,a": "beat=a beat=c knows",
		"addresses=c run":          "beat=c knows=primary",
		"run > add=2":              "beat=a beat=b knows=primary",
	})
}

func TestAGroupThatIsNotAttachedSaysWhy(t *testing.T) {
	decide(t, "unattached %", "why", facts.Table{
		"":                    "",
		"waits":               "why=(no node of the primary has answered this node yet)",
		"waits forming":       "why=(this node does not know its own cluster's id yet)",
		"waits beat":          "why=(this node leads the group and is attaching it to...)",
		"waits beat follower": "why=(the group's leader has not attached it to the...)",
		"waits down beat=1":   "why=(no answer from b: down)",
	})
}
