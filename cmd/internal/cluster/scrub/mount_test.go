package scrub_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const mountRemedy = "to a single volume, and use that copy as --data"

// mountFS has another volume at one path, as Linux presents it.
type mountFS struct {
	vfs.FS
	point string
}

func (m *member) mounted(name string) vfs.FS {
	return mountFS{m.o.FS, filepath.Join(m.o.Config.Data, name)}
}

func (fs mountFS) crosses(from, to string) bool {
	return strings.HasPrefix(from, fs.point+"/") != strings.HasPrefix(to, fs.point+"/")
}

func (fs mountFS) Rename(from, to string) error {
	switch {
	case fs.crosses(from, to):
		return syscall.EXDEV
	case from == fs.point, to == fs.point:
		return syscall.EBUSY
	}
	return fs.FS.Rename(from, to)
}

func (fs mountFS) Link(from, to string) error {
	if fs.crosses(from, to) {
		return syscall.EXDEV
	}
	return fs.FS.Link(from, to)
}

// moveToOneVolume follows the remedy for a mount point.
func (m *member) moveToOneVolume() {
	mounted := m.o.Config.Data
	m.o.Config.Data = m.t.TempDir()
	m.replaceData(mounted)
}

func TestARecoveryWorksOnAMountPointOrHasARemedy(t *testing.T) {
	for _, name := range []string{"log", "store", "streams"} {
		simulate(t, name, func(t *testing.T) {
			c := startCluster(t, 1, false)
			m := c.members[0]
			c.publish(20)
			c.stop()
			must(t, os.Remove(newest(m.files("store/MANIFEST-*"))))
			_, err := m.recoverOn(m.mounted(name))
			if name == "store" {
				if copies := append(m.files("left"), m.files("store.*")...); copies != nil || !strings.Contains(err.Error(), mountRemedy) {
					t.Fatalf("the recovery leaves %q, and ends with %v", copies, err)
				}
				m.moveToOneVolume()
				_, err = m.recoverOn(m.o.FS)
			}
			must(t, err)
			c.start()
			c.wantIntact(m)
		})
	}
}

func TestARepairLeavesAMountPointAloneAndHasARemedy(t *testing.T) {
	for _, name := range []string{"log", "store", "streams"} {
		simulate(t, name, func(t *testing.T) {
			c := startCluster(t, 3, false)
			m := c.members[0]
			c.publish(20)
			m.stop()
			for _, manifest := range m.files("store/MANIFEST-*") {
				must(t, os.Remove(manifest))
			}
			before, plain := m.tree(), m.o.FS
			m.o.FS = m.mounted(name)
			m.wantRefusedStart(mountRemedy)
			if !maps.Equal(before, m.tree()) {
				t.Error("the refused start has changed files")
			}
			m.o.FS = plain
			m.moveToOneVolume()
			m.start()
			c.awaitRepairs()
			c.wantIntact(m)
		})
	}
}
