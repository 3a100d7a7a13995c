package faulttest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/replication"
)

const (
	standbyName  = "a standby"
	standbyReads = 64 << 10 // bytes per read
)

// place is a standby's position in a group's log.
type place struct{ index, term, hash uint64 }

// standby imitates a standby cluster: it reads the log from any node. Only one goroutine may use
// it.
type standby struct {
	absent bool // there is no standby: no log is retained or read
	prints *prints
	at     map[uint64]place
	// steady has the nodes that have retained their logs since they learned the standby's position.
	// The value is the number of snapshots that the node had installed at that time.
	steady map[uint64]int64
}

func newStandby(absent bool, p *prints) *standby {
	return &standby{absent: absent, prints: p, at: map[uint64]place{}, steady: map[uint64]int64{}}
}

// lost records that a node may no longer have the retained log, because it lost power or was
// removed.
func (s *standby) lost(node uint64) { delete(s.steady, node) }

// hold makes all nodes retain their logs from the standby's position on.
func (s *standby) hold(nodes map[uint64]*node) {
	clear(s.steady)
	if s.absent {
		return
	}
	for id, n := range nodes {
		for group, at := range s.at {
			n.raft.Hold(standbyName, 1, group, at.index)
		}
		s.steady[id] = n.installs.Load()
	}
}

// attach starts the standby at a node's current position in every group.
func (s *standby) attach(n *node) error {
	for _, group := range groups {
		if err := s.seed(n, group); err != nil {
			return err
		}
	}
	return nil
}

// seed sets the standby's position in a group to the node's last applied entry.
func (s *standby) seed(n *node, group uint64) error {
	return waitFor("a group stands still for a moment", func() bool {
		index, hash := n.states[group].RollingHash()
		same, term := n.states[group].Applied()
		s.at[group] = place{index, term, hash}
		return same == index
	})
}

// catchUp reads each log to its end from any node, and advances the retention. It fails if a node
// has lost entries that it had to retain.
func (s *standby) catchUp(nodes map[uint64]*node, rng *rand.Rand) error {
	if s.absent {
		return nil
	}
	ids := slices.Sorted(maps.Keys(nodes))
	for _, group := range groups {
		rng.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		read := false
		for _, id := range ids {
			ok, err := s.read(nodes[id], group)
			if err != nil {
				return err
			}
			read = read || ok
		}
		if !read { // no remaining node was required to retain these entries
			if err := s.seed(nodes[ids[0]], group); err != nil {
				return err
			}
		}
	}
	s.hold(nodes)
	return nil
}

// read reads a group's log from a node to its end. It returns false if the node no longer has the
// next entry and was not required to retain it.
func (s *standby) read(n *node, group uint64) (ok bool, err error) {
	for {
		at := s.at[group]
		r, err := n.raft.Group(group).ReadLink(at.index, at.term, at.hash, standbyReads)
		if err != nil {
			return false, fmt.Errorf("node %d: %w", n.id, err)
		}
		installs, steady := s.steady[n.id]
		switch {
		case r.Status == replication.ReadAhead:
			return true, nil
		case r.Status == replication.ReadPurged && (!steady || installs != n.installs.Load()):
			return false, nil
		case r.Status != replication.ReadEntries:
			return false, fmt.Errorf("node %d: a standby that has group %d up to entry %d, which is held for it, is answered %+v",
				n.id, group, at.index, r)
		case len(r.Entries) == 0:
			return true, nil
		}
		for _, e := range r.Entries {
			if e.Index != s.at[group].index+1 {
				return false, fmt.Errorf("node %d: group %d: entry %d was read after %d", n.id, group, e.Index, s.at[group].index)
			}
			s.at[group] = place{e.Index, e.Term, e.Hash}
			if e.Printed {
				s.prints.note(s.prints.present(), n.id, group, e.Index, e.Fingerprint)
			}
		}
	}
}

// prints records the state fingerprints of the nodes, to detect replicas that diverge.
type prints struct {
	mu   sync.Mutex
	seen map[[2]uint64]print // by group and index
	life int                 // the number of calls of forget
	err  error
}

type print struct{ node, print uint64 }

// note records a fingerprint, and checks that it equals those of other nodes at the same entry. It
// ignores one that was taken before the recorded fingerprints were last discarded.
func (p *prints) note(life int, node, group, index, value uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if life != p.life {
		return
	}
	key := [2]uint64{group, index}
	if other, ok := p.seen[key]; ok && other.print != value && p.err == nil {
		p.err = fmt.Errorf("group %d: after entry %d node %d has fingerprint %x, node %d had %x",
			group, index, node, value, other.node, other.print)
	}
	p.seen[key] = print{node, value}
}

// forget discards all fingerprints, after a power cut has undone entries that the nodes had
// applied.
func (p *prints) forget() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.seen)
	p.life++
}

// present returns a counter that rises whenever the recorded fingerprints are discarded. The method
// note uses it to ignore samples from before that.
func (p *prints) present() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.life
}

// watch samples the fingerprints of the running nodes until stop is called. stop returns an error
// if any two differed.
func (p *prints) watch(c *cluster) (stop func() error) {
	over, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-over:
				return
			}
			p.look(p.present(), c.running()) // read life first, so that a late sample of a crashed node is ignored
		}
	}()
	return func() error {
		close(over)
		<-done
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.err
	}
}

func (p *prints) look(life int, nodes map[uint64]*node) {
	for id, n := range nodes {
		for _, group := range groups {
			s := n.raft.Group(group).Status()
			p.note(life, id, group, s.Applied, s.Fingerprint)
		}
	}
}
