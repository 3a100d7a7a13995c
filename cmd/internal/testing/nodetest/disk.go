package nodetest

import (
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// sparseFS has real files, so that a test can inspect them, but reserves no space and does not
// sync. Reserving log segments would take most of a short test's processor time. It hides the
// host's free space and the order of its directory entries, which vary between runs.
type sparseFS struct{ vfs.FS }

func (fs sparseFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	return sparseFile{f}, nil
}

func (fs sparseFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	slices.Sort(names)
	return names, err
}

func (sparseFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{
		TotalBytes: Healthy.DiskTotal,
		AvailBytes: Healthy.DiskFree,
		UsedBytes:  Healthy.DiskTotal - Healthy.DiskFree,
	}, nil
}

// Unwrap returns the underlying file system, so that the data directory is locked as on a real
// disk.
func (fs sparseFS) Unwrap() vfs.FS { return fs.FS }

type sparseFile struct{ vfs.File }

func (sparseFile) Preallocate(int64, int64) error { return nil }
func (sparseFile) Sync() error                    { return nil }
func (sparseFile) SyncData() error                { return nil }
