package simulation

import (
	"testing"
	"time"
)

func TestTheStandbyTakesOverFromALostSiteWhichThenRejoins(t *testing.T) {
	Run(t, 3, func(w *World) {
		random := w.Random("scenario")
		ProtectedPair(3, Pick(random, []Link{ByInvitation, ByToken}))(w)
		lost, other := w.Sites[0], w.Sites[1]
		traffic := StartTraffic(w, QueueOptions())
		traffic.AwaitProgress()
		time.Sleep(Between(random, 0, time.Second))

		lose := Pick(random, []func(*Node){(*Node).Kill, (*Node).Crash, (*Node).PowerOff})
		for _, n := range lost.Nodes {
			lose(n)
		}
		time.Sleep(100 * time.Millisecond) // the clients receive the replies that are under way
		traffic.History.LoseSite()
		w.Await("the standby takes over", func() error {
			return w.Operator.Get(other.Nodes[0], "/health/active", nil)
		})
		traffic.AwaitProgress()

		lost.Start()
		w.AwaitProtected(other)
		traffic.AwaitProgress()
		traffic.Finish()
		w.Check(EqualReplicas, Healthy)
	})
}
