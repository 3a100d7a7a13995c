package simulation

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
	"github.com/understudy-mq/understudy/replication/durable"
)

// olderParts copies the volumes, and stores more messages. Its fault puts one or two directories of that copy in the place
// of the current ones, or makes the log look older. Undoing the former discards all that was written to those directories,
// except for the stream files that a replay has completed.
func (s *stock) olderParts(variant uint64, random *rand.Rand) undoableFault {
	stopped := random.IntN(2) == 0
	if stopped {
		endAll(s.Nodes, random)
	}
	copies := map[*Node]*pagecache.Disk{}
	for _, n := range s.Nodes {
		copies[n] = n.disk.Cut()
	}
	if stopped {
		s.Start()
		s.world.AwaitReady()
	}
	s.add(s.Nodes[0], Pick(random, []int{1, 15}))
	time.Sleep(2 * time.Second)
	var dirs []string
	subset := variant % (1<<len(dataDirs) - 1)
	for i, dir := range dataDirs {
		if subset>>i&1 == 1 {
			dirs = append(dirs, dir)
		}
	}
	if dirs == nil {
		return withoutNewest(dataDirs[0], "*.seg", "*.end")
	}
	return func(n *Node) func() {
		current := n.disk.Restart()
		n.world.Eventf("the volume of %s has an older copy of %v", n.Name, dirs)
		n.replaceDirs(dirs, copies[n])
		return func() {
			if n.timesLogged(setsAside) == 0 {
				meanwhile := n.disk.Restart()
				n.replaceDirs(dirs, current)
				if slices.Contains(s.poweredOff, n) && slices.Equal(dirs, dataDirs[2:]) {
					n.keepStreamFiles(meanwhile)
				}
			}
		}
	}
}

// keepStreamFiles adds the stream files of another volume as the manual says. After a power cut, the files that are put
// back lack their unsynced messages, so those of the replay are the only complete ones.
func (n *Node) keepStreamFiles(from *pagecache.Disk) {
	names, err := diskfault.FilesBelow(from, dataDirs[2]+"/1")
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	n.world.Must("list the streams", err)
	for _, name := range names {
		if _, err := n.disk.Stat(name); err == nil {
			n.world.Must("rename "+name, n.disk.Rename(name, name+".returned"))
		}
		n.world.Must("copy "+name, errors.Join(n.disk.MkdirAll(n.disk.PathDir(name), 0o700), vfs.CopyAcrossFS(from, name, n.disk, name)))
	}
}

func (n *Node) replaceDirs(dirs []string, from *pagecache.Disk) {
	for _, dir := range dirs {
		n.world.Must("remove "+dir, n.disk.RemoveAll(dir))
		_, err := vfs.Clone(from, n.disk, dir, dir, vfs.CloneSync)
		n.world.Must("copy "+dir, errors.Join(err, durable.SyncDir(n.disk, dataDir)))
	}
}

// withoutNewest hides a directory's newest file that matches each of the patterns.
func withoutNewest(dir string, patterns ...string) undoableFault {
	var faults []undoableFault
	for _, pattern := range patterns {
		faults = append(faults, changedFiles(func(n *Node) (diskfault.Fault, error) {
			if names := n.filesLike(dir, pattern); len(names) > 0 {
				return diskfault.Hide(n.disk, slices.Max(names))
			}
			return diskfault.Fault{}, nil
		}))
	}
	return together(faults...)
}
