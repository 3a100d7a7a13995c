package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/pagecache"
	"github.com/understudy-mq/understudy/internal/diskfault"
	"github.com/understudy-mq/understudy/replication/durable"
)

// olderParts copies the volumes, and stores more messages. Its fault puts one or two directories of that copy in the place
// of the current ones, or makes the log look older. Undoing the former discards all that was written to those directories.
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
		return withoutNewest(".seg", ".end")
	}
	return func(n *Node) func() {
		current := n.disk.Restart()
		n.world.Eventf("the volume of %s has an older copy of %v", n.Name, dirs)
		n.replaceDirs(dirs, copies[n])
		return func() {
			if n.timesLogged(setsAside) == 0 {
				n.replaceDirs(dirs, current)
			}
		}
	}
}

func (n *Node) replaceDirs(dirs []string, from *pagecache.Disk) {
	for _, dir := range dirs {
		n.world.Must("remove "+dir, n.disk.RemoveAll(dir))
		_, err := vfs.Clone(from, n.disk, dir, dir, vfs.CloneSync)
		n.world.Must("copy "+dir, errors.Join(err, durable.SyncDir(n.disk, dataDir)))
	}
}

// withoutNewest hides the log's newest file with each of the suffixes.
func withoutNewest(suffixes ...string) undoableFault {
	return func(n *Node) func() {
		var undo []func()
		for _, suffix := range suffixes {
			undo = append(undo, changedFiles(func(n *Node) (diskfault.Fault, error) {
				names, err := n.disk.List(dataDirs[0])
				n.world.Must("list the log", err)
				names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, suffix) })
				return diskfault.Hide(n.disk, fmt.Sprint(dataDirs[0], "/", slices.Max(names)))
			})(n))
		}
		return func() {
			for _, undo := range undo {
				undo()
			}
		}
	}
}
