package scrub

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/task"
	"github.com/understudy-mq/understudy/replication"
)

var errBroken = errors.New("broken")

// scene is the Service of node 1 on real Raft groups. Its data directory has a log and a store of one file each.
type scene struct {
	facts.Record
	*Service
	t       *testing.T
	cluster *groupstest.Cluster
	other   *Service // of the last node
	failing *errorfs.Toggle
	free    atomic.Int64
	mounted atomic.Bool // the store is on another volume
}

// usedDir returns the directory of a node that has started before.
func usedDir(t *testing.T, fs vfs.FS) *datadir.Dir {
	dir := openDir(t, fs)
	groupstest.Must(t, errors.Join(dir.Claim(datadir.Identity{NodeID: 1, Groups: 1}), dir.Close()))
	dir = openDir(t, fs)
	for _, name := range []string{datadir.LogDir, datadir.StoreDir} {
		groupstest.Must(t, errors.Join(fs.MkdirAll(dir.Path(name), 0o700), dir.Replace(name+"/data", nil)))
	}
	return dir
}

func openDir(t *testing.T, fs vfs.FS) *datadir.Dir {
	dir, err := datadir.Open(fs, "/data", datadir.Program{})
	groupstest.Must(t, err)
	return dir
}

// contents returns words for the files that a directory has.
func contents(dir *datadir.Dir) (words []string) {
	for word, name := range map[string]string{
		"replicated": replicatedFile, "decided": decisionFile, "no-vote": datadir.LogDir + "/unsynced",
		"has=log": datadir.LogDir + "/data", "aside=log": datadir.DamagedDir + "/" + datadir.LogDir + "/data",
		"has=store": datadir.StoreDir + "/data", "aside=store": datadir.DamagedDir + "/" + datadir.StoreDir + "/data",
		"aside=streams":   datadir.DamagedDir + "/" + datadir.StreamsDir,
		"earlier=log":     datadir.DamagedDir + ".kept-1/" + datadir.LogDir,
		"earlier=streams": datadir.DamagedDir + ".kept-1/" + datadir.StreamsDir,
	} {
		if has, _ := dir.Has(name); has {
			words = append(words, word)
		}
	}
	slices.Sort(words)
	return words
}

// check checks a table, whose rows replace the "%" of a script. The cluster has two nodes, or is "alone".
func check(t *testing.T, script, watched string, table facts.Table) {
	t.Helper()
	table.Check(t, func(row string) (result string) {
		groupstest.Run(t, 2-strings.Count(script+row, "alone"), func(t *testing.T, c *groupstest.Cluster) {
			s := newScene(t, c)
			for word, v := range facts.Words(strings.Replace(script, "%", row, 1)) {
				s.play(word, v)
			}
			s.failing.Off()
			for _, f := range s.o.Damage.Status().Files {
				s.Note("damaged", facts.If(f.Obstacle != "", "stuck"))
			}
			result = s.Show(watched, contents(s.o.Dir)...)
		})
		return result
	})
}

func newScene(t *testing.T, c *groupstest.Cluster) *scene {
	s := &scene{t: t, cluster: c, failing: &errorfs.Toggle{Injector: errorfs.ErrInjected}}
	s.free.Store(1 << 30)
	mount := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if s.mounted.Load() && op.Kind == errorfs.OpRename && strings.HasPrefix(op.Path, "/data/store/") {
			return syscall.EXDEV
		}
		return nil
	})
	for _, n := range slices.Backward(c.Nodes) {
		fs := errorfs.Wrap(errorfs.Wrap(vfs.NewMem(), mount), s.failing)
		s.other = s.Service
		s.Service = New(Options{
			Groups: n.Set, Store: &store.DB{}, Dir: usedDir(t, fs), Damage: damage.NewRegistry(n.Log),
			Disk:   diskspace.New(diskspace.Options{Gauge: func() (_, _ int64) { return s.free.Load(), 1 << 30 }}),
			Logger: n.Log, Restart: func() { s.Note("restart") },
		})
	}
	c.Start()
	return s
}

func (s *scene) play(word string, v facts.Value) {
	node := map[facts.Value]*Service{"": s.Service, "other": s.other}[v]
	dir, files := s.o.Dir, node.o.Groups.Replica(groupstest.Data).State.Files()
	switch word {
	case "alone":
	case "disk-low":
		s.free.Store(0)
	case "disk-fails":
		s.failing.On()
	case "stopped":
		_ = s.o.Groups.Replica(groupstest.Data).Raft().BetweenEntries(s.t.Context(), func() { panic(errBroken) })
		groupstest.Settle()
	case "stream-gap":
		groupstest.Must(s.t, files.Expect(1, [][2]uint64{{0, 9}}))
	case "nowhere":
		files.Lost(files.Lacking()[0])
	case "damaged":
		node.o.Damage.Found("file", errBroken)
	case "unusable":
		node.unusable.Store(true)
	case "demote":
		groupstest.Must(s.t, s.o.Groups.Node().Change(s.t.Context(), groupstest.Data, replication.Demote, 2, ""))
		groupstest.Settle()
	case "stream-files":
		groupstest.Must(s.t, dir.FS().MkdirAll(dir.Path(datadir.StreamsDir, "1", "stream"), 0o700))
	case "set-aside":
		groupstest.Must(s.t, setAside(dir))
		s.o.Damage.Found(dir.Path(datadir.DamagedDir), errSetAside)
	case "set-aside-again":
		groupstest.Must(s.t, errors.Join(dir.KeepDamaged(), setAside(dir)))
	case "mounted":
		s.mounted.Store(true)
	case "operator-removes":
		groupstest.Must(s.t, dir.Discard(datadir.DamagedDir))
	case "opened":
		s.Opened()
	case "record":
		s.Note(facts.If(!s.recordReplicated(), "unrecorded"))
	case "step":
		s.Note(facts.If(errors.Is(s.step(s.t.Context()), task.Again), "again"))
	case "condition":
		c := s.condition()
		s.Returns(facts.If(c.Incomplete, "incomplete"), facts.If(c.Damaged, "damaged"), facts.If(c.Unusable, "unusable"))
	case "start-over":
		s.Returns(s.startOver(s.t.Context(), errBroken))
	case "fetch-dropped":
		s.Returns(s.fetchDropped(s.t.Context()))
	case "give-up":
		err := IsReplicated(dir)
		if err == nil {
			err = GiveUp(dir, s.ask(s.t.Context()), s.o.Logger, errBroken)
		}
		s.Returns(err)
	case "keep":
		groupstest.Must(s.t, errors.Join(Withdraw(dir), Keep(dir)))
	case "prepare":
		groupstest.Must(s.t, Prepare(dir, s.o.Damage))
	default:
		s.t.Fatalf("unknown word %q", word)
	}
}
