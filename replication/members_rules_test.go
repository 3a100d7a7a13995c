package replication

import (
	"testing"

	"github.com/understudy-mq/understudy/internal/facts"
)

func TestAMembershipChangeKeepsAQuorum(t *testing.T) {
	decide(t, "others-in-cluster learners=5 leads % acks", "voters learners", facts.Table{
		"add=4":                             "(ok) voters=1,2,3 learners=4,5",
		"add=2":                             "(ok) voters=1,2,3 learners=5",
		"add=3":                             "(node 3 is already a member, at c: remove it first) voters=1,2,3 learners=5",
		"add=0":                             "(a node needs an id above 0 and a peer address) voters=1,2,3 learners=5",
		"promote=5":                         "(ok) voters=1,2,3,5",
		"promote=2":                         "(ok) voters=1,2,3 learners=5",
		"promote=4":                         "(node 4 is not a learner of the cluster: add it first) voters=1,2,3 learners=5",
		"remove=3":                          "(ok) voters=1,2 learners=5",
		"remove=1":                          "(retry: the node is handing over the leadership) voters=1,2,3 learners=5",
		"remove=4":                          "(ok) voters=1,2,3 learners=5",
		"system remove=4":                   "(node 4 is not a member of the cluster) voters=1,2,3 learners=5",
		"system removed=4 remove=4":         "(ok) voters=1,2,3 learners=5",
		"readdress=1":                       "(node 1 is not the only voter: its address cannot...) voters=1,2,3 learners=5",
		"unknown-change=1":                  "(unknown membership change 99 from a newer...) voters=1,2,3 learners=5",
		"transfer=5":                        "(node 5 is not a voter of the cluster) voters=1,2,3 learners=5",
		"transfer=1":                        "(ok) voters=1,2,3 learners=5",
		"host=4,8":                          "(ok) voters=1,2,3 learners=4,5",
		"host=4,7":                          "(retry: the node has not yet heard of the last...) voters=1,2,3 learners=5",
		"host=6,8":                          "(retry: node 6 is not a member of the cluster) voters=1,2,3 learners=5",
		"host=5":                            "(ok) voters=1,2,3 learners=5",
		"system host=4,8":                   "(every node needs a replica of the system group) voters=1,2,3 learners=5",
		"retire=5":                          "(ok) voters=1,2,3",
		"retire=3":                          "(node 3 is a voter: it must become a learner first) voters=1,2,3 learners=5",
		"retire=4":                          "(ok) voters=1,2,3 learners=5",
		"system retire=5":                   "(every node needs a replica of the system group) voters=1,2,3 learners=5",
		"demote=3":                          "(ok) voters=1,2 learners=3,5",
		"system demote=3":                   "(ok) voters=1,2 learners=3,5",
		"demote=1":                          "(retry: the node is handing over the leadership) voters=1,2,3 learners=5",
		"demote=5":                          "(ok) voters=1,2,3 learners=5",
		"swap=5,3":                          "(ok) voters=1,2,5 learners=3",
		"system swap=5,3":                   "(ok) voters=1,2,5 learners=3",
		"swap=4,3":                          "(node 4 has no replica of the group: add one first) voters=1,2,3 learners=5",
		"swap=5,4":                          "(node 4 is not a voter of the group) voters=1,2,3 learners=5",
		"swap=2,3":                          "(ok) voters=1,2 learners=3,5",
		"swap=2,5":                          "(ok) voters=1,2,3 learners=5",
		"wait=2s swap=5,3":                  "(retry: the learner is still catching up: try...) voters=1,2,3 learners=5",
		"wait=2s demote=3":                  "(retry: without node 3, only 1 of 2 voters would...) voters=1,2,3 learners=5",
		"wait=2s transfer=2":                "(node 2 cannot lead: it has been unreachable for 2s) voters=1,2,3 learners=5",
		"LogEnd=2+doubtful+term=5 demote=3": "(retry: without node 3, only 1 of 2 voters would...) voters=1,2,3 learners=5",
	})
	decide(t, "%", "transfer", facts.Table{
		"add=4":                                           "(retry: this node does not lead the group)",
		"promote=2":                                       "(ok)",
		"demote=4":                                        "(retry: this node does not lead the group)",
		"vacated remove=4":                                "(retry: this node does not lead the group)",
		"stopped add=4":                                   "(scripted failure)",
		"voters=1 remove=1":                               "(node 1 is the last voter of the cluster: it...)",
		"voters=1 demote=1":                               "(node 1 is the group's last voter)",
		"voters=1 readdress=1":                            "(ok)",
		"voters=1 learners=2 offline remove=2":            "(ok)",
		"leads=3 demote=3":                                "(retry: without node 3, only 1 of 2 voters would...)",
		"learners=4 leads=2,3 swap=4,3":                   "(retry: the learner is still catching up: try...)",
		"outgoing=1,2,4 elected demote=4":                 "(retry: another membership change is under way)",
		"outgoing=1,2,4 elected swap=3,4":                 "(retry: another membership change is under way)",
		"leads demote=3 acks=2 > retire=3":                "(retry: the learner is still catching up: try...)",
		"leads demote=3 acks=2 wait=2s > retire=3 acks=2": "(ok)",
		"leads add=4 tick=40":                             "",
		"leads add=4 tick=41":                             "(retry: the membership change timed out: check...)",
		"leads add=4 Heartbeat=term=7":                    "(retry: the group's leader changed during the...)",
		"leads transfer=2 tick=10":                        "transfer=2",
		"leads transfer=2 tick=11":                        "(the leadership transfer to node 2 timed out) transfer=2",
		"leads add=4 add=5 acks tick=9 acks":              "(ok)",
		"leads add=4 add=5 acks tick=10 acks":             "(ok) (ok)",
		"leads control acks=3 give-way":                   "transfer=3",
		"leads transfer=3 give-way":                       "transfer=3",
	})
}

func TestAReplicaIsAddedOnceItHasTheState(t *testing.T) {
	decide(t, "%", "Other", facts.Table{
		"add-replica=1":                             "(ok)",
		"add-replica=2":                             "(there is no group 2)",
		"stopped add-replica=1":                     "(scripted failure)",
		"voters=2,3 learners=1 add-replica=1":       "(ok)",
		"voters=2,3 add-replica=1":                  "",
		"vacated Bulletin=voters=2,3 add-replica=1": "Other=2",
		"vacated Bulletin add-replica=1":            "",
		"vacated add-replica=1":                     "",
	})
}

func TestARemovedMemberHasTimeToHearOfIt(t *testing.T) {
	decide(t, "leads add=4 acks remove=4 acks %", "disconnects", facts.Table{
		"> wait=999ms":         "",
		"> wait=1s":            "disconnects=4",
		"add=4 acks > wait=1s": "",
	})
}

func TestAnElectionBeginsEarlyWithoutALeader(t *testing.T) {
	decide(t, "%", "stands follows candidate", facts.Table{
		"Heartbeat hung-up=2":               "stands=1",
		"Heartbeat hung-up=3":               "follows=2",
		"Heartbeat hung-up=2 tick":          "candidate",
		"connected=2":                       "stands=1",
		"Heartbeat connected=2":             "follows=2",
		"connected=2 Heartbeat tick":        "follows=2",
		"voters=2,3 learners=1 connected=2": "",
		"tick":                              "",
		"Heartbeat rebuilding hung-up=2":    "follows=2",
	})
}
