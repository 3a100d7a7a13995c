package simtest

import (
	"io"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/understudy-mq/understudy/replication"
)

const (
	// lagBytes is the simulation's FollowerLagBytes, and retentionLags the multiple of it that is kept
	// after a snapshot. entryBytes is a lower bound of the size of an entry with one value.
	lagBytes      = 2048
	retentionLags = 8
	entryBytes    = 16
	// loadBytes is how much the test's load appends to the log per tick. A snapshot stream at pace 1
	// is slightly faster, at pieceBytes times turnsTick per tick.
	loadBytes = 300
)

// goOn makes the leader append at least the given bytes, truncating its log as far as allowed.
func (s *Sim) goOn(leader *simNode, bytes int) {
	before := last(leader)
	for step := 0; s.err == nil && last(leader)-before < uint64(bytes/entryBytes); step++ {
		if step > bytes {
			s.fail("node %d does not get on", leader.id)
		}
		leader.submit()
		s.tick(0)
		leader.reclaim()
	}
}

// write makes the leader append loadBytes in one tick, truncating its log as far as allowed.
func (s *Sim) write(leader *simNode) {
	if err := leader.node.Group(0).Submit(Bytes(loadBytes), 1); err != nil {
		s.fail("node %d leads but submits with %v", leader.id, err)
	}
	s.tick(0)
	leader.reclaim()
}

// reclaim makes a checkpoint, and truncates the node's log as far as allowed.
func (n *simNode) reclaim() {
	n.machine.Checkpoint(func(error) {})
	n.node.Truncate(0)
}

// kept returns the total size of the entries in a node's log.
func (n *simNode) kept() (sum int) {
	for _, e := range n.disk.seen.entries {
		sum += len(e.GetData())
	}
	return sum
}

// sendSnapshot isolates a follower while the given bytes are written, and then reconnects it so
// that it is sent a snapshot. The follower is kept from completing the installation.
func (s *Sim) sendSnapshot(t *testing.T, leader, follower *simNode, bytes int) {
	t.Helper()
	s.cutOff(follower.id)
	s.goOn(leader, bytes)
	if first, _ := leader.disk.FirstIndex(); first <= last(follower)+1 {
		t.Fatalf("the leader has the log from entry %d on, the follower up to %d: it needs no snapshot", first, last(follower))
	}
	s.reconnectAll()
	follower.busy = true
	for step := 0; s.Snapshots == 0 && step < 500; step++ {
		s.tick(0)
	}
	if s.err != nil || s.Snapshots != 1 {
		t.Fatalf("%d snapshots were sent: %v", s.Snapshots, s.err)
	}
}

func (s *Sim) reconnectAll() {
	for _, l := range s.net.order {
		l.blocked = false
	}
}

// gets checks that the follower catches up, that the given number of snapshots were sent, and that
// it has installed exactly one.
func (s *Sim) gets(t *testing.T, follower *simNode, snapshots int) {
	t.Helper()
	s.settle(1500)
	if s.err != nil || follower.machine.Installed != 1 || s.Snapshots != snapshots {
		t.Errorf("%d snapshots sent, not %d, %d installed: %v", s.Snapshots, snapshots, follower.machine.Installed, s.err)
	}
}

func TestFollowerThatInstallsWhileTheLeaderWritesNeedsNoOtherSnapshot(t *testing.T) {
	s, leader := quiet(t, 3)
	follower := s.nodes[leader.id%3+1]
	s.sendSnapshot(t, leader, follower, 4*lagBytes)
	s.goOn(leader, 4*lagBytes)
	if follower.machine.Installed != 0 {
		t.Fatal("the snapshot was installed at once: this tests nothing")
	}
	follower.busy = false
	s.gets(t, follower, 1)
	if !leader.leads() {
		t.Error("another node leads")
	}
}

func TestFollowerThatInstallsWhileTheLeaderChangesNeedsNoOtherSnapshot(t *testing.T) {
	const writes = lagBytes / loadBytes
	for what, end := range map[string]func(leader, successor *simNode){
		"handing over": func(leader, successor *simNode) {
			leader.node.Change(0, replication.Transfer, successor.id, "", func(error) {})
		},
		"dying": func(leader, _ *simNode) { leader.crash() },
	} {
		t.Run(what, func(t *testing.T) {
			s, leader := quiet(t, 3)
			follower, successor := s.nodes[leader.id%3+1], s.nodes[(leader.id+1)%3+1]
			s.sendSnapshot(t, leader, follower, 4*lagBytes)
			for range 4 * lagBytes / loadBytes {
				s.write(leader)
				successor.reclaim()
			}
			end(leader, successor)
			s.until(200, "the successor does not lead", successor.leads)
			before := s.known
			for range writes {
				s.write(successor)
			}
			if follower.machine.Installed != 0 {
				t.Fatal("the snapshot was installed too early: this tests nothing")
			}
			if s.known < before+writes/2 { // without the former leader, commits need the installing follower
				t.Errorf("%d entries were committed while the follower installs", s.known-before)
			}
			if leader.node == nil {
				leader.start()
			}
			follower.busy = false
			s.gets(t, follower, 1)
		})
	}
}

func TestLogBehindAFollowerThatDoesNotTakeItsSnapshotIsBounded(t *testing.T) {
	s, leader := quiet(t, 3)
	follower := s.nodes[leader.id%3+1]
	s.net.pace = 0
	s.sendSnapshot(t, leader, follower, 4*lagBytes)
	for range 10 * retentionLags * lagBytes / loadBytes {
		s.write(leader)
		if n, limit := leader.kept(), (retentionLags+4)*lagBytes; n > limit {
			t.Fatalf("the log has %d bytes, not at most %d", n, limit)
		}
	}
	if s.Snapshots > 7 { // snapshots may use at most half of the time
		t.Errorf("%d snapshots were begun meanwhile", s.Snapshots)
	}
	s.net.pace, follower.busy = paceMax, false
	s.settle(1500)
	if s.err != nil || follower.machine.Installed == 0 {
		t.Errorf("%d installed: %v", follower.machine.Installed, s.err)
	}
}

func TestFollowerThatReceivesAsFastAsTheLeaderWritesNeedsOneSnapshot(t *testing.T) {
	s, leader := quiet(t, 3)
	follower := s.nodes[leader.id%3+1]
	s.net.pace = 1
	s.sendSnapshot(t, leader, follower, 40*lagBytes)
	follower.busy = false
	ticks := 0
	for ; s.err == nil && follower.machine.Installed == 0 && s.Snapshots == 1; ticks++ {
		s.write(leader)
	}
	if n := leader.kept(); n < retentionLags*lagBytes*3/2 {
		t.Fatalf("in %d ticks %d bytes were written: this tests nothing", ticks, n)
	}
	s.gets(t, follower, 1)
}

func TestAFormerLeadersSnapshotDoesNotBlockItsSuccessors(t *testing.T) {
	for what, end := range map[string]func(s *Sim, leader, successor *simNode){
		"hands over": func(_ *Sim, leader, successor *simNode) {
			leader.node.Change(0, replication.Transfer, successor.id, "", func(error) {})
		},
		"dies":       func(_ *Sim, leader, _ *simNode) { leader.crash() },
		"is stopped": func(_ *Sim, leader, _ *simNode) { leader.speed = 0 },
	} {
		t.Run(what, func(t *testing.T) {
			s, leader := quiet(t, 3)
			follower, successor := s.nodes[leader.id%3+1], s.nodes[(leader.id+1)%3+1]
			s.net.pace = 1
			s.sendSnapshot(t, leader, follower, 10*lagBytes)
			follower.busy = false
			for range 5 {
				s.tick(0)
			}
			successor.reclaim() // truncate before this node leads, or it may send entries instead of a snapshot
			end(s, leader, successor)
			s.until(200, "the successor does not lead", successor.leads)
			s.net.pace = 4
			installed := func() bool { return follower.machine.Installed == 1 }
			s.until(300, "the follower gets nothing of the successor", installed)
			s.heal()
			s.settle(1500)
			if s.err != nil || s.Snapshots > 3 {
				t.Errorf("%d snapshots were sent: %v", s.Snapshots, s.err)
			}
		})
	}
}

// unread is a snapshot stream that fails the test if it is read.
type unread struct{ t *testing.T }

func (u unread) Read([]byte) (int, error) {
	u.t.Error("it is read")
	return 0, io.EOF
}
func (unread) Close() error { return nil }

func TestSnapshotOfALeaderThatWasDeposedIsRefusedAtItsBeginning(t *testing.T) {
	s, former := quiet(t, 3)
	term, successor := former.node.Group(0).Status().Term, s.nodes[former.id%3+1]
	former.node.Change(0, replication.Transfer, successor.id, "", func(error) {})
	s.until(200, "the successor does not lead", successor.leads)
	message := pb.Message{Type: pb.MsgSnap.Enum(), From: new(former.id), To: new(successor.id), Term: new(term)}
	header, err := proto.Marshal(&message)
	if err != nil {
		t.Fatal(err)
	}
	err = successor.node.ReceiveSnapshot(former.id, 0, header, unread{t})
	if err == nil || !strings.Contains(err.Error(), "led in term") {
		t.Errorf("it is answered with %v", err)
	}
	s.endsWell(t)
}
