package simtest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/replication"
)

const (
	attachAt    = 1  // the index after which the primary's log begins
	readMax     = 20 // entries that a reader hands over at once
	readerPause = 12 // ticks without progress after which a reader restarts from the applied position
	ownValues   = 1_000_000
)

// source is the log of a simulated primary, which grows during the run. entries[i] has index
// attachAt+1+i.
type source struct {
	entries [][]byte // a nil element is one of Raft's empty entries
	values  []uint64
	stamp   int64
}

// last returns the index of the primary's newest entry.
func (s *source) last() uint64 { return attachAt + uint64(len(s.entries)) }

// grow appends an entry to the primary's log.
func (s *source) grow(n int) {
	if n%7 == 0 {
		s.entries = append(s.entries, nil)
		return
	}
	v := uint64(len(s.entries) + 1)
	s.values = append(s.values, v)
	s.stamp += 10
	e := binary.BigEndian.AppendUint64(nil, uint64(s.stamp))
	s.entries = append(s.entries, Codec().AppendBatch(e, 0, 0, 0, Value(v)))
}

// reader is one node's progress in reading the primary's log.
type reader struct {
	sent     uint64 // the last entry forwarded to the leader
	position uint64 // the replay position at the last check
	at       int    // the tick at which the position last advanced, or the reader restarted
}

// read forwards the primary's next entries to the group's leader.
func (n *simNode) read() {
	s, r := n.sim.source, &n.reader
	_, position, _ := n.machine.Standing()
	if position != r.position || r.sent < position {
		r.position = position
		r.at = n.sim.ticks
		r.sent = max(r.sent, position)
	} else if n.sim.ticks-r.at > readerPause {
		r.at = n.sim.ticks
		r.sent = position
	}
	from := r.sent + 1
	if from > s.last() || from > position+3*readMax {
		return
	}
	var list [][]byte
	for i := from; i <= s.last() && len(list) < readMax; i++ {
		list = append(list, Replay(i, s.entries[i-attachAt-1]))
	}
	if err := n.node.Group(0).Replay(from, list); err == nil {
		r.sent += uint64(len(list))
	} else if !errors.Is(err, replication.ErrNoLeader) {
		n.sim.fail("node %d: %v", n.id, err)
	}
}

// live does a standby node's work outside Raft: it attaches the group and reads from the primary.
// It also sends commands that a standby must refuse.
func (n *simNode) live() {
	g := n.node.Group(0)
	standby, _, since := n.machine.Standing()
	switch {
	case since > 0:
	case !standby:
		_ = g.ControlLocal(Attach(attachAt))
	default:
		if n.reads {
			n.read()
		}
		n.machine.SetDeadline(1)
	}
	if since == 0 {
		_ = g.Control(Codec().Tick())
		if err := g.Submit(Value(7), 1); !errors.Is(err, replication.ErrUnregistered) &&
			!(n.full && errors.Is(err, replication.ErrReadOnly)) {
			n.sim.fail("a standby's node %d takes commands: %v", n.id, err)
		}
	}
}

// NewStandby returns a cluster of n voters that is the standby of a simulated primary.
func NewStandby(seed uint64, n int) *Sim {
	s := newSim(seed)
	s.source = &source{stamp: 1_000_000}
	s.next = ownValues
	s.form(n)
	return s
}

// RunStandby injects faults for the given number of ticks while the primary's log grows. It then
// heals and checks the standby, promotes it, and checks that it accepts commands.
func (s *Sim) RunStandby(ticks int) error {
	for range ticks {
		if s.err != nil {
			return s.err
		}
		for range s.rng.IntN(8) {
			s.source.grow(s.rng.IntN(1000))
		}
		if s.rng.IntN(20) == 0 { // change which nodes read from the primary
			for _, id := range s.ids {
				s.nodes[id].reads = s.rng.IntN(2) == 0
			}
		}
		s.injectFault()
		s.tick(3)
	}
	s.heal()
	for _, n := range s.nodes {
		n.reads = true
	}
	s.until(1500, "the standby does not follow", s.caughtUp)
	if s.err == nil {
		s.err = s.checkStandby()
	}
	s.promote()
	s.settle(1500)
	for range 20 {
		s.tick(3)
	}
	s.settle(1500)
	if s.err != nil {
		return s.err
	}
	if err := s.check(); err != nil {
		return err
	}
	if m := s.nodes[s.ids[0]].machine; m.LeaderTerm() == 0 {
		return errors.New("no leader took office after the promotion")
	}
	if got := s.nodes[s.ids[0]].machine.Values(); !slices.Equal(got[:len(s.source.values)], s.source.values) ||
		len(got) == len(s.source.values) {
		return fmt.Errorf("the promoted cluster has %d values behind its source's %d, or others before", len(got), len(s.source.values))
	}
	return nil
}

func (s *Sim) until(ticks int, what string, done func() bool) {
	for range ticks {
		if s.err != nil || done() {
			return
		}
		if s.change.id != 0 {
			s.changeMembers()
		}
		s.tick(0)
	}
	s.fail("%s: %s", what, s.describe())
}

func (s *Sim) caughtUp() bool {
	for _, id := range s.ids {
		if _, at, _ := s.nodes[id].machine.Standing(); at != s.source.last() {
			return false
		}
	}
	return true
}

func (s *Sim) checkStandby() error {
	for _, id := range s.ids {
		m := s.nodes[id].machine
		switch {
		case !slices.Equal(m.Values(), s.source.values):
			return fmt.Errorf("node %d has %d values, its source %d, or others", id, m.Count(), len(s.source.values))
		case m.Own() > 0 || m.Ticks() > 0:
			return fmt.Errorf("node %d: the standby made %d entries and %d ticks of its own", id, m.Own(), m.Ticks())
		case s.nodes[id].open != nil:
			return fmt.Errorf("node %d of a standby is registered", id)
		case m.Stamp() != s.source.stamp:
			return fmt.Errorf("node %d is at stamp %d, its source at %d", id, m.Stamp(), s.source.stamp)
		}
	}
	return nil
}

// promote repeats the promotion command on one node until it takes effect.
func (s *Sim) promote() {
	n := s.nodes[s.ids[s.rng.IntN(3)]] // not the fourth member, which may be removed
	s.until(300, "the standby is not promoted", func() bool {
		_ = n.node.Group(0).ControlLocal(Promote())
		_, _, since := n.machine.Standing()
		return since > 0
	})
}
