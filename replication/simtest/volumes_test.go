package simtest

import (
	"flag"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/durable"
)

var volumeRuns = flag.Uint64("volume-runs", 9, "seeds of the simulations with faults of volumes")

// volume is the synced content of a host's disk. The arrays are indexed by group.
type volume struct {
	logs   [2]contents
	states [2]state
	staged [2]*state
	files  vfs.FS
}

func emptyVolume() volume {
	return volume{states: [2]state{NewMachine().state, NewMachine().state}, files: vfs.NewMem()}
}

func (h *host) copyFiles(from vfs.FS) vfs.FS {
	to := vfs.NewMem()
	if _, err := vfs.Clone(from, to, "/", "/"); err != nil {
		h.sim.fail("copy the files: %v", err)
	}
	return to
}

func (h *host) volume() volume {
	return volume{
		logs:   [2]contents{h.node.disk.durable, h.disk.durable},
		states: [2]state{h.node.machine.disk.clone(), h.Machine.disk.clone()},
		staged: [2]*state{h.node.machine.staged, h.staged},
		files:  h.copyFiles(h.fs),
	}
}

// attach replaces the volume of a host, whose node is down afterwards.
func (h *host) attach(v volume) {
	h.crash(true)
	h.sim.net.advance() // closes the connections
	h.fs = h.copyFiles(v.files)
	for group, disk := range []*Disk{h.node.disk, h.disk} {
		*disk = Disk{seen: v.logs[group], durable: v.logs[group]}
	}
	for group, m := range []*Machine{h.node.machine, h.Machine} {
		m.disk = v.states[group].clone()
		m.staged = v.staged[group]
		m.Crash()
	}
}

// damage leaves a group as the repair of a damaged file may: marked as lost, and without its state or
// without the end of its log and its vote.
func (h *host) damage(group int, whole bool) {
	h.crash(true)
	v := h.volume()
	if l := &v.logs[group]; whole || v.states[group].Index < l.index || v.states[group].Index > l.last() {
		*l = contents{}
		v.states[group] = NewMachine().state
	} else if l.hard != nil {
		l.entries = l.entries[:v.states[group].Index-l.index]
		l.hard = &pb.HardState{Term: new(v.states[group].Term), Commit: new(v.states[group].Index)}
	}
	if err := replication.MarkLost(v.files, "/", uint64(group)); err != nil {
		h.sim.fail("mark the group: %v", err)
	}
	h.attach(v)
}

// volumeFaults strikes the volume of one host at a time.
type volumeFaults struct {
	*growth
	older  map[*host]volume
	victim *host // nil once it has recovered
	goal   [2]uint64
	single bool // the moves have left the data group with one voter, which is no minority
}

// newVolumeFaults copies all volumes, and lets the nodes see each other advance beyond the copies.
func newVolumeFaults(s *growth) *volumeFaults {
	f := &volumeFaults{growth: s, older: map[*host]volume{}}
	s.live(30, false)
	for _, h := range s.running() {
		f.older[h] = h.volume()
		_ = h.node.node.Group(0).Control(Value(0)) // Control never fails
	}
	s.live(25, false)
	for _, h := range s.running() {
		h.node.node.HungUp(h.node.id%hostCount + 1) // makes the node save the positions
	}
	s.live(3, false)
	return f
}

func (f *volumeFaults) recovered(h *host) bool {
	if marks, _ := durable.Read(h.fs, "/unsynced", 1<<10); h.node.node == nil || strings.Contains(string(marks), " 3\n") {
		return false
	}
	for group, goal := range f.goal {
		s := h.node.node.Group(uint64(group)).Status()
		if s.Durability.Doubtful || s.Applied < goal || (s.Remote && slices.Contains(s.Voters, h.node.id)) {
			return false
		}
	}
	return true
}

func (f *volumeFaults) strike() {
	if f.victim != nil && f.recovered(f.victim) {
		f.victim = nil
		f.met["recoveries during faults"]++
	}
	for _, h := range f.hosts {
		f.single = f.single || (h.node.node != nil && len(h.status().Voters) == 1)
	}
	if f.single {
		return
	}
	h := f.hosts[f.ids[f.rng.IntN(hostCount)]]
	if f.rng.IntN(10) != 0 || (f.victim != nil && (f.victim != h || f.rng.IntN(4) != 0)) || (f.memory && f.doubtful() > 0) {
		return
	}
	f.victim = h
	for _, other := range f.hosts {
		f.goal = [2]uint64{max(f.goal[0], other.node.machine.state.Index), max(f.goal[1], other.state.Index)}
	}
	kind := volumeFaultKinds[f.rng.IntN(len(volumeFaultKinds))]
	f.met[kind]++
	f.debug.Info("volume fault", "node", h.node.id, "kind", kind)
	switch kind {
	case "emptied volumes":
		h.attach(emptyVolume())
	case "older copies":
		h.attach(f.older[h])
	case "lost page caches":
		h.attach(h.volume())
	default:
		h.damage(f.rng.IntN(2), kind == "lost replicas")
	}
	if f.rng.IntN(4) != 0 {
		h.node.start()
	}
}

var volumeFaultKinds = []string{"emptied volumes", "older copies", "lost page caches", "lost replicas", "shortened logs"}

func strikeVolumes(s *growth) {
	f := newVolumeFaults(s)
	for i := 0; i < 300 && s.err == nil; i++ {
		f.strike()
		s.keepsPower = f.victim != nil
		s.live(1, true)
	}
	s.settle()
	s.awaitIdly("a replica has not recovered", func() bool {
		return !slices.ContainsFunc(s.running(), func(h *host) bool { return !f.recovered(h) })
	})
}

func (s *growth) awaitIdly(failure string, done func() bool) {
	for i := 0; s.err == nil && !done(); i++ {
		s.tick(false)
		if i == 600 {
			s.fail("%s: %s", failure, s.describe())
		}
	}
}

func TestVolumeFaultsOfOneNodeAtATimeLoseNothing(t *testing.T) {
	simulateSeeds(t, *volumeRuns, false, strikeVolumes, append(volumeFaultKinds, "recoveries during faults", "swaps")...)
}

func TestVolumeFaultsOfOneNodeAtATimeLoseNothingInTheMemoryClass(t *testing.T) {
	simulateSeeds(t, *volumeRuns, true, strikeVolumes, "recoveries during faults")
}

func TestVolumeFaultsOfAMajorityAreReportedAndElectNoLeader(t *testing.T) {
	simulateSeeds(t, *volumeRuns, false, func(s *growth) {
		f := newVolumeFaults(s)
		victims := s.running()[:hostCount/2+1]
		older := s.rng.IntN(2) == 0
		var originals []volume
		for i, h := range victims {
			h.crash(true)
			originals = append(originals, h.volume())
			if older && i > 0 {
				h.attach(f.older[h])
			} else {
				h.attach(emptyVolume())
			}
		}
		survivors := s.running()
		voters := survivors[0].status().Voters
		for _, h := range victims {
			h.node.start()
		}
		slow := s.rng.IntN(60) // the victims meet each other first
		for i := range 150 {
			for _, l := range s.net.order {
				l.blocked = !older && i < slow && slices.Contains(survivors, s.hosts[l.from])
			}
			s.tick(false)
		}
		for _, h := range victims {
			if st := h.node.node.Group(0).Status(); st.Leader != 0 || !strings.Contains(st.Durability.Obstacle, "majority") {
				s.fail("node %d does not wait: %+v", h.node.id, st)
			}
		}
		now := survivors[0].status()
		moved := now.Leader != 0 && !slices.Equal(voters, now.Voters)
		for i, h := range victims { // the volumes were only not mounted
			if moved && !h.status().Durability.Amnesia { // older copies could be the data group's majority now
				v := h.volume()
				originals[i].logs[1] = v.logs[1]
				originals[i].states[1] = v.states[1]
				originals[i].staged[1] = v.staged[1]
			}
			h.attach(originals[i])
		}
	})
}
