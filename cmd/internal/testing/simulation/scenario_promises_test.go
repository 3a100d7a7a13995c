package simulation

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// mustHaveCrashed ends the run unless a fault has seen its message, and waits for the restart.
func mustHaveCrashed(w *World, victim *Node) {
	w.t.Helper()
	if victim == nil {
		w.Must("crash a node after its message", errors.New("the message was not seen"))
	}
	w.AwaitReady()
}

func TestAVoteSurvivesACrashJustAfterItWasSent(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		random := w.Random("scenario")
		w.Sites[0].Nodes[0].awaitLayout()
		mustHaveCrashed(w, crashInElection(w, random, "vote", raftVote))
		w.Sites[0].Nodes[0].awaitLayout()
		mustHaveCrashed(w, crashInElection(w, random, "vote request", raftVoteRequest))
		w.Check(EqualReplicas, Healthy)
	})
}

// A node that leads in a term which its disk lacks can win that term again after a crash, and then
// writes other entries with the same indexes and term.
func TestANodeDoesNotLeadBeforeItHasStoredItsTerm(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(3)(w)
		nodes := w.Nodes()
		before := nodes[0].awaitLayout()[0]
		leader, candidate := nodes[before.Leader-1], nodes[before.Leader%3]
		time.Sleep(time.Second) // the group becomes idle, so that the candidate has all entries

		synced := make(chan struct{})
		candidate.disk.FailWith(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSyncData && strings.HasPrefix(op.Path, dataDir+"/"+datadir.LogDir) {
				<-synced
			}
			return nil
		})
		transfer := api.Transfer{Group: before.Group, ID: candidate.Config.NodeID}
		await := operate(w, w.Random("scenario"), "transfer the leadership", []*Node{leader},
			request(http.MethodPost, "/api/cluster/transfer-leader", transfer))
		time.Sleep(100 * time.Millisecond)
		g := mustGet[[]api.Group](candidate, "/api/groups")[before.Group]
		close(synced)
		if g.Term != before.Term+1 || g.Role != "candidate" {
			w.Errorf("while its sync waits, %s is %s in term %d, want candidate in term %d", candidate.Name, g.Role, g.Term, before.Term+1)
		}
		await()
	})
}

func TestEntriesAndSnapshotsSurviveACrashJustAfterTheirAcknowledgement(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := w.AddSite("a", 3)
		s.AddJoiner()
		s.Start()
		w.AwaitReady()
		random := w.Random("scenario")
		for _, installed := range []bool{false, true} {
			s.Nodes[0].awaitLayout()
			mustHaveCrashed(w, crashInMove(w, random, installed))
		}
		clients := PlainQueues(w)
		mustHaveCrashed(w, crashInTraffic(w, random, s.Nodes, "an acknowledgement", raftAcknowledgement()))
		clients.AwaitProgress()
		clients.Finish()
		w.Check(EqualReplicas, Healthy)
	})
}

func TestAPairLosesNothingInCrashesJustAfterItsMessages(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(1, ByInvitation)(w)
		clients := Queues(w)
		for _, m := range []message{publisherConfirm, clientReply, standbyPosition, witnessWrite} {
			clients.AwaitProgress()
			mustHaveCrashed(w, crashAfter(w, w.Nodes(), m, 0, nothing))
			w.AwaitPair()
		}
		clients.Finish()
	})
}
