package simnet

import (
	"io"
	"testing"
	"time"
)

func TestLostPacketsArriveAfterTimeoutsThatDouble(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		lift := p.LosePackets("a", "b", 0.25, 1)
		waits := map[time.Duration]int{}
		for range 1000 {
			began := time.Now()
			p.writeBytes(p.a, 1)
			_, err := io.ReadFull(p.b, make([]byte, 1))
			p.expect(err, nil)
			waits[time.Since(began)-delay]++
		}
		if waits[0] < 700 || waits[0] > 800 || waits[firstRetransmission] < 150 || waits[3*firstRetransmission] < 25 {
			t.Errorf("the packets have waited for %v", waits)
		}
		if !p.Limited("a", "b") || p.Limited("b", "a") {
			t.Error("the loss is not reported for its direction alone")
		}
		lift()
		for range 20 {
			p.writeBytes(p.a, 1)
			p.readsIn(p.b, 1, delay)
		}
	})
}
