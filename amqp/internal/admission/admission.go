package admission

import (
	"encoding/binary"
	"hash/crc32"
	"net/netip"
	"time"

	"github.com/understudy-mq/understudy/internal/fair"
)

const (
	// ArrivalInterval and LossInterval are the guaranteed paces of new and of lost connections. Losses
	// are faster, because other clients wait for their messages and queues.
	ArrivalInterval = 10 * time.Millisecond
	LossInterval    = 2 * time.Millisecond
	// guaranteedBurst is the number to which unused guaranteed admissions add up.
	guaranteedBurst = 50
	// sampleInterval is the pause before each reading of the gauge. The work of the connections that
	// were admitted last becomes visible meanwhile.
	sampleInterval = time.Millisecond
	// runnableTarget is the number of waiting goroutines for each processor that admissions may cause.
	runnableTarget = 4
)

// Gate admits connections to some work. A nil Gate admits them at once.
type Gate struct {
	gauge    func() (runnable, processors int)
	interval time.Duration
	front    *fair.Turns // has one turn, whose holder owns the fields below

	due   time.Time // the time of the next guaranteed admission
	spare int       // the admissions that the last reading still allows
}

// New returns a Gate that admits one connection in each interval under any load, and more as gauge
// allows. It returns nil if gauge is nil.
func New(interval time.Duration, gauge func() (runnable, processors int)) *Gate {
	if gauge == nil {
		return nil
	}
	return &Gate{gauge: gauge, interval: interval, front: fair.NewTurns(1)}
}

// Wait returns when a connection is admitted, or when cancel is closed.
func (g *Gate) Wait(from fair.Source, cancel <-chan struct{}) {
	if g == nil {
		return
	}
	turn := g.front.Ask(from)
	defer turn.Release()
	if !turn.Wait(cancel) {
		return
	}
	for !g.take(time.Now()) {
		time.Sleep(sampleInterval)
		runnable, processors := g.gauge()
		g.spare = runnableTarget*processors - runnable
	}
}

// WaitAs is Wait for connections that take turns by a name, such as their vhost's.
func (g *Gate) WaitAs(name string) {
	var address [4]byte
	binary.BigEndian.PutUint32(address[:], crc32.ChecksumIEEE([]byte(name)))
	g.Wait(fair.SourceOfIP(netip.AddrFrom4(address)), nil)
}

// take uses up one admission, and reports whether there was any.
func (g *Gate) take(now time.Time) bool {
	if oldest := now.Add(-guaranteedBurst * g.interval); g.due.Before(oldest) {
		g.due = oldest
	}
	if g.due.Before(now) {
		g.due = g.due.Add(g.interval)
		return true
	}
	g.spare--
	return g.spare >= 0
}
