package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// Of every eight seeds, one has a single site, two fail over to an asynchronous standby, and five to a
// synchronous one. Nodes fail before and after the failover.
func TestMessageGroupsKeepTheirOrderThroughFailures(t *testing.T) {
	RunVariants(t, 3, func(w *World) {
		random := w.Random("scenario")
		sizes := Pick(random, [][2]int{{1, 1}, {3, 1}, {3, 1}, {1, 3}})
		switch w.seed % 8 {
		case 0:
			Cluster(3)(w)
		case 2, 6:
			ByToken(w, w.AddSite("a", sizes[0]), w.AddSite("b", sizes[1]))
			w.AwaitReady()
		default:
			protectedSites(w, sizes[0], sizes[1], ByToken)
		}
		g := startGroups(w)
		w.workloads = []Clients{g}
		g.AwaitProgress()
		g.await("a consumer has timed out", func(*groupHistory) error { // the loss of a node delays the next ones
			if g.timeouts == 0 {
				return errors.New("none has")
			}
			return nil
		})
		disturbPrimary(w, random)
		if twoSites(w) {
			failOver(w, random)
		}
		disturbPrimary(w, random)
		g.await("the message groups have been put to the test", func(h *groupHistory) error {
			if n := h.count(); n.redeliveries < 5 || n.handOvers < 20 || n.keptBySessions == 0 {
				return fmt.Errorf("the counts are %+v, with %d timeouts", n, g.timeouts)
			}
			return nil
		})
		g.Finish()
	})
}

// disturbPrimary lets nodes of the primary fail, at times during the move of a vhost.
func disturbPrimary(w *World, random *rand.Rand) {
	w.target = primaryNodes(w)[0].Site
	faults := []Fault{KillNode, CrashNode, PowerOffNode, PowerOffZone}
	if severalNodes(w) {
		faults = append(faults, IsolateNode, ResetConnections, StopNode)
	}
	endMove := nothing
	if random.IntN(4) == 0 {
		endMove = MoveVhost(w, random)
	}
	time.Sleep(Between(random, 0, time.Second))
	end := Pick(random, faults)(w, random)
	time.Sleep(Between(random, 0, 3*time.Second))
	end()
	endMove()
	w.awaitProgress()
}

// failOver replaces the primary by its standby. An asynchronous standby misses the last moments.
func failOver(w *World, random *rand.Rand) {
	w.AwaitPair()
	w.Check(vhostMovesEnded)
	primary, before, err := w.FindPrimary()
	w.Must("find the primary", err)
	if withWitness(w) {
		w.AwaitProtected(primary.Site)
		time.Sleep(Between(random, 0, time.Second))
		if random.IntN(3) == 0 {
			primary.Site.isolate()
		} else {
			primary.Site.lose(random)
		}
		w.AwaitTakeover(primary.Site.Other())
		w.awaitProgress()
	} else {
		CutSites(w, random)
		time.Sleep(Between(random, 0, time.Second))
		LosePrimaryAndPromote(w, random)
	}
	_, after, err := w.FindPrimary()
	if err == nil && after.Generation <= before.Generation {
		err = errors.New("the standby was not promoted")
	}
	w.Must("fail over", err)
}
