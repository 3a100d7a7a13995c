package replication

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/diskspace"
)

func TestARefusedSnapshotPausesAFullFollowerForALimitedTime(t *testing.T) {
	g, _ := bare(1)
	free, now := int64(0), time.Duration(0)
	g.env.mono = func() time.Duration { return now }
	g.env.opts.Disk = diskspace.New(diskspace.Options{Gauge: func() (int64, int64) { return free, 1 << 30 }})
	check := func(when string, want bool) {
		if g.savesLastSpace() != want {
			t.Errorf("%s, the pause is not %v", when, want)
		}
	}
	refuse := func() {
		_ = g.refuse(t.Context(), &pb.Message{}, g.snapshots.sizes.incoming, 1<<29, 1<<29, diskspace.ErrNoRoom)
	}
	check("without a snapshot", false)
	refuse()
	check("after a refusal", true)
	g.receiveRaft(2, &pb.Message{Type: pb.MsgApp.Enum(), Entries: []*pb.Entry{{}}}) // would panic, because g has no Raft
	free = 1 << 28
	check("with free space", false)
	free = 0
	now += savingTime
	refuse()
	check("in a lasting shortage", false)
}
