package replication

import (
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

// endingLog is a log of which only the end is known.
type endingLog struct {
	GroupLog
	last uint64
}

func (l endingLog) LastIndex() (uint64, error) { return l.last, nil }

func TestTheStoredCommitIndexCoversNoEntryThatItsWriteReplaces(t *testing.T) {
	for _, c := range []struct{ last, commit, want uint64 }{{9, 9, 7}, {8, 8, 7}, {9, 6, 6}, {7, 9, 9}} {
		g := &Group{log: endingLog{last: c.last}}
		m := &pb.Message{Commit: new(c.commit), Entries: []*pb.Entry{{Index: new(uint64(8))}, {Index: new(uint64(9))}}}
		if got := *g.commitBefore(m); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
