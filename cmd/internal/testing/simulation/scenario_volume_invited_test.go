package simulation

import "testing"

func TestAnInvitedNodeWithANewVolumeReturnsWhileItsSiteIsThePrimary(t *testing.T) {
	Run(t, 1, func(w *World) {
		ProtectedPair(3, ByInvitation)(w)
		w.Sites[0].contact().storeWork(3)
		n := w.Sites[1].contact()
		w.Await("the switchover", func() error { return switchoverCommand(n) })
		w.AwaitPair()
		n.Kill()
		emptiedVolume(n, nil)()
		n.Start()
		w.AwaitReady()
		n.awaitWork(3)
	})
}
