package crowd

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/replay"
)

func address(last byte) fair.Source {
	return fair.SourceOfIP(netip.AddrFrom4([4]byte{192, 0, 2, last}))
}

// processor is a model of one core that works in order of arrival.
type processor struct {
	mu   sync.Mutex
	idle time.Time // when its work ends
}

// add returns the time until the new work is done.
func (p *processor) add(work time.Duration) (wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait = max(time.Until(p.idle), 0) + work
	p.idle = time.Now().Add(wait)
	return wait
}

func (p *processor) lap() (processors int) {
	time.Sleep(p.add(0))
	return 1
}

// A pace in connections a second would overload the processor at the highest cost, and leave it idle at the lowest.
func TestAStormFillsTheProcessorButDelaysOthersByOnePortionAtAnyCost(t *testing.T) {
	const clients = 2000
	for _, cost := range []time.Duration{10 * time.Microsecond, time.Millisecond, 50 * time.Millisecond} {
		replay.Test(t, func(t *testing.T) {
			var p processor
			g := NewGate(p.lap)
			began := time.Now()
			var storm sync.WaitGroup
			for range clients {
				storm.Go(func() {
					g.Wait(address(1), nil)
					if wait := p.add(cost); wait > 2*GatePortion*cost { // a lap can begin before its portion has run
						t.Errorf("at %v each: a connected client would wait %v", cost, wait)
					}
				})
			}
			storm.Wait()
			if took := time.Since(began); took > clients*cost {
				t.Errorf("at %v each: the storm took %v", cost, took)
			}
		})
	}
}

func TestAnotherAddressPassesAStormInTheNextLap(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		g := NewGate(slowLap)
		var storm sync.WaitGroup
		for range 100 * GatePortion {
			storm.Go(func() { g.Wait(address(1), nil) })
		}
		time.Sleep(lapTime / 2)
		began := time.Now()
		g.Wait(address(2), nil)
		if waited := time.Since(began); waited > lapTime {
			t.Errorf("another address has waited %v", waited)
		}
		storm.Wait()
	})
}
