package replication_test

import (
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication"
	"github.com/understudy-mq/understudy/replication/log"
	"github.com/understudy-mq/understudy/replication/simtest"
)

// A group of the memory class applies entries before their sync. A standby, a backup or a checkpoint
// that took such an entry would be ahead of the log after a loss of power.
func TestEntriesAreSyncedBeforeTheyLeaveAGroupOfTheMemoryClass(t *testing.T) {
	const group = 1
	// Each of these returns the last entry that it has taken.
	takers := map[string]func(*testing.T, *replication.Node) (uint64, error){
		"a read": func(_ *testing.T, n *replication.Node) (uint64, error) {
			at := origin()
			r, err := n.Group(group).ReadLink(at.index, at.term, at.hash, 1<<20)
			return at.index + uint64(len(r.Entries)), err
		},
		"an export": func(t *testing.T, n *replication.Node) (uint64, error) {
			e, err := n.Group(group).Export(t.Context())
			if err != nil {
				return 0, err
			}
			index := e.Index()
			return index, e.Close()
		},
		"a checkpoint": func(_ *testing.T, n *replication.Node) (uint64, error) {
			return n.Group(group).Status().Applied, n.SyncLog()
		},
	}
	for name, take := range takers {
		t.Run(name, func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				fs := vfs.NewCrashableMem()
				m := options(t, 1)
				m.opts.FS = fs
				m.opts.SegmentBytes = 64 << 10
				m.opts.Groups = []uint64{0, group}
				m.opts.Machines[group] = simtest.NewMachine()
				m.opts.Memory = func(uint64) bool { return true }
				m.start()
				defer m.stop()
				idle()
				if err := m.node.Group(group).Submit(simtest.Value(1), 1); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				applied := m.node.Group(group).Status().Applied
				if lastAfterPowerLoss(t, fs, m.opts.Dir, group) >= applied {
					t.Fatalf("entry %d was synced before it was applied", applied)
				}
				taken, err := take(t, m.node)
				if err != nil || taken != applied {
					t.Fatalf("took the entries up to %d of %d: %v", taken, applied, err)
				}
				if last := lastAfterPowerLoss(t, fs, m.opts.Dir, group); last < taken {
					t.Errorf("entry %d has left the group, but a loss of power ends the log at %d", taken, last)
				}
			})
		})
	}
}

// lastAfterPowerLoss returns the last entry of a group that the log in dir has synced.
func lastAfterPowerLoss(t *testing.T, fs *vfs.MemFS, dir string, group uint64) uint64 {
	t.Helper()
	left := fs.CrashClone(vfs.CrashCloneCfg{})
	l, err := log.Open(log.Options{Dir: dir, FS: left, SegmentBytes: 64 << 10, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	last, err := l.Group(group).LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	return last
}
