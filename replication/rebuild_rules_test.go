package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAReplicaIsDiscardedOnlyByACurrentBulletinWithoutIt(t *testing.T) {
	decide(t, "Vote %", "replica end voted follows wanted", facts.Table{
		"Bulletin=applied=10+voters=2,3":           "end=5,10 voted=2",
		"Bulletin=applied=9+voters=2,3":            "replica end=5,10 voted=2 follows=2",
		"Bulletin=applied=10":                      "replica end=5,10 voted=2",
		"Bulletin=applied=10+voters=2,3+removed=1": "replica end=5,10 voted=2 follows=2",
		"Bulletin=applied=10+voters=2,3+term=4":    "replica end=5,10 voted=2",
		"Bulletin=applied=10+voters=2,3+term=6":    "end=6,10",
		"Bulletin=applied=10+voters=2,3+truncated": "(malformed) replica end=5,10 voted=2",
	})
	decide(t, "% Bulletin=applied=10+voters=2,3", "replica wanted fed", facts.Table{
		"registered": "wanted fed=8",
		"receiving":  "replica",
		"stopped":    "replica",
		"pause":      "",
	})
}

func TestAGroupIsFoundedOnlyOnANodeThatHasNeverHadIt(t *testing.T) {
	decide(t, "%", "voters end leader stands", facts.Table{
		"empty joins found=1,2":           "(ok) voters=1,2 end=1,1 stands=1",
		"empty joins found=1":             "(ok) voters=1 end=2,4 leader stands=1",
		"empty joins found=2,3":           "(ok) voters end=0,0",
		"empty joins stopped found=1,2":   "voters end=0,0",
		"empty joins receiving found=1,2": "voters end=0,0",
		"found=1,2":                       "(ok) voters=1,2,3 end=5,10",
		"vacated found=1,2":               "(ok) voters end=5,8",
		"empty mark=lost found=1 tick":    "(ok) voters=1 end=2,4 leader",
	})
}

func TestANodeWithoutAReplicaFollowsTheBulletins(t *testing.T) {
	decide(t, "vacated voters=2,3 Bulletin=applied=12 %", "applied follows registered standby Batch Term", facts.Table{
		"seen":                                 "(12 12) applied=12 follows=2",
		"Bulletin=applied=11":                  "applied=12 follows=2",
		"Bulletin=applied=11+term=6":           "applied=11 follows=2",
		"Bulletin=term=4":                      "applied=12 follows=2",
		"use":                                  "applied=12 follows=2 Batch=2",
		"Bulletin=applied=12+other-process":    "applied=12 follows=2 Batch=2",
		"use > Bulletin=applied=12+registered": "applied=12 follows=2 registered",
		"Bulletin=applied=12+registered > Bulletin=applied=13+registered+standby": "applied=13 follows=2 standby",
		"leaderless=19 tick":                 "applied=12 follows=2",
		"leaderless=20 tick":                 "applied=12",
		"leaderless=20 tick Bulletin=term=4": "applied=12",
	})
	decide(t, "vacated %", "AppResp end", facts.Table{
		"App=end=5,8+entries=1": "AppResp=2,no end=5,8",
		"App=term=4":            "AppResp=2 end=5,8",
		"Heartbeat":             "end=5,8",
	})
}

func TestALeaderSendsBulletinsToTheNodesThatDoNotVote(t *testing.T) {
	decide(t, "others-in-cluster %", "Bulletin", facts.Table{
		"leads":                            "Bulletin=4",
		"elected tick=10":                  "",
		"leads > tick=10":                  "Bulletin=4",
		"leads > tick=5":                   "",
		"leads registered=4 > tick=5":      "Bulletin=4",
		"leads registered=4 > tick=6":      "",
		"leads > registered=4":             "Bulletin=4",
		"leads > connected=4":              "Bulletin=4",
		"leads > connected=2":              "",
		"system learners=4 leads":          "",
		"leads pause add=5 acks > tick=10": "",
		"leads pause add=5 acks > resume":  "Bulletin=4",
		"leads > control acks":             "",
	})
	decide(t, "%", "term transfer", facts.Table{
		"leads Term=term=6":           "term=6",
		"leads Term=term=7":           "term=6 transfer=2",
		"leads wait=1s Term=4+term=7": "term=7",
		"Term=term=7":                 "term=5",
		"leads Term=term=7+truncated": "(malformed) term=6",
	})
}

func TestTheLeadersEffectsAreDeliveredOnceAndWithoutAGap(t *testing.T) {
	decide(t, "vacated voters=2,3 Bulletin=registered tick > %", "delivered fed registered FeedRequest stopped", facts.Table{
		"Feed=registered+after=8+applied=9":               "delivered=9 fed=9 registered",
		"Feed=registered+after=6+applied=9":               "delivered=9 fed=9 registered",
		"Feed=registered+after=6+applied=7":               "fed=8 registered",
		"Feed=registered+after=9+applied=10":              "fed=8 registered FeedRequest=2 FeedRequest=3",
		"Feed=registered+after=8+applied=9+lost":          "",
		"Feed=registered+after=7+applied=9+lost":          "fed=8 registered FeedRequest=2 FeedRequest=3",
		"Feed=after=8+applied=9":                          "delivered=9",
		"Feed=truncated":                                  "(malformed) fed=8 registered",
		"fails=Deliver Feed=registered+after=8+applied=9": "fed=8 stopped",
		"tick=40": "fed=8 registered FeedRequest=2 FeedRequest=3",
		"tick=41": "",
	})
}
