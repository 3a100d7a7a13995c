package transport

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// A link that loses packets stalls its connections for seconds, yet most handshakes pass. So a node compares handshakes
// on it with handshakes through a third node, and keeps to a detour while only the direct ones are late.

const (
	// handshakes is the number on each path in a comparison.
	handshakes     = 30
	handshakePause = 50 * time.Millisecond
	// The direct path is avoided if lateMin of its handshakes are late, and lateFactor more for each late one on the
	// detour. With less, a link would be blamed for a peer that loses packets on all its paths.
	lateMin    = 8
	lateFactor = 4
	// comparePause separates two comparisons that find no better path.
	comparePause = 2 * time.Second
)

// noteLate starts a comparison if the path is lossy, unless one is running.
func (p *pipe) noteLate() {
	if p.role != roleUrgent || !p.trips.lossy() || p.peer.comparing.Swap(true) {
		return
	}
	p.t.wait.Go(func() {
		defer panics.Recover(p.t.opts.Logger, panics.Peer, nil)
		defer p.peer.comparing.Store(false)
		if distance := p.trips.distance(); p.detourIsBetter(distance) {
			p.avoidDirect(distance)
		}
		task.Sleep(p.peer.ctx, comparePause)
	})
}

// detourIsBetter compares the direct path, whose round trip is distance, with one through a random third node.
func (p *pipe) detourIsBetter(distance time.Duration) bool {
	ids := p.t.forwarders(p.to)
	if len(ids) == 0 {
		return false
	}
	via := p.t.peer(ids[rand.IntN(len(ids))])
	if via == nil || via.urgent.trips.lateWithin(comparePause) {
		return false
	}
	late, needed := 0, lateMin
	for left := handshakes; left > 0 && late+left >= needed && task.Sleep(p.peer.ctx, handshakePause); left-- {
		if !p.punctual(via.id, 2*(distance+via.urgent.trips.distance())) {
			needed += lateFactor
		}
		if !p.punctual(0, distance) {
			late++
		}
	}
	return late >= needed
}

// avoidDirect moves the peer's connections to detours, until the direct path is sound or a detour fails.
func (p *pipe) avoidDirect(distance time.Duration) {
	p.t.opts.Logger.Warn("the direct path to a peer loses packets", "peer", p.to)
	p.peer.avoidsDirect.Store(true)
	defer p.peer.allowDirect()
	p.peer.bulk.hangUpDirect()
	p.peer.urgent.hangUpDirect()
	for sound := 0; sound < handshakes && p.peer.avoidsDirect.Load() && task.Sleep(p.peer.ctx, probeEvery); {
		sound++
		if !p.punctual(0, distance) {
			sound = max(sound-handshakes/3, 0) // a busy host makes a few late on any path
		}
	}
}

// hangUpDirect is hangUp, unless the connection is a detour already.
func (p *pipe) hangUpDirect() {
	p.mu.Lock()
	direct := p.via == 0
	p.mu.Unlock()
	if direct {
		p.hangUp()
	}
}

// allowDirect ends the avoidance of the direct path. After the loss of the third node, the quorum may depend on it.
func (p *peer) allowDirect() {
	if p.avoidsDirect.Swap(false) {
		p.bulk.redial.Wake()
		p.urgent.redial.Wake()
	}
}

// awaitAllowed waits while the direct path is avoided.
func (p *pipe) awaitAllowed(ctx context.Context) {
	for p.peer.avoidsDirect.Load() && ctx.Err() == nil {
		select {
		case <-p.redial:
		case <-ctx.Done():
		}
	}
}

// punctual reports whether a handshake with the peer, through the node via unless that is 0, takes no longer than its
// round trips explain. A late one is still completed, or the peer would log an error.
func (p *pipe) punctual(via uint64, roundTrip time.Duration) bool {
	const roundTrips = 4 // TCP, TLS, the peer secret and the greeting
	result := make(chan error, 1)
	p.t.wait.Go(func() {
		defer panics.Recover(p.t.opts.Logger, panics.Peer, nil)
		conn, _, err := p.t.dial(p.peer.ctx, p.to, via, roleDetour) // this role has no effect before its request
		if err == nil {
			_ = conn.Close()
		}
		result <- err
	})
	select {
	case err := <-result:
		return err == nil
	case <-time.After(lateBy + roundTrips*roundTrip):
		return false
	}
}
