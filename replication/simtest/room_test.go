package simtest

import (
	"context"
	"slices"
	"testing"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/replication"
)

// shrinkDisks restarts the nodes on disks that have room for a snapshot only without a replica.
func (s *growth) shrinkDisks() {
	const size = 1 << 40
	configure := s.configure
	s.configure = func(n *simNode, o *replication.Options, logs map[uint64]replication.GroupLog) {
		configure(n, o, logs)
		h := s.hosts[n.id]
		o.FollowerLagBytes = 256
		o.Disk = diskspace.New(diskspace.Options{Gauge: func() (free, total int64) {
			if h.Conf() != nil {
				return 0, size
			}
			return size, size
		}})
		o.Expendable = func(context.Context, uint64) int64 {
			if slices.Contains(h.status().Voters, n.id) {
				s.met["voters without room"]++
			}
			return size
		}
	}
	for _, h := range s.running() {
		h.crash(false)
		h.node.start()
	}
}

// outrun stops a node until the others have truncated their logs beyond its own.
func (s *growth) outrun(behind *host) {
	behind.crash(!s.memory || s.doubtful() == 0)
	for range 40 {
		s.tick(true)
	}
	for _, h := range s.running() {
		h.Checkpoint(func(error) {})
		h.node.node.Truncate(dataGroup)
	}
	behind.node.start()
}

func TestAFollowerWithoutRoomForTwoStatesCatchesUpAndNothingIsLost(t *testing.T) {
	for _, memory := range []bool{false, true} {
		simulateSeeds(t, *moveRuns/8, memory, func(s *growth) {
			s.shrinkDisks()
			for range 2 {
				s.settle()
				s.outrun(s.running()[0])
				for range 65 {
					s.tick(true)
				}
				s.live(80, true)
			}
		}, "voters without room")
	}
}
