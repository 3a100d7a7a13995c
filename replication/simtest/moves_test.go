package simtest

import (
	"encoding/binary"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/durable"
	"github.com/understudy-mq/understudy/replication/log"
)

var moveRuns = flag.Uint64("move-runs", 25, "seeds of the simulations with moves and with the memory class")

const (
	dataGroup = 1
	hostCount = 5
)

// growth is a Sim whose nodes also have a data group. The Sim's own group is the system group.
type growth struct {
	*Sim
	hosts   map[uint64]*host
	owners  map[uint64]*account // the registration that submitted each value
	leaders map[uint64]uint64   // the data group's leader, by term
	applied map[uint64]uint64   // fingerprints by index
	memory  bool
	durable bool   // the group is temporarily switched from the memory class to the durable class
	lossy   bool   // a majority has lost power, so entries may be lost
	reason  string // why the last registration was lost
	met     map[string]int

	keepsPower bool // no further host may lose unsynced entries
}

// account tracks the test values of one node's registration in the data group. Applying a value
// returns that same value to the node as its effect.
type account struct {
	node      uint64
	submitted []uint64
	delivered int
}

// host is a node's part in the data group. It gathers and delivers effects.
type host struct {
	*Machine
	sim        *growth
	node       *simNode
	disk       *Disk
	fs         vfs.FS
	boot       int
	neverSyncs bool // the disk syncs only when an append requests it

	open    *account
	voters  []uint64
	muted   bool
	own     []uint64
	foreign map[uint64][]byte
}

func (h *host) Apply(index, term uint64, data []byte) error {
	before := len(h.Values())
	err := h.Machine.Apply(index, term, data)
	h.foreign = map[uint64][]byte{}
	for _, v := range h.Values()[before:] {
		switch node := h.sim.owners[v].node; {
		case node == h.node.id && !h.muted:
			h.own = append(h.own, v)
		case node != h.node.id && !slices.Contains(h.voters, node):
			h.foreign[node] = binary.AppendUvarint(h.foreign[node], v)
		}
	}
	if hash, seen := h.sim.applied[index]; seen && hash != h.Fingerprint() && !h.sim.lossy {
		h.sim.fail("node %d differs at entry %d", h.node.id, index)
	}
	h.sim.applied[index] = h.Fingerprint()
	return err
}

func (h *host) Gather(voters []uint64) { h.voters = voters }
func (h *host) Mute(on bool)           { h.muted = on }

func (h *host) Gathered() (nodes []uint64) {
	return slices.DeleteFunc(slices.Clone(h.sim.ids), func(id uint64) bool { return h.foreign[id] == nil })
}

func (h *host) Effects(node uint64, _ bool) (effects, bodies []byte) { return h.foreign[node], nil }

func (h *host) Deliver(effects, _ []byte) error {
	for d := (decoder{b: effects}); len(d.b) > 0; h.sim.met["effects fed"]++ {
		h.own = append(h.own, d.uvarint())
	}
	return nil
}

// Round checks that a registered node gets the result of each value that it has submitted once, and
// in order.
func (h *host) Round() {
	for _, v := range h.own {
		if a := h.sim.owners[v]; a == h.open {
			if a.delivered == len(a.submitted) || a.submitted[a.delivered] != v {
				h.sim.fail("node %d got the effect of value %d after %d of %v", a.node, v, a.delivered, a.submitted)
				return
			}
			a.delivered++
		}
	}
	h.own = nil
}

func (h *host) Install(index, term uint64) error {
	if at, _ := h.Applied(); at < index {
		h.own = nil
		if h.open != nil && h.Conf() == nil {
			h.sim.met["replicas gained with clients"]++
		}
	}
	return h.Machine.Install(index, term)
}

func (h *host) Vacate(index, term uint64) error {
	h.sim.met["replicas discarded"]++
	if h.open != nil {
		h.sim.met["replicas discarded with clients"]++
	}
	h.own = nil
	return h.Machine.Vacate(index, term)
}

// ApplyConf syncs the log before it persists the state, as Checkpoint does.
func (h *host) ApplyConf(index, term uint64, conf []byte) error {
	h.syncLog()
	return h.Machine.ApplyConf(index, term, conf)
}

func (h *host) Checkpoint(done func(error)) bool {
	h.syncLog()
	return h.Machine.Checkpoint(done)
}

func (h *host) syncLog() {
	if h.sim.memory {
		h.disk.Sync()
	}
}

// write acknowledges the leading appends that need no sync. They can still be lost.
func (h *host) write() {
	for i := range h.disk.waiting {
		o := &h.disk.waiting[i]
		if o.write.Sync {
			h.disk.Sync()
			return
		}
		if done := o.done; done != nil {
			h.checkRecorded(o.write)
			o.done = nil
			done()
		}
	}
}

// checkRecorded checks that a node has recorded the data group as unsynced before it acknowledges
// entries without a sync. Otherwise it would not know after a loss of power that it may lack them.
func (h *host) checkRecorded(w log.Write) {
	if len(w.Entries) == 0 {
		return
	}
	marks, err := durable.Read(h.fs, "/unsynced", 1<<10)
	if err != nil || !strings.Contains(string(marks), fmt.Sprintf("\n%d ", dataGroup)) {
		h.sim.fail("node %d acknowledges unsynced entries, and its record of that is %q (%v)", h.node.id, marks, err)
	}
}

func newGrowth(seed uint64, memory bool, met map[string]int) *growth {
	s := &growth{
		Sim: newSim(seed), hosts: map[uint64]*host{}, owners: map[uint64]*account{}, memory: memory, met: met,
		leaders: map[uint64]uint64{}, applied: map[uint64]uint64{},
	}
	s.configure = func(n *simNode, o *replication.Options, logs map[uint64]replication.GroupLog) {
		h := s.hosts[n.id]
		if h == nil {
			h = &host{Machine: NewMachine(), sim: s, node: n, disk: new(Disk), fs: vfs.NewMem()}
			s.hosts[n.id] = h
		}
		h.disk.Immediate = true
		o.Groups = []uint64{0, dataGroup}
		o.Machines[dataGroup] = h
		logs[dataGroup] = h.disk
		o.FS = h.fs
		o.Boot = fmt.Sprint(h.boot)
		o.Memory = func(uint64) bool { return memory && !s.durable }
		o.Dir, o.Observer = "/", h.observer()
	}
	s.form(hostCount)
	return s
}

func (h *host) observer() replication.Observer {
	return replication.Observer{
		Registered: func(group, _ uint64) {
			if group == dataGroup {
				h.open = &account{node: h.node.id}
			}
		},
		Unregistered: func(group uint64, reason string) {
			if group == dataGroup {
				h.open = nil
				h.sim.met["registrations lost"]++
				h.sim.reason = fmt.Sprintf("node %d: %s", h.node.id, reason)
			}
		},
		Leader: func(group, leader, term uint64) {
			if group != dataGroup || leader == 0 {
				return
			}
			if other := h.sim.leaders[term]; other != 0 && other != leader {
				h.sim.fail("nodes %d and %d both lead term %d", other, leader, term)
			}
			h.sim.leaders[term] = leader
		},
	}
}

func (h *host) status() replication.Status { return h.node.node.Group(dataGroup).Status() }

// crash kills the node's process. If power is set, the host loses power too.
func (h *host) crash(power bool) {
	if h.node.node != nil {
		h.node.crash()
	}
	keep := h.disk.Unsynced() // without a power loss, unsynced writes survive in the page cache
	if power {
		keep = h.sim.rng.IntN(keep + 1)
		h.boot++
	}
	h.disk.Crash(keep)
	h.Crash()
	h.open = nil
	h.own = nil
	h.muted = false
}

func (s *growth) running() (list []*host) {
	for _, id := range s.shuffled() {
		if h := s.hosts[id]; h.node.node != nil {
			list = append(list, h)
		}
	}
	return list
}

// tick lets a tick pass, with clients at every node if load is set.
func (s *growth) tick(load bool) {
	s.now += tickTime
	s.ticks++
	for _, h := range s.running() {
		h.disk.Immediate = false
		h.node.node.Group(dataGroup).Use()
		h.node.node.Tick()
	}
	for range turnsTick {
		s.net.advance()
		for _, h := range s.running() {
			if s.rng.IntN(10) < h.node.speed {
				h.move(load)
			}
		}
	}
}

func (h *host) move(load bool) {
	s, n := h.sim, h.node
	if load && h.open != nil && s.rng.IntN(8) == 0 {
		s.next++
		s.owners[s.next], h.open.submitted = h.open, append(h.open.submitted, s.next)
		if err := n.node.Group(dataGroup).Submit(Value(s.next), 1); err != nil {
			s.fail("node %d is registered but submits with %v", n.id, err)
		}
	}
	n.node.Turn(0)
	n.disk.Sync()
	n.node.Apply(0)
	n.checkFingerprint()
	n.node.Turn(dataGroup)
	if s.rng.IntN(2) == 0 {
		h.write()
		if s.rng.IntN(20) == 0 && !h.neverSyncs {
			h.disk.Sync()
		}
	}
	if s.rng.IntN(3) > 0 && !n.busy {
		n.node.Apply(dataGroup)
	}
}

// reshape asks every node that believes it leads for one step of moving a replica, regardless of
// the steps' proper order.
func (s *growth) reshape() {
	for _, h := range s.running() {
		st := h.status()
		if st.Role != "leader" {
			continue
		}
		step := func(name string, verb replication.Verb, node, other uint64) {
			h.node.node.Move(dataGroup, verb, node, other, func(err error) {
				if err == nil {
					s.met[name]++
				}
			})
		}
		other, voter := s.running()[0], st.Voters[s.rng.IntN(len(st.Voters))]
		switch id, its := other.node.id, other.status(); {
		case len(st.Voters) > 3:
			step("demotions", replication.Demote, voter, 0)
		case slices.Contains(st.Learners, id) && s.rng.IntN(2) == 0:
			step("swaps", replication.Swap, id, voter)
		case len(st.Learners) > 0 && s.rng.IntN(3) == 0:
			step("retirements", replication.Retire, st.Learners[s.rng.IntN(len(st.Learners))], 0)
		case its.Remote && !slices.Contains(slices.Concat(its.Voters, its.Learners), id):
			step("additions", replication.Host, id, its.Applied)
		}
	}
}

func (s *growth) injectFault() {
	h := s.hosts[s.ids[s.rng.IntN(hostCount)]]
	switch n := h.node; s.rng.IntN(70) {
	case 0:
		h.crash(!s.memory || (s.rng.IntN(2) == 0 && s.doubtful() == 0 && !s.keepsPower))
	case 1, 2, 3, 4, 5, 6:
		if n.node == nil {
			n.start()
		}
	case 7, 8:
		s.hangUp(s.net.order[s.rng.IntN(len(s.net.order))])
	case 9:
		s.partition(n.id)
	case 10, 11, 12:
		for _, l := range s.net.order {
			l.blocked = false
		}
	case 13, 14:
		if n.node != nil {
			h.Checkpoint(func(error) {})
			n.node.Truncate(dataGroup)
		}
	case 15:
		n.speed = 2 + s.rng.IntN(9)
	case 16, 17:
		if n.node != nil {
			n.node.Change(dataGroup, replication.Transfer, s.ids[s.rng.IntN(hostCount)], "", func(error) {})
		}
	case 18:
		s.net.slow = 1 + s.rng.IntN(8)
	case 19, 20:
		n.busy = !n.busy && s.rng.IntN(2) == 0
	case 21, 22: // the log is truncated independently of checkpoints
		if n.node != nil {
			n.node.Truncate(dataGroup)
		}
	case 23, 24:
		s.durable = !s.durable
	}
}

// doubtful counts the nodes that may still lack entries after a loss of power.
func (s *growth) doubtful() (n int) {
	for _, h := range s.hosts {
		if h.node.node == nil || h.status().Durability.Doubtful {
			n++
		}
	}
	return n
}

func (h *host) served() bool { return h.open != nil && h.open.delivered == len(h.open.submitted) }

// settle ends the faults, and waits until every node has received the result of a newly submitted
// value.
func (s *growth) settle() {
	s.heal()
	for i := range 1500 {
		s.tick(i < 10)
		done := i >= 60
		for _, h := range s.hosts {
			done = done && h.served() && !h.status().Durability.Doubtful
		}
		if done || s.err != nil {
			return
		}
	}
	for _, h := range s.running() {
		s.err = fmt.Errorf("%v\nnode %d, served %v: %+v", s.err, h.node.id, h.served(), h.status())
	}
}

// lost returns a value that was confirmed to the node that submitted it, but which the leader does
// not have.
func (s *growth) lost() (value uint64) {
	for _, h := range s.running() {
		if h.status().Role != "leader" {
			continue
		}
		for v, a := range s.owners {
			if slices.Contains(a.submitted[:a.delivered], v) && !slices.Contains(h.Values(), v) {
				return v
			}
		}
	}
	return 0
}

// simulate runs a scenario for each random seed, and checks that each of the named events occurs in
// some run.
func simulate(t *testing.T, memory bool, scenario func(*growth), events ...string) {
	simulateSeeds(t, *moveRuns, memory, scenario, events...)
}

func simulateSeeds(t *testing.T, seeds uint64, memory bool, scenario func(*growth), events ...string) {
	from := uint64(1)
	to := seeds + 1
	met := map[string]int{}
	if *seedFlag != 0 {
		from, to, events = *seedFlag, *seedFlag+1, nil
	}
	for seed := from; seed < to; seed++ {
		func() {
			defer func() {
				if p := recover(); p != nil {
					t.Fatalf("%v\nreplay: go test ./replication/simtest -run %s -seed %d", p, t.Name(), seed)
				}
			}()
			cryptotest.SetGlobalRandom(t, seed)
			s := newGrowth(seed, memory, met)
			for range 15 {
				s.tick(false)
			}
			scenario(s)
			s.settle()
			if s.err == nil && !s.lossy && s.lost() != 0 {
				s.fail("value %d was confirmed and is lost", s.lost())
			}
			if s.err != nil {
				panic(s.err)
			}
		}()
	}
	t.Log(met)
	for _, name := range events {
		if met[name] == 0 {
			t.Errorf("no seed had %s", name)
		}
	}
}

func (s *growth) live(ticks int, faults bool) {
	for i := 0; i < ticks && s.err == nil; i++ {
		if faults {
			s.injectFault()
		}
		if s.rng.IntN(2) == 0 {
			s.reshape()
		}
		s.tick(true)
	}
}

func TestNoTermHasTwoLeadersWhileReplicasLeaveAndReturn(t *testing.T) {
	simulate(t, false, func(s *growth) { s.live(200, true) },
		"swaps", "retirements", "effects fed", "replicas gained with clients", "replicas discarded with clients", "registrations lost")
}

func TestMovesWithoutFaultsEndNoRegistration(t *testing.T) {
	simulate(t, false, func(s *growth) {
		s.live(120, false)
		if s.reason != "" {
			s.fail("a registration was lost: %s", s.reason)
		}
	}, "swaps", "replicas gained with clients", "replicas discarded with clients")
}

func TestTheMemoryClassLosesNothingWhileOneHostAtATimeLosesPower(t *testing.T) {
	simulate(t, true, func(s *growth) { s.live(200, true) }, "swaps", "registrations lost")
}

func TestTheMemoryClassReportsALossOfPowerOnAllReplicasAndContinues(t *testing.T) {
	simulate(t, true, func(s *growth) {
		s.live(40, false)
		s.lossy = true
		var replicas []*host
		for _, h := range s.running() {
			if !h.status().Remote {
				replicas = append(replicas, h)
			}
		}
		for _, h := range replicas {
			h.crash(true)
		}
		s.settle()
		if s.lost() != 0 {
			s.met["losses"]++
			if !slices.ContainsFunc(replicas, func(h *host) bool { return !h.status().Durability.LostAt.IsZero() }) {
				s.fail("value %d is lost, and no node reports that", s.lost())
			}
		}
	}, "losses")
}
