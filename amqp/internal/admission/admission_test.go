package admission

import (
	"net"
	"sync"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
	"github.com/understudy-mq/understudy/internal/replay"
)

func address(last byte) fair.Source {
	return fair.SourceOf(&net.TCPAddr{IP: net.IPv4(192, 0, 2, last)})
}

// processor is a model of one core on which each admitted connection takes a fixed time.
type processor struct {
	cost time.Duration

	mu      sync.Mutex
	idle    time.Time     // when the admitted work ends
	longest time.Duration // that a connected client would have waited
}

func (p *processor) gauge() (runnable, processors int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int(max(time.Until(p.idle), 0) / p.cost), 1
}

func (p *processor) admit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := max(time.Until(p.idle), 0) + p.cost
	p.idle = time.Now().Add(wait)
	p.longest = max(p.longest, wait)
}

func TestAStormIsAdmittedAtThePaceOfTheProcessor(t *testing.T) {
	const clients = 2000
	for _, cost := range []time.Duration{300 * time.Microsecond, 2 * time.Millisecond} {
		replay.Test(t, func(t *testing.T) {
			p := &processor{cost: cost}
			g := New(ArrivalInterval, p.gauge)
			began := time.Now()
			var storm sync.WaitGroup
			for range clients {
				storm.Go(func() {
					g.Wait(address(1), nil)
					p.admit()
				})
			}
			storm.Wait()
			if took := time.Since(began); p.longest > 250*time.Millisecond || took > clients*cost*11/10 {
				t.Errorf("at %v each: the storm took %v, and others waited %v", cost, took, p.longest)
			}
		})
	}
}

func TestAnOverloadedNodeAdmitsEveryAddressAtTheGuaranteedPace(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		g := New(ArrivalInterval, func() (runnable, processors int) { return 1000, 1 })
		began := time.Now()
		var storm sync.WaitGroup
		for range 250 {
			storm.Go(func() { g.Wait(address(1), nil) })
		}
		time.Sleep(time.Second)
		g.Wait(address(2), nil)
		if waited := time.Since(began) - time.Second; waited > 3*ArrivalInterval {
			t.Errorf("another address has waited %v", waited)
		}
		storm.Wait()
		if took := time.Since(began); took.Round(100*time.Millisecond) != 2*time.Second {
			t.Errorf("the storm took %v", took)
		}
	})
}
