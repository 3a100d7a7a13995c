package replication

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/replication/log"
)

// discardedAt is the machine of a replica that was discarded at an entry.
type discardedAt struct {
	Machine
	index uint64
}

func (m discardedAt) Durable() (index, term uint64) { return m.index, 2 }

func TestUncommittedEntriesOfADiscardedReplicaRetainNoSegment(t *testing.T) {
	l, err := log.Open(log.Options{Dir: "log", FS: vfs.NewMem(), SegmentBytes: 1 << 20, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	g, _ := bare(1)
	g.log = l.Group(g.id)
	g.machine = discardedAt{index: 2}
	g.status.Remote = true
	n := &Node{log: l}
	n.history.init(n)
	n.groups.Store(&groupTable{})
	n.addGroups(g)
	for i := range uint64(12) {
		g.log.Append(log.Write{Entries: []*pb.Entry{{Index: new(i + 1), Term: new(uint64(1)), Data: make([]byte, 200<<10)}}}, nil)
	}
	g.log.Append(g.marker(2, 2), nil)
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	dropped := 0
	for s := n.segmentsAfter(0)[0]; s.Sealed; s = n.segmentsAfter(0)[0] {
		for _, r := range s.Groups {
			if r.Last > g.needless() {
				t.Fatalf("segment %d is retained for the entries up to %d", s.ID, r.Last)
			}
		}
		if err := (&keeper{n: n}).drop(s); err != nil {
			t.Fatal(err)
		}
		dropped++
	}
	if dropped < 2 {
		t.Errorf("%d segments were dropped", dropped)
	}
}
