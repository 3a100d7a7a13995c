package simulation

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestANodeWithAFullDiskStopsPromptlyAndLosesNothing(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 3, 1)
		traffic := startTrafficAt(s.Nodes, "", trickle("work"))
		traffic.AwaitProgress()
		n := s.awaitLeaderOf(1)
		makeRoom := n.fillDisk()
		n.awaitText("/api/problems", api.ProblemReadOnly)
		began := time.Now()
		n.Stop()
		w.wantWithin("stopping", time.Since(began), 10*time.Second)
		makeRoom()
		n.Start()
		w.AwaitReady()
		traffic.AwaitProgress()
		traffic.Finish()
		w.Check(EqualReplicas)
	})
}
