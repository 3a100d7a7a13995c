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

const lapTime = 10 * time.Millisecond

func slowLap() (processors int) {
	time.Sleep(lapTime)
	return 1
}

func TestOnePortionIsWokenInEachLapHoweverLongThatTakes(t *testing.T) {
	const laps = 5
	replay.Test(t, func(t *testing.T) {
		ended := make(chan int)
		l := New[string](func() (processors int) { return <-ended })
		var woken counter
		for range 2 * laps * Portion {
			l.Add("fleet", &Waiter{}, &woken)
		}
		for lap := range laps {
			if n := woken.after(time.Hour); n != (1+2*lap)*Portion {
				t.Errorf("%d were woken in %d laps on two processors", n, lap)
			}
			ended <- 2
		}
	})
}

func TestAnotherLaneIsInTheNextPortion(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		l := New[string](slowLap)
		var fleet, neighbour counter
		for range 20 * Portion {
			l.Add("fleet", &Waiter{}, &fleet)
		}
		l.Add("neighbour", &Waiter{}, &neighbour)
		if neighbour.after(lapTime) != 1 {
			t.Error("the neighbour still waits")
		}
		fleet.after(time.Second)
	})
}

func TestAWaiterIsWokenOnceAfterItsLastAdd(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		l := New[string](slowLap)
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
		l := New[string](slowLap)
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
