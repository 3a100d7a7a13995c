package replication

import (
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/log"
)

// lateLog is a fake log whose writes complete in order, when the test releases them.
type lateLog struct {
	GroupLog
	done []func()
}

func (l *lateLog) Append(_ log.Write, done func()) { l.done = append(l.done, done) }

func (l *lateLog) sync() {
	l.done[0]()
	l.done = l.done[1:]
}

// slowInstall is a state machine that runs the hook "meanwhile" while it installs a snapshot.
type slowInstall struct {
	Machine
	meanwhile func()
}

func (m slowInstall) Install(_, _ uint64) error {
	m.meanwhile()
	return nil
}
func (slowInstall) Conf() []byte                     { return FirstMembership(1, "a") }
func (slowInstall) Gather([]uint64)                  {}
func (slowInstall) Relaxes() (class, now bool)       { return false, false }
func (slowInstall) Round()                           {}
func (slowInstall) Applied() (index, term uint64)    { return 90, 1 }
func (slowInstall) Standing() (bool, uint64, uint64) { return false, 0, 0 }
func (slowInstall) Stamp() int64                     { return 0 }
func (slowInstall) NextDeadline() int64              { return 0 }
func (slowInstall) Fingerprint() uint64              { return 0 }

// storedResponse returns a storage response to Raft that is identified by n.
func storedResponse(n uint64) []*pb.Message {
	return []*pb.Message{{Type: pb.MsgStorageAppendResp.Enum(), To: new(uint64(1)), Index: new(n)}}
}

// installing returns a group with queued apply work, whose response is number 9. Its log has a
// pending snapshot with response 1, followed by three writes with responses 2 to 4.
func installing() (*Group, *lateLog) {
	g, _ := bare(1)
	l := &lateLog{}
	g.log = l
	g.apply = newApplier(slowInstall{meanwhile: func() {}})
	g.apply.stored = g.stored
	g.apply.report = func(r *report) { g.in.put(event{kind: eventReport, report: r}) }
	g.apply.watch = func() []uint64 { return nil }
	g.apply.put(work{responses: storedResponse(9)})
	for n := range uint64(4) {
		m := &pb.Message{
			Entries:   []*pb.Entry{{Index: new(90 + n), Term: new(uint64(1))}},
			Responses: storedResponse(1 + n),
		}
		if n == 0 {
			m.Entries = nil
			m.Snapshot = &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(uint64(90)), Term: new(uint64(1))}}
		}
		g.storageAppend(m)
	}
	return g, l
}

// inOrder drains the group's inbox, and returns the responses' numbers, with 0 for the report of an
// installation.
func inOrder(g *Group) (out []uint64) {
	events, _ := g.in.take(nil)
	for _, e := range events {
		if e.report != nil && e.report.installed != nil {
			out = append(out, 0)
		}
		for _, m := range e.stored {
			out = append(out, m.GetIndex())
		}
	}
	return out
}

func TestResponsesOfTheLogDoNotOvertakeAnInstallation(t *testing.T) {
	for _, c := range []struct {
		what string
		// The numbers of log writes that complete before a snapshot's installation, during it, and while
		// its response is delivered to Raft.
		ahead, meanwhile, told int
	}{
		{"all are there before", 3, 0, 0},
		{"all come during it", 0, 3, 0},
		{"all come as its response is handed over", 0, 0, 3},
		{"one before, one during it, and one after, while that waits still", 1, 1, 0},
		{"one during it, two after", 0, 1, 0},
	} {
		g, l := installing()
		syncs := func(n int) {
			for range n {
				l.sync()
			}
		}
		g.apply.machine = slowInstall{meanwhile: func() { syncs(c.meanwhile) }}
		g.apply.stored = func(responses []*pb.Message) {
			if responses[0].GetIndex() == 1 {
				syncs(c.told)
			}
			g.stored(responses)
		}
		syncs(1 + c.ahead)
		if got := inOrder(g); len(got) != 0 {
			t.Errorf("%s: before the installation raft is told %v", c.what, got)
		}
		g.apply.step()
		syncs(len(l.done))
		for g.apply.step() {
		}
		if got, want := inOrder(g), []uint64{9, 0, 1, 2, 3, 4}; !slices.Equal(got, want) {
			t.Errorf("%s: raft is told %v, want %v", c.what, got, want)
		}
		if g.apply.holding() {
			t.Errorf("%s: responses of the log are held up for ever", c.what)
		}
	}
}

func TestAnInstallingFollowerAcknowledgesOnlyAsMuchAsItMayKeepInMemory(t *testing.T) {
	const window = inflightBytes / entryBytesMax
	const entries = 3 * window
	g, l := installing()
	net := g.env.network.(*sink)
	data, leader := make([]byte, entryBytesMax), new(uint64(2))
	for i := range uint64(entries) {
		g.storageAppend(&pb.Message{
			Entries:   []*pb.Entry{{Index: new(100 + i), Data: data}},
			Responses: []*pb.Message{{Type: new(pb.MsgAppResp), To: leader, Index: new(100 + i)}},
		})
	}
	g.storageAppend(&pb.Message{Responses: []*pb.Message{{Type: new(pb.MsgVoteResp), To: new(uint64(3))}}})
	for len(l.done) > 0 {
		l.sync()
	}
	if want := append(slices.Repeat([]uint64{2}, 2*window), 3); !slices.Equal(net.to, want) {
		t.Errorf("during the installation, responses go to the nodes %v, want %v", net.to, want)
	}
	for g.apply.step() {
	}
	if len(net.to) != entries+1 {
		t.Errorf("after the installation, %d of %d responses are sent", len(net.to), entries+1)
	}
}
