package crowd

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// counter counts its wake-ups.
type counter struct{ atomic.Int32 }

func (c *counter) Wake() { c.Add(1) }

func (c *counter) after(pause time.Duration) int {
	time.Sleep(pause)
	synctest.Wait()
	return int(c.Load())
}

func idle() (runnable, processors int) { return 0, 1 }

func TestWaitersAreWokenInPortionsAsTheProcessorsAllow(t *testing.T) {
	const waiters = 20 * Portion
	replay.Test(t, func(t *testing.T) {
		var runnable atomic.Int32
		runnable.Store(1000)
		l := New[string](func() (int, int) { return int(runnable.Load()), 1 })
		var woken counter
		for range waiters {
			l.Add("fleet", &Waiter{}, &woken)
		}
		if n := woken.after(calmReadings*calmInterval - 1); n != Portion {
			t.Errorf("a busy node has woken %d at once", n)
		}
		if n := woken.after(1); n != 2*Portion {
			t.Errorf("a node that stays busy has woken %d, want a second portion", n)
		}
		runnable.Store(0)
		if n := woken.after(waiters / Portion * calmInterval); n != waiters {
			t.Errorf("an idle node has woken only %d", n)
		}
	})
}

func TestAnotherLaneIsInTheNextPortion(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		l := New[string](idle)
		var fleet, neighbour counter
		for range 20 * Portion {
			l.Add("fleet", &Waiter{}, &fleet)
		}
		l.Add("neighbour", &Waiter{}, &neighbour)
		if neighbour.after(calmInterval) != 1 {
			t.Error("the neighbour still waits")
		}
		fleet.after(time.Second)
	})
}

func TestAWaiterIsWokenOnceAfterItsLastAdd(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		l := New[string](idle)
		var woken counter
		var place Waiter
		for range 3 * Portion {
			l.Add("", &place, &woken)
		}
		if n := woken.after(time.Second); n != Portion+1 {
			t.Errorf("%d wake-ups, want a portion at once and one for the rest", n)
		}
		l.Add("", &place, &woken)
		if n := woken.after(0); n != Portion+2 {
			t.Errorf("%d wake-ups, want another from the rest of the last portion", n)
		}
	})
}

func TestWaitingAllocatesNothing(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		l := New[string](idle)
		var woken counter
		places := make([]Waiter, 1001)
		add := func() {
			l.Add("fleet", &places[0], &woken)
			places = places[1:]
		}
		if n := testing.AllocsPerRun(len(places)-1, add); n > 0 {
			t.Errorf("each waiter takes %v allocations", n)
		}
		woken.after(time.Second)
	})
}
