package lastbackup

import (
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

func openDir(t *testing.T) *datadir.Dir {
	t.Helper()
	dir, err := datadir.Open(nil, t.TempDir(), datadir.Program{})
	groupstest.Must(t, err)
	t.Cleanup(func() { groupstest.Must(t, dir.Close()) })
	return dir
}

// reopen reads the saved time, as a node does when it starts.
func reopen(dir *datadir.Dir) *Time {
	log := slog.New(slog.DiscardHandler)
	return Open(groups.New(1, 1, log), dir, log)
}

func TestTheTimeReachesEveryMemberAndIsSavedThere(t *testing.T) {
	groupstest.Run(t, 2, func(t *testing.T, c *groupstest.Cluster) {
		var all []*Time
		for _, n := range c.Nodes {
			all = append(all, Open(n.Set, openDir(t), n.Log))
		}
		c.Start()
		for i, n := range c.Nodes {
			n.Tasks.Start(all[i].Task())
		}
		until := time.Now().Add(-time.Hour).UnixMilli()
		all[0].Note(until)
		all[0].Note(until - 1)
		time.Sleep(lastBackupShare)
		for i, l := range all {
			if saved := reopen(l.dir).until.Load(); saved != until {
				t.Errorf("node %d has saved %d, want %d", i+1, saved, until)
			}
		}
	})
}

func TestADamagedFileAndATimeInTheFutureAreHarmless(t *testing.T) {
	dir := openDir(t)
	groupstest.Must(t, dir.Replace(File, []byte("{damaged")))
	l := reopen(dir)
	if age := l.Age(); age != nil {
		t.Errorf("a damaged file gives the age %v", *age)
	}
	l.Note(math.MaxInt64)
	if until := l.until.Load(); until == 0 || until > time.Now().UnixMilli() {
		t.Errorf("a time in the future is noted as %d", until)
	}
}
