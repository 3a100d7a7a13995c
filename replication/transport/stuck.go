package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/panics"
	"github.com/understudy-mq/understudy/internal/task"
)

// With a wrong MTU, small packets pass and large ones do not. Heartbeats would then keep a leader in office
// that can commit nothing. So a peer whose bulk connection is stuck is cut off altogether, until a large
// frame passes again. Elections, detours and readiness then treat the fault like any other partition.

const (
	// A receiver that gets bytes sends a pong at least this often, because a ping may wait behind much data.
	progressEvery = 500 * time.Millisecond
	// stuckAfter is the time without a pong after which a bulk connection is stuck, if the urgent one has pongs.
	stuckAfter = pingEvery + 1500*time.Millisecond
	// cutAfter is the time in which a new connection or a detour can replace a stuck one unnoticed.
	cutAfter = time.Second
	// lossyCutAfter replaces cutAfter while small packets are late too. Several new connections are tried in that time.
	lossyCutAfter = 15 * time.Second
	// probeEvery is the interval of the small pings that tell a wrong MTU from random loss.
	probeEvery = 250 * time.Millisecond
	// largePingBytes fills at least one packet, even a jumbo frame.
	largePingBytes = 9 << 10
	// Of this many pings, one is large. Otherwise an idle path would count as sound until a node's loss needs it.
	largePingEvery = 10
)

// The flags of pings and pongs are sent as the frame's group.
const (
	pingAsksCheck     = 1 << iota // the receiver should send a large ping to each of its peers
	pongShowsProgress             // set in every pong, from feature.FloorRelease on
	pongAnswersLarge
)

var (
	errStuck   = errors.New("small packets reach the peer, but data does not: check the MTU of the network, and its packet loss")
	errSkipped = errors.New("frames were dropped while the peer was cut off")
)

// OlderRelease is part of the reason for refusing a peer that is too old.
const OlderRelease = "runs a release older than " + feature.FloorRelease

var errOlder = fmt.Errorf("%w: the peer %s: stop all nodes, back them up, and upgrade them together", ErrRefused, OlderRelease)

var largePing = Frame{Kind: kindPing, Payload: make([]byte, largePingBytes)}

// ping returns a connection's ping with a number, which counts from 1.
func (p *pipe) ping(number int) Frame {
	if p.role == roleBulk && number%largePingEvery == 0 {
		return largePing
	}
	return Frame{Kind: kindPing, Group: p.t.stamp()}
}

// stall is the time from a stuck bulk connection until a large ping has passed on a direct one.
type stall struct {
	proven   atomic.Bool // random loss does not explain it
	replaced atomic.Bool // another connection carries the data, perhaps a detour
	ended    atomic.Bool
}

func (s *stall) lasts() bool { return s != nil && !s.ended.Load() }

// stuckness is what a node knows about the passage of data to a peer.
type stuckness struct {
	stall      atomic.Pointer[stall] // the latest, if any
	urgentPong atomic.Pointer[time.Time]
	older      atomic.Bool // the last dial has failed with errOlder
}

// cut reports whether no frame may pass either way.
func (s *stuckness) cut() bool {
	stall := s.stall.Load()
	return s.older.Load() || (stall != nil && stall.proven.Load() && !stall.replaced.Load())
}

// noteConnected follows each new bulk connection.
func (s *stuckness) noteConnected() {
	if stall := s.stall.Load(); stall != nil {
		stall.replaced.Store(true)
	}
}

// CutOff reports whether no frame passes to or from a peer, because it is too old, or it is Stuck and no detour
// carries its data.
func (t *Transport) CutOff(id uint64) bool {
	p := t.peer(id)
	return p != nil && p.cut()
}

// Stuck reports whether small packets have reached a peer directly, while its data has not.
func (t *Transport) Stuck(id uint64) bool {
	p := t.peer(id)
	if p == nil {
		return false
	}
	s := p.stall.Load()
	return s.lasts() && s.proven.Load()
}

// readPongs returns when the connection fails, or its pongs stop.
func (p *pipe) readPongs(conn net.Conn, fr *frameReader) error {
	last := time.Now()
	for wait := silenceMax; ; {
		flags, err := readPong(conn, fr, last.Add(wait))
		switch {
		case err == nil && p.role == roleUrgent:
			last = time.Now()
			p.notePong(flags)
			p.peer.urgentPong.Store(new(last))
		case err == nil:
			last = time.Now()
			p.notePong(flags)
			wait = stuckAfter
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return err
		case wait < silenceMax && p.peer.urgent.trips.lossy(): // TCP's next attempt is likelier to pass than a handshake
			wait = silenceMax
		case p.role == roleBulk && p.peer.answeredSince(last.Add(stuckAfter-pingEvery)):
			return errStuck
		case wait < silenceMax: // the whole peer is silent, for example because its process is paused
			wait = silenceMax
		default:
			return err
		}
	}
}

func readPong(conn net.Conn, fr *frameReader, deadline time.Time) (flags uint64, err error) {
	if err := conn.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	f, err := fr.next()
	if err == nil && f.Kind != kindPong {
		err = errUnexpected
	}
	return f.Group, err
}

func (s *stuckness) answeredSince(at time.Time) bool {
	last := s.urgentPong.Load()
	return last != nil && last.After(at)
}

// noteStuck begins a stall. It also has all nodes check their own paths, because an idle follower would not
// notice the fault, and would refuse its vote.
func (p *pipe) noteStuck() {
	s := new(stall)
	p.peer.stall.Store(s)
	p.t.toEachPeer(Frame{Kind: kindPing, Group: pingAsksCheck, Urgent: true})
	p.t.wait.Go(func() {
		defer panics.Recover(p.t.opts.Logger, panics.Peer, nil)
		if !p.prove(s) {
			return
		}
		s.proven.Store(true)
		if s.replaced.Load() {
			return
		}
		p.t.opts.Logger.Warn("a peer counts as unreachable", "peer", p.to, "error", errStuck)
		p.peer.urgent.hangUp() // the peer need not wait for an election timeout either
		if p.t.opts.HungUp != nil {
			p.t.opts.HungUp(p.to)
		}
	})
}

// prove sends small pings during a stall, and reports whether the stall outlasts what random loss explains. Loss also
// stalls a connection for seconds, and a cut for that would depose one leader after the other on a lossy network.
func (p *pipe) prove(s *stall) bool {
	small := &p.peer.urgent.trips
	for began := time.Now(); ; {
		sent := time.Now()
		p.t.Send(p.to, Frame{Kind: kindPing, Group: p.t.stamp(), Urgent: true})
		if !task.Sleep(p.peer.ctx, probeEvery) || p.peer.stall.Load() != s || !s.lasts() {
			return false
		}
		punctual := p.peer.answeredSince(sent) && !small.lateWithin(stuckAfter+cutAfter) && !small.lossy()
		if waited := time.Since(began); waited >= lossyCutAfter || (punctual && waited >= cutAfter) {
			return true
		}
	}
}

func (t *Transport) toEachPeer(f Frame) {
	for _, id := range t.peerIDs() {
		t.Send(id, f)
	}
}

// dial connects to the peer, through the node via unless that is 0. After a stuck connection, the new one must
// carry a large ping. Otherwise each small handshake would end the cut.
func (p *pipe) dial(ctx context.Context, via uint64) (net.Conn, *frameReader, error) {
	conn, fr, err := p.t.dial(ctx, p.to, via, p.role)
	s := p.peer.stall.Load()
	stuck := p.role == roleBulk && s.lasts()
	if err != nil {
		if stuck && via == 0 && !p.peer.answeredSince(time.Now().Add(-silenceMax)) { // the peer is simply down
			s.ended.Store(true)
		}
		return nil, nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	err = checkRelease(conn, fr)
	p.peer.older.Store(errors.Is(err, errOlder))
	if err == nil && stuck {
		err = passLargePing(conn, fr)
	}
	if err != nil {
		_ = conn.Close()
		return nil, nil, err
	}
	if stuck && via == 0 {
		s.ended.Store(true)
	}
	return conn, fr, nil
}

// checkRelease returns errOlder for a peer that cannot read feature.Floor. Only its pongs show that. Nothing else may
// be sent to it: this node raises a group to the floor as it registers, which would stop all the older replicas.
func checkRelease(conn net.Conn, fr *frameReader) error {
	if err := writePing(conn, Frame{Kind: kindPing}); err != nil {
		return err
	}
	flags, err := readPong(conn, fr, time.Now().Add(handshakeTime))
	if err == nil && flags&pongShowsProgress == 0 {
		return errOlder
	}
	return err
}

func passLargePing(conn net.Conn, fr *frameReader) error {
	err := writePing(conn, largePing)
	for flags := uint64(0); err == nil && flags&pongAnswersLarge == 0; {
		flags, err = readPong(conn, fr, time.Now().Add(stuckAfter))
	}
	if err != nil {
		return fmt.Errorf("%w (%w)", errStuck, err)
	}
	return nil
}

func writePing(conn net.Conn, ping Frame) error {
	return errors.Join(conn.SetWriteDeadline(time.Now().Add(writeMax)), writeFrame(conn, ping))
}

// ponger reads an incoming connection, and tells its sender that bytes arrive.
type ponger struct {
	conn    net.Conn
	bulk    bool // an urgent connection only answers pings
	ponged  time.Time
	traffic *atomic.Uint64
}

// Read sends the pong for the bytes of the previous call, unless those were a ping, which has had its own.
func (p *ponger) Read(b []byte) (int, error) {
	now := time.Now()
	if p.bulk && now.Sub(p.ponged) >= progressEvery {
		if err := p.pong(0); err != nil {
			return 0, err
		}
	}
	if err := p.conn.SetReadDeadline(now.Add(silenceMax)); err != nil {
		return 0, err
	}
	n, err := p.conn.Read(b)
	p.traffic.Add(uint64(n))
	return n, err
}

func (p *ponger) pong(flags uint64) error {
	p.ponged = time.Now()
	if err := p.conn.SetWriteDeadline(p.ponged.Add(writeMax)); err != nil {
		return err
	}
	return writeFrame(p.conn, Frame{Kind: kindPong, Group: pongShowsProgress | flags})
}

func (t *Transport) answerPing(p *ponger, ping Frame) error {
	if ping.Group&pingAsksCheck != 0 {
		t.toEachPeer(largePing)
	}
	if len(ping.Payload) > 0 {
		return p.pong(pongAnswersLarge)
	}
	return p.pong(ping.Group >> pingFlagBits << pingFlagBits)
}
