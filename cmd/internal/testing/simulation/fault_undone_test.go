package simulation

import (
	"errors"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/internal/diskfault"
)

var (
	fileFaults = []diskfault.Kind{diskfault.FlipBit, diskfault.ZeroBlock, diskfault.Truncate, diskfault.Remove, diskfault.BadBlock}
	dataDirs   = []string{dataDir + "/" + datadir.LogDir, dataDir + "/" + datadir.StoreDir, dataDir + "/" + datadir.StreamsDir}
)

// setsAside is in the log line of a node that gives up its data.
const setsAside = "sets its damaged"

// An undoableFault strikes a stopped node's disk. The function that it returns undoes that, on a stopped node too.
type undoableFault func(*Node) (undo func())

// pickUndoableFault returns a fault that strikes the same directory of each node.
func pickUndoableFault(random *rand.Rand) undoableFault {
	dir := Pick(random, dataDirs)
	switch choice := random.IntN(len(fileFaults) + 2); choice {
	case len(fileFaults):
		return changedFiles(func(n *Node) (diskfault.Fault, error) { return diskfault.Hide(n.disk, dir) })
	case len(fileFaults) + 1:
		return failingReads(Pick(random, readFailures(dir)))
	default:
		return changedFiles(func(n *Node) (diskfault.Fault, error) {
			return diskfault.Inflict(n.disk, dir, fileFaults[choice], random)
		})
	}
}

func changedFiles(strike func(*Node) (diskfault.Fault, error)) undoableFault {
	return func(n *Node) func() {
		fault, err := strike(n)
		n.world.Must("damage the files", err)
		n.world.Eventf("the volume of %s has %s", n.Name, fault.Text)
		return func() {
			if n.timesLogged(setsAside) == 0 { // otherwise the files belong to data that the node no longer has
				n.world.Must("undo the damage", fault.Undo(n.disk))
			}
		}
	}
}

func readFailures(dir string) []diskfault.Failure {
	return []diskfault.Failure{
		{Below: dir, Err: syscall.EACCES}, {Below: dir, Err: syscall.ESTALE},
		{Below: dir, Err: syscall.EIO}, {Below: dir, Err: syscall.EIO, Flaky: true},
	}
}

// failingReads can also strike a running node.
func failingReads(f diskfault.Failure) undoableFault {
	return func(n *Node) func() {
		n.world.Eventf("reads of %s fail: %+v", n.Name, f)
		n.reads.Fail(&f)
		return func() { n.reads.Fail(nil) }
	}
}

// missingTogether returns a fault that hides several files of each node.
func missingTogether(variant uint64, random *rand.Rand) undoableFault {
	anyFile := func() undoableFault {
		dir := Pick(random, dataDirs)
		return changedFiles(func(n *Node) (diskfault.Fault, error) {
			return diskfault.Inflict(n.disk, dir, diskfault.Remove, random)
		})
	}
	faults := []undoableFault{
		withoutNewest(dataDirs[1], "MANIFEST-*", "marker.manifest.*"),
		withoutBody(20),
		together(anyFile(), anyFile()),
		withoutNewest(dataDirs[1], "MANIFEST-*", "marker.manifest.*", "synced-*"),
		together(withoutBody(20), anyFile()),
	}
	return faults[variant%uint64(len(faults))]
}

func together(faults ...undoableFault) undoableFault {
	return func(n *Node) func() {
		var undo []func()
		for _, fault := range faults {
			undo = append(undo, fault(n))
		}
		return func() {
			for _, undo := range undo {
				undo()
			}
		}
	}
}

// withoutBody hides the oldest segment that has a message. In an encrypted log it hides one in the middle.
func withoutBody(number int) undoableFault {
	return changedFiles(func(n *Node) (diskfault.Fault, error) {
		names := n.filesLike(dataDirs[0], "*.seg")
		for _, name := range names {
			f, err := n.disk.Open(name)
			n.world.Must("open a segment", err)
			data, err := io.ReadAll(f)
			n.world.Must("read a segment", errors.Join(err, f.Close()))
			if strings.Contains(string(data), stockBody(number)) {
				return diskfault.Hide(n.disk, name)
			}
		}
		return diskfault.Hide(n.disk, names[(len(names)-1)/2])
	})
}

// filesLike returns the paths of a directory's files that match a pattern, in order.
func (n *Node) filesLike(dir, pattern string) []string {
	names, err := diskfault.FilesBelow(n.disk, dir)
	n.world.Must("list "+dir, err)
	return slices.DeleteFunc(names, func(name string) bool {
		matches, _ := path.Match(pattern, path.Base(name))
		return !matches
	})
}
