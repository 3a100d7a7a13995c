package fair

import (
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func peer(i int) net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, byte(i)), Port: 1} }

func source(i int) Source { return SourceOf(peer(i)) }

func TestASourceIsAnAddressOrTheFirstHalfOfAnIPv6Address(t *testing.T) {
	for address, want := range map[string]string{
		"192.0.2.1:1": "192.0.2.1/32", "[::ffff:192.0.2.1]:2": "192.0.2.1/32", "[2001:db8::1:2%eth0]:1": "2001:db8::/64",
	} {
		if got := SourceOf(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))); got.String() != want {
			t.Errorf("the source of %s is %s, want %s", address, got, want)
		}
	}
	if SourceOf(nil) != (Source{}) || SourceOf(&net.UnixAddr{Name: "socket"}) != (Source{}) {
		t.Error("a peer without an IP address has a source of its own")
	}
}

func TestSourcesAlternateAndEachIsServedInOrder(t *testing.T) {
	turns := NewTurns(1)
	var asked []*Turn
	for _, from := range []int{1, 1, 1, 1, 2, 2, 3, 3} {
		asked = append(asked, turns.Ask(source(from)))
	}
	asked[7].Release()
	for _, next := range []int{0, 4, 6, 1, 5, 2, 3} {
		if !asked[next].Granted() || turns.held.total != 1 {
			t.Fatalf("request %d does not have the only turn", next)
		}
		asked[next].Release()
		asked[next].Release()
	}
	if asked[7].Granted() || len(turns.held.bySource)+len(turns.waiting.bySource)+len(turns.next.ranks) > 0 {
		t.Errorf("a cancelled request was granted, or sources are left: %+v", turns)
	}
}

func TestAFreeTurnGoesToTheSourceThatHoldsTheFewest(t *testing.T) {
	turns := NewTurns(4)
	var asked []*Turn
	for _, from := range []int{1, 1, 1, 2, 1, 2, 2} {
		asked = append(asked, turns.Ask(source(from)))
	}
	asked[3].Release()
	asked[5].Release()
	if asked[4].Granted() || !asked[6].Granted() {
		t.Error("the source with three turns got a fourth while one without a turn waited")
	}
}

func TestAWaitEndsWhenItIsCancelledUnlessTheTurnIsFree(t *testing.T) {
	turns := NewTurns(1)
	cancelled := make(chan struct{})
	close(cancelled)
	if !turns.Ask(source(1)).Wait(cancelled) || turns.Ask(source(2)).Wait(cancelled) {
		t.Error("want only the first of two requests granted")
	}
}

// crowd is clients that ask for revocable turns.
type crowd struct {
	sync.WaitGroup
	turns   *Turns
	revoked atomic.Int32
}

// arrive starts n clients of a source, each of which needs its turn for some time.
func (c *crowd) arrive(from, n int, needs time.Duration) {
	for range n {
		revoked := make(chan struct{})
		turn := c.turns.AskRevocable(source(from), func() { close(revoked) })
		c.Go(func() {
			defer turn.Release()
			turn.Wait(nil)
			select {
			case <-time.After(needs):
			case <-revoked:
				c.revoked.Add(1)
			}
		})
	}
}

func TestStalledTurnsAreRevokedOnlyAsFarAsAnotherSourceNeedsThem(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		c := crowd{turns: NewTurns(100)}
		c.arrive(1, 300, 10*time.Second)
		began := time.Now()
		for _, want := range []time.Duration{grace, grace + interval} {
			turn := c.turns.AskRevocable(source(2), func() { t.Error("the only turn of a source was revoked") })
			turn.Wait(nil)
			if waited := time.Since(began); waited != want {
				t.Errorf("another source got a turn after %v, want %v", waited, want)
			}
			turn.Release()
		}
		c.Wait()
		if n := c.revoked.Load(); n != 2 {
			t.Errorf("%d turns were revoked, want 2", n)
		}
	})
}

func TestNoTurnOfASlowFleetIsRevoked(t *testing.T) {
	for name, arrive := range map[string]func(*crowd){
		"one source": func(c *crowd) { c.arrive(1, 10_000, 5*time.Second) },
		"a source for each turn": func(c *crowd) {
			for from := range 250 {
				c.arrive(from, 1, 5*time.Second)
			}
		},
		"two sources, while turns become free": func(c *crowd) {
			for range 200 {
				c.arrive(1, 1, 2*time.Second)
				time.Sleep(10 * time.Millisecond)
			}
			c.arrive(1, 1000, 2*time.Second)
			c.arrive(2, 1000, 2*time.Second)
		},
	} {
		replay.Test(t, func(t *testing.T) {
			c := crowd{turns: NewTurns(200)}
			arrive(&c)
			c.Wait()
			if n := c.revoked.Load(); n > 0 {
				t.Errorf("%s: %d turns were revoked", name, n)
			}
		})
	}
}
