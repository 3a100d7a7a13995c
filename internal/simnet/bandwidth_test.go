package simnet

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// perSecond is the bandwidth of these tests.
const perSecond = 4 * packetBytes

// another returns a second connection from "a" to "b".
func (p pair) another() (a, b net.Conn) {
	l, err := p.Host("b").Listen("tcp", ":81")
	p.expect(err, nil)
	a, err = p.Host("a").DialContext(p.t.Context(), "tcp", "b:81")
	p.expect(err, nil)
	b, err = l.Accept()
	p.expect(err, nil)
	return a, b
}

func (p pair) writeBytes(c net.Conn, count int) { p.write(c, strings.Repeat("x", count)) }

// readsIn expects that a number of bytes takes exactly the given time to arrive.
func (p pair) readsIn(c net.Conn, count int, want time.Duration) {
	p.t.Helper()
	began := time.Now()
	_, err := io.ReadFull(c, make([]byte, count))
	p.expect(err, nil)
	if took := time.Since(began); took != want {
		p.t.Fatalf("%d bytes took %v, want %v", count, took, want)
	}
}

func TestConnectionsOfOneDirectionShareItsBandwidth(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		a, b := p.another()
		p.LimitBandwidth("a", "b", perSecond)
		if !p.Limited("a", "b") || p.Limited("b", "a") {
			t.Error("the limit is not reported for its direction alone")
		}
		p.writeBytes(p.a, 2*perSecond)
		p.writeBytes(a, perSecond)
		p.writeBytes(p.b, perSecond)
		p.readsIn(p.a, perSecond, delay)
		p.readsIn(p.b, perSecond, time.Second)
		p.readsIn(b, perSecond, 2*time.Second)

		time.Sleep(time.Minute) // an idle path saves no bandwidth for later
		p.writeBytes(a, perSecond)
		p.readsIn(b, perSecond, time.Second+delay)
	})
}

func TestQueuedDataFollowsTheLowestCurrentLimit(t *testing.T) {
	withPair(t, func(_ *testing.T, p pair) {
		liftHigh := p.LimitBandwidth("a", "b", 2*perSecond)
		liftLow := p.LimitBandwidth("a", "b", perSecond)
		p.writeBytes(p.a, 10*perSecond)
		p.readsIn(p.b, perSecond, time.Second+delay)
		liftLow()
		liftLow()
		p.readsIn(p.b, 2*perSecond, time.Second+delay)
		time.AfterFunc(time.Millisecond, liftHigh)
		p.readsIn(p.b, 7*perSecond, time.Millisecond+delay)
	})
}

func TestDataThatACutHeldUpStillNeedsBandwidth(t *testing.T) {
	withPair(t, func(_ *testing.T, p pair) {
		p.LimitBandwidth("a", "b", perSecond)
		heal := p.Cut("a", "b")
		p.writeBytes(p.a, perSecond)
		time.Sleep(time.Minute)
		heal()
		p.readsIn(p.b, perSecond, time.Second+delay)
	})
}

func TestDataForAClosedConnectionNeedsNoBandwidth(t *testing.T) {
	withPair(t, func(_ *testing.T, p pair) {
		a, b := p.another()
		p.LimitBandwidth("a", "b", perSecond)
		p.writeBytes(p.a, 10*perSecond)
		p.writeBytes(a, perSecond)
		p.expect(p.b.Close(), nil)
		p.readsIn(b, perSecond, time.Second+delay)
	})
}
