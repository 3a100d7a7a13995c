package rejoin

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/replication/durable"
)

func TestOldDataIsRemovedOnlyIfAllOfItExistsElsewhere(t *testing.T) {
	type facts struct {
		formerData
		examined []uint64
		failure  error
	}
	for name, change := range map[string]func(*facts){
		"":                               func(*facts) {},
		"the export has failed":          func(f *facts) { f.failure = errors.New("damaged") },
		"a group was not examined":       func(f *facts) { f.examined = nil },
		"a group has no copy yet":        func(f *facts) { f.groups[1].Role = core.RolePrimary },
		"a group's copy is damaged":      func(f *facts) { f.groups[1].Diverged = 7 },
		"the node has been recovered":    func(f *facts) { f.joined = nil },
		"the node is in another history": func(f *facts) { f.joined = &record{offer: offer{Former: "other"}} },
	} {
		path := t.TempDir()
		mem, r := accepted(t, path)
		f := facts{examined: []uint64{1}, formerData: formerData{
			log: slog.New(slog.DiscardHandler), joined: r, groups: []core.Link{{Role: core.RoleStandby}, {Role: core.RoleStandby}},
		}}
		change(&f)
		dir, _, err := prepare(t, mem, path, r, func(*datadir.Dir, map[uint64]uint64, io.Writer, func()) ([]uint64, error) {
			return f.examined, f.failure
		})
		check(t, err)
		f.dir = dir
		f.removeIf(func(string, time.Time) bool { return true })
		if kept := slices.Contains(SetAside(dir), r.Former); kept != (name != "") {
			t.Errorf("%q: the data is kept: %v", name, kept)
		}
		if tails := (&Service{o: Options{Dir: dir}}).LostTails(); len(tails) > 0 {
			t.Errorf("an empty export has left %v", tails)
		}
	}
}

func TestAnOlderCopyIsNotTakenForTheDataThatARejoinMovesAside(t *testing.T) {
	path := t.TempDir()
	mem, r := accepted(t, path)
	aside := filepath.Join(formerDir, r.Former)
	check(t, durable.MakeDir(mem, filepath.Join(path, aside), 0o700))
	check(t, durable.MakeDir(mem, filepath.Join(path, datadir.LogDir), 0o700))
	dir, _, err := prepare(t, mem, path, r, nil)
	check(t, err)
	if _, err := dir.ReadFile(filepath.Join(aside, "streams/1/a")); err != nil {
		t.Errorf("the data is gone: %v", err)
	}
}

// powerCutAtWrite returns a file system that counts writes, and a function that returns the disk as a power
// cut before the given write leaves it. Without that many writes it returns mem itself.
func powerCutAtWrite(mem *vfs.MemFS, write int) (vfs.FS, func() *vfs.MemFS) {
	writes, after := 0, mem
	return errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		writes++
		if writes == write+1 {
			after = mem.CrashClone(vfs.CrashCloneCfg{})
		}
		return nil
	})), func() *vfs.MemFS { return after }
}

func undo(t *testing.T, fs vfs.FS, path, former string) {
	dir, err := datadir.Open(fs, path, program)
	check(t, err)
	check(t, errors.Join(Undo(dir, former), dir.Close()))
}

// wantUndone starts a node, which must have its former data and no export of it.
func wantUndone(t *testing.T, fs vfs.FS, path string, r *record, failAt int) *datadir.Dir {
	dir, _, err := prepare(t, fs, path, r, exportStream)
	check(t, err)
	stream, _ := dir.ReadFile("streams/1/a")
	image, _ := dir.ReadFile("images/c")
	if dir.Identity().ClusterID != r.Former || string(stream) != "streams/1/a" || string(image) != "images/c" ||
		slices.Contains(SetAside(dir), r.Former) {
		t.Fatalf("after a power cut at write %d the node is %+v with %q and %q, and has set aside %v",
			failAt, dir.Identity(), stream, image, SetAside(dir))
	}
	return dir
}

func TestARejoinCanBeUndoneAfterAnyOfItsSteps(t *testing.T) {
	path := t.TempDir()
	for failAt, finished := 0, false; !finished; failAt++ {
		mem, r := accepted(t, path)
		fs, after := powerCutAtWrite(mem, failAt)
		_, _, _ = prepare(t, fs, path, r, exportStream)
		finished = after() == mem
		undo(t, after(), path, r.Former)
		wantUndone(t, after(), path, r, failAt)
	}
}

// wantDryRunOnlyOfOneCluster checks that RequireNoUndo fails exactly if FinishUndo would have to write.
func wantDryRunOnlyOfOneCluster(t *testing.T, fs vfs.FS, path string) {
	dir, err := datadir.Open(datadir.ReadOnly(fs), path, program)
	check(t, err)
	if refusal, work := RequireNoUndo(dir), FinishUndo(dir); (refusal == nil) != (work == nil) {
		t.Errorf("a dry run ends with %v, and the undo with %v", refusal, work)
	}
	check(t, dir.Close())
}

func TestAPowerCutAtAnyStepOfAnUndoLosesNeitherCluster(t *testing.T) {
	path := t.TempDir()
	for failAt, finished := 0, false; !finished; failAt++ {
		mem, r := accepted(t, path)
		dir, _, err := prepare(t, mem, path, r, exportStream)
		check(t, errors.Join(err, durable.MakeDir(mem, dir.Path("streams"), 0o700), dir.Replace("streams/newer", []byte("newer"))))
		check(t, os.MkdirAll(filepath.Join(path, formerDir, r.Plan.Standby), 0o700))
		fs, after := powerCutAtWrite(mem, failAt)
		undo(t, fs, path, r.Former)
		finished = after() == mem
		wantDryRunOnlyOfOneCluster(t, after(), path)
		dir, _, err = prepare(t, after(), path, r, exportStream)
		check(t, err)
		if dir.Identity().ClusterID == r.Plan.Standby { // the power cut came before the undo was recorded
			undo(t, after(), path, r.Former)
		}
		dir = wantUndone(t, after(), path, r, failAt)
		if _, err := dir.ReadFile(filepath.Join(formerDir, r.Plan.Standby, "streams/newer")); err != nil {
			t.Fatalf("after a power cut at write %d: %v", failAt, err)
		}
	}
}

func TestExportedDataIsKeptForAWeekOrUntilTheNextRejoin(t *testing.T) {
	rejoined := func(f *formerData, _ string) {
		f.joined = &record{offer: offer{Former: "next", Earlier: f.joined.predecessors()}}
	}
	for name, c := range map[string]struct {
		age    time.Duration
		change func(f *formerData, aside string)
		kept   bool
	}{
		"a week old":           {age: formerKept, kept: true},
		"older":                {age: formerKept + 1},
		"after another rejoin": {change: rejoined},
		"the standby of a replaced plan": {change: func(f *formerData, aside string) {
			f.joined = &record{offer: offer{Former: "other"}}
			_ = f.dir.Replace(filepath.Join(aside, exportedFile), nil)
		}},
		"such a standby after a recovery": {kept: true, change: func(f *formerData, aside string) {
			f.joined = nil
			_ = f.dir.Replace(filepath.Join(aside, exportedFile), nil)
		}},
		"without a readable identity": {age: 2 * formerKept, kept: true, change: func(f *formerData, aside string) {
			_ = f.dir.Replace(filepath.Join(aside, datadir.IdentityFile), nil)
		}},
		"made into a new cluster": {age: 2 * formerKept, kept: true, change: func(f *formerData, aside string) {
			file := filepath.Join(aside, datadir.IdentityFile)
			text, _ := f.dir.ReadFile(file)
			_ = f.dir.Replace(file, bytes.ReplaceAll(text, []byte(f.joined.Former), []byte(f.joined.Plan.Standby)))
		}},
	} {
		replay.Test(t, func(t *testing.T) {
			path := t.TempDir()
			mem, r := accepted(t, path)
			dir, _, err := prepare(t, mem, path, r, func(*datadir.Dir, map[uint64]uint64, io.Writer, func()) ([]uint64, error) {
				return []uint64{1}, nil
			})
			check(t, err)
			f := formerData{dir: dir, log: slog.New(slog.DiscardHandler), joined: r}
			if c.change != nil {
				c.change(&f, filepath.Join(formerDir, r.Former))
			}
			time.Sleep(c.age)
			f.removeExpired()
			if kept := slices.Contains(SetAside(dir), r.Former); kept != c.kept {
				t.Errorf("%s: the data is kept: %v", name, kept)
			}
		})
	}
}
