package replication

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication/log"
)

// vacatable is a state machine that has one registration and a fingerprint until it is vacated.
type vacatable struct {
	Machine
	index, print uint64
	conf         []byte
	own          registered
}

func (m *vacatable) Apply(index, _ uint64, _ []byte) error {
	m.index = index
	return nil
}

func (m *vacatable) Relaxes() (class, now bool) { return false, false }

func (m *vacatable) Vacate(index, _ uint64) error {
	*m = vacatable{index: index}
	return nil
}

func (m *vacatable) Incarnation(uint64) (incarnation, nonce, seq uint64) {
	return m.own.incarnation, m.own.nonce, m.own.seq
}

func (m *vacatable) Applied() (index, term uint64)  { return m.index, 1 }
func (m *vacatable) Conf() []byte                   { return m.conf }
func (m *vacatable) Fingerprint() uint64            { return m.print }
func (*vacatable) Round()                           {}
func (*vacatable) Standing() (bool, uint64, uint64) { return false, 0, 1 }
func (*vacatable) Stamp() int64                     { return 0 }
func (*vacatable) NextDeadline() int64              { return 0 }
func (*vacatable) Gather([]uint64)                  {}
func (*vacatable) Gathered() []uint64               { return nil }

// promptLog completes each write before Append returns.
type promptLog struct{ GroupLog }

func (l promptLog) Append(w log.Write, done func()) {
	written := make(chan struct{})
	l.GroupLog.Append(w, func() { close(written) })
	<-written
	done()
}

// retire takes the replica from a registered node. One run of the apply goroutine applies a last
// entry and empties the machine. That run pauses directly afterwards, until Raft has restarted.
// retire returns the events that the rest of the run then sends to the group.
func retire(t *testing.T) (g *Group, late []event) {
	l, err := log.Open(log.Options{Dir: "log", FS: vfs.NewMem(), SegmentBytes: 1 << 20, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	g, _ = bare(1)
	m := &vacatable{index: 1, print: 77, conf: g.members.encode(), own: registered{node: 1, incarnation: 7, nonce: g.me.nonce}}
	g.log = promptLog{l.Group(g.id)}
	g.machine = m
	g.apply = newApplier(m)
	g.apply.stored = g.stored
	g.apply.watch = g.watching
	g.apply.report = func(r *report) { g.in.put(event{kind: eventReport, report: r}) }
	g.registration(1, 1, m.own)

	g.apply.put(work{entries: []*pb.Entry{{Index: new(uint64(2)), Term: new(uint64(1))}}, responses: storedResponse(2)})
	g.vacate(&bulletin{term: 1, index: 5, members: firstMembership(map[uint64]string{2: "b", 3: "c"}), yours: m.own})
	g.apply.put(work{task: func(Machine) {
		g.turn() // empties the log
		g.turn() // restarts Raft
	}})
	g.apply.step()
	if g.err != nil || g.rebuilding || !g.remote() || g.me.incarnation != 7 {
		t.Fatalf("afterwards: error %v, rebuilding %v, remote %v, incarnation %d", g.err, g.rebuilding, g.remote(), g.me.incarnation)
	}
	late, _ = g.in.take(nil)
	return g, late
}

func TestALateReportAboutADiscardedReplicaIsIgnored(t *testing.T) {
	g, late := retire(t)
	i := slices.IndexFunc(late, func(e event) bool { return e.kind == eventReport })
	if i < 0 {
		t.Fatal("the apply goroutine sent no report")
	}
	late[i].report.print = 99 // shows whether the group takes the report
	g.handle(&late[i])
	if g.me.incarnation != 7 {
		t.Error("the node gave up its registration")
	}
	if g.last.print == 99 {
		t.Error("the group took the report as a description of its current state")
	}
}

func TestARestartedRaftGetsNoResponsesAboutADiscardedReplica(t *testing.T) {
	_, late := retire(t)
	for _, e := range late {
		if e.kind == eventStored {
			t.Errorf("the restarted Raft gets %v", e.stored)
		}
	}
}

func TestANodeWithoutAReplicaDoesNotTakeItsRegistrationFromItsMachine(t *testing.T) {
	g, _ := retire(t)
	var empty report
	g.apply.survey(&empty)
	g.registered(&empty)
	if g.me.incarnation != 7 {
		t.Error("the node gave up its registration")
	}
}

func TestADiscardedReplicaHasNoAppliedState(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		g, _ := retire(t)
		go g.runApply(t.Context().Done())
		if index, _, err := g.AppliedState(t.Context()); !errors.Is(err, errNoReplica) {
			t.Errorf("the empty machine is described as the state at entry %d, with the error %v", index, err)
		}
	})
}
