package link

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/switchid"
)

func TestAGroupIsAttachedByItsLeaderToAKnownPrimary(t *testing.T) {
	decide(t, "% conduct", "Attach", facts.Table{
		"unattached waits":                   "",
		"unattached waits beat":              "Attach=0,primary Attach=1,primary",
		"unattached beat":                    "",
		"unattached waits beat seeded":       "Attach=0,of-the-seed Attach=1,of-the-seed",
		"unattached waits seeded forming":    "",
		"unattached waits seeded 1:follower": "Attach=0,of-the-seed",
		"1:unattached waits seeded":          "Attach=1,primary",
		"1:added waits":                      "",
	})
}

// A group that the primary has not fenced may still confirm messages.
func TestASwitchoverPromotesOnlyAfterEveryFenceAndTheAcceptance(t *testing.T) {
	decide(t, "% conduct", "Accept Promote", facts.Table{
		"":                      "",
		"0:fence=x":             "",
		"fence=x":               "Accept=x",
		"fence=x 1:fence=y":     "",
		"fence=x follower":      "",
		"fence=x accepted=x":    "Promote=0,x",
		"fence=x accepted=y":    "Accept=x",
		"fence=x cancelled=x":   "",
		"fence=x cancelled=y":   "Accept=x",
		"0:promoted":            "Promote=1",
		"0:promoted 1:follower": "",
		"0:promoted 1:added":    "",
	})
	decide(t, "fence=x %", "#Accept #switch", facts.Table{
		"conduct wait=499ms":                "#Accept=1 #switch=0",
		"conduct wait=500ms":                "#Accept=2 #switch=0",
		"conduct wait=1s":                   "#Accept=3 #switch=1",
		"follower conduct wait=1s":          "#Accept=0 #switch=0",
		"accepted=x conduct wait=1s":        "#Accept=0 #switch=0",
		"promoted conduct wait=1s":          "#Accept=0 #switch=0",
		"fence= accepted=y conduct wait=1s": "#Accept=0 #switch=0",
	})
}

func TestAnotherStandbysSwitchoverIsNeitherAcceptedNorContinuedNorCancelled(t *testing.T) {
	id := switchid.New("another standby")
	decide(t, "commits fence="+id+" % wait=2s", "Accept Promote Cancel switch undo", facts.Table{
		"conduct":      "",
		"cancel=" + id: "(this switchover belongs to another standby: cancel it...)",
	})
}

func TestAPromotionReturnsOnceEveryGroupServes(t *testing.T) {
	decide(t, "%", "Promote", facts.Table{
		"promote":                           "Promote=0",
		"promote promoted wait=1s":          "(ok) Promote=0",
		"promoted not-serving promote":      "",
		"0:promoted promote":                "",
		"0:promoted 1:added promote":        "(ok)",
		"unattached promote":                "(this cluster is not a standby: there is nothing...)",
		"unattached waits promote wait=14s": "",
		"unattached waits promote wait=15s": "(this cluster is not a standby: there is nothing...)",
		"promote wait=20s":                  "(the promotion is not complete (system group:...) Promote=0",
	})
}

// A primary that is notified first would serve again beside a standby that may still promote itself.
func TestThePrimaryHearsOfACancellationOnlyAfterItsCommit(t *testing.T) {
	decide(t, "%", "Cancel undo", facts.Table{
		"cancel=x wait=21s":                    "(the switchover could not be cancelled, and the...) Cancel",
		"commits cancel=x wait=1s":             "(ok) Cancel undo",
		"commits down cancel=x wait=1s":        "(ok) Cancel",
		"promoted cancel=x":                    "(it is too late: this standby was promoted)",
		"accepted=x cancel=x":                  "Cancel",
		"cancelled=y cancel=x":                 "Cancel undo",
		"cancelled=y down cancel=x wait=21s":   "(this switchover can be cancelled once the primary...)",
		"cancelled=y undone=y cancel=x":        "Cancel",
		"cancelled=y 0:undone=y down cancel=x": "",
	})
	decide(t, "cancel=x wait=21s % > conduct wait=2s", "#Cancel #undo", facts.Table{
		"":                     "#Cancel=3 #undo=0",
		"commits":              "#Cancel=1 #undo=1",
		"promoted":             "#Cancel=0 #undo=0",
		"accepted=x":           "#Cancel=3 #undo=0",
		"cancelled=y":          "#Cancel=0 #undo=1",
		"cancelled=y undone=y": "#Cancel=3 #undo=1",
		"cancelled=x undone=x": "#Cancel=0 #undo=1",
		"cancelled=x follower": "#Cancel=0 #undo=0",
		"cancelled=x promoted": "#Cancel=0 #undo=0",
	})
}

func TestASwitchoverThatCannotFinishIsCancelled(t *testing.T) {
	decide(t, "commits %", "Cancel Promote", facts.Table{
		"switchover promoted wait=1s":          "(ok)",
		"unattached switchover":                "(this cluster is not a standby: there is nothing...)",
		"switchover wait=19s":                  "",
		"switchover wait=21s":                  "(the switchover was cancelled: it did not finish...) Cancel",
		"down switchover wait=14s":             "",
		"down switchover wait=16s":             "(the switchover was cancelled: no node of the...) Cancel",
		"refuses=409 switchover wait=16s":      "",
		"switchover down wait=16s":             "",
		"cancelled=y switchover":               "",
		"cancelled=y down switchover wait=16s": "(no node of the primary answers; if it is lost,...)",
	})
}

func TestOnlyAFullyPromotedClusterFencesItsFormerPrimary(t *testing.T) {
	decide(t, "%", "#fence cuts fenced replaced #taken", facts.Table{
		"conduct":                                         "#fence=0 #taken=0",
		"0:promoted conduct":                              "#fence=0 #taken=0",
		"promoted follower conduct":                       "#fence=0 #taken=0",
		"promoted conduct wait=29s":                       "#fence=2 cuts=2 fenced #taken=2",
		"promoted conduct wait=30s":                       "#fence=4 cuts=2 fenced #taken=2",
		"promoted 1:added conduct":                        "#fence=2 cuts=1 fenced #taken=2",
		"revived conduct":                                 "#fence=2 cuts=0 fenced #taken=2",
		"promoted down conduct wait=1s":                   "#fence=4 #taken=0",
		"promoted unfenced conduct wait=1s":               "#fence=4 cuts=2 #taken=0",
		"promoted unfenced cluster=other conduct wait=1s": "#fence=2 cuts=2 replaced #taken=0",
		"conduct addresses=b promoted wait=1s":            "#fence=1 cuts=2 #taken=1",
	})
}
