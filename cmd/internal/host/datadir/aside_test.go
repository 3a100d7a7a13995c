package datadir

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// Each run lets one more operation of the disk succeed before one fails, and then repeats SetAside.
func TestSetAsideLosesNoFileWhicheverOperationFails(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	files := []string{LogDir + "/a", LogDir + "/b", StoreDir + "/c", DamagedDir + "/d", earlierDamaged + "1/e"}
	for _, older := range [][]string{nil, {"aside/older"}} {
		for failAt, left := 1, 0; left <= 0; failAt++ {
			left = 0
			disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(errorfs.Op) error {
				left--
				return map[bool]error{true: errorfs.ErrInjected}[left == 0]
			}))
			d := &Dir{fs: disk, raw: disk, path: "/data"}
			for _, name := range slices.Concat(files, older) {
				must(errors.Join(disk.MkdirAll(d.Path(filepath.Dir(name)), 0o700), d.Replace(name, []byte(name))))
			}
			left = failAt
			if d.SetAside("aside", []string{LogDir, StoreDir}) != nil {
				must(d.SetAside("aside", []string{LogDir, StoreDir}))
			}
			unused := left
			left = 0
			for _, name := range files {
				text, _ := d.ReadFile("aside/" + name)
				if stays, _ := d.Has(name); stays || string(text) != name {
					t.Fatalf("after a failure of operation %d, the copy of %s is %q, and the original stays: %v", failAt, name, text, stays)
				}
			}
			left = unused
		}
	}
}

func TestDamagedDataReturnsWithItsCluster(t *testing.T) {
	d := openDir(t, claimed(t, "c1"))
	check(t, errors.Join(d.FS().MkdirAll(d.Path(DamagedDir), 0o700), d.SetAside("aside", []string{LogDir})))
	check(t, d.PutBack("aside", []string{LogDir}))
	if dirs, err := d.DamagedDirs(); len(dirs) != 1 || err != nil {
		t.Errorf("the directory has %v (error: %v)", dirs, err)
	}
}
