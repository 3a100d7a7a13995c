package pagecache

import (
	"maps"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// hugeBytes is the size that a disk reports if it has no limit, or hides it.
const hugeBytes = 1 << 40

// capacity limits the total size of a disk's files. Hard links count once, and a deleted file does
// not count even if it is open.
type capacity struct {
	bytes    int // 0 is no limit
	hidden   bool
	used     int // 0 if it must be counted again
	refusals int
}

// Limit makes writes fail with ENOSPC if the files would exceed a total size; 0 is no limit.
// GetDiskUsage does not show a hidden limit, like a quota.
func (d *Disk) Limit(bytes int, hidden bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.capacity = capacity{bytes: bytes, hidden: hidden, refusals: d.capacity.refusals}
}

// Refusals returns the number of writes that the limit has refused, also before a restart.
func (d *Disk) Refusals() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.capacity.refusals
}

// GetDiskUsage implements vfs.FS.
func (d *Disk) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	err := d.ask(errorfs.OpGetDiskUsage, name, 0)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.capacity.bytes == 0 || d.capacity.hidden {
		return vfs.DiskUsage{TotalBytes: hugeBytes, AvailBytes: hugeBytes}, err
	}
	total, used := uint64(d.capacity.bytes), uint64(d.used())
	return vfs.DiskUsage{TotalBytes: total, UsedBytes: used, AvailBytes: total - min(used, total)}, err
}

// used returns the size of all files. d.mu is held.
func (d *Disk) used() int {
	if d.capacity.used > 0 {
		return d.capacity.used
	}
	seen := map[*node]bool{}
	for todo := []*node{d.root}; len(todo) > 0; todo = todo[1:] {
		d.capacity.used += todo[0].data.size
		for _, child := range todo[0].names {
			if !seen[child] {
				seen[child] = true
				todo = append(todo, child)
			}
		}
	}
	return d.capacity.used
}

// extend takes the space for a write up to an offset. The disk's mu is held.
func (f *file) extend(end int) error {
	c := &f.disk.capacity
	more := end - f.node.data.size
	if c.bytes == 0 || more <= 0 {
		return nil
	}
	if f.disk.used()+more > c.bytes {
		c.refusals++
		return &os.PathError{Op: "write", Path: f.name, Err: syscall.ENOSPC}
	}
	c.used += more
	return nil
}

// Truncate shortens the file, at once also on the disk.
func (f *file) Truncate(size int64) error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	for _, c := range []*content{&f.node.data, &f.node.disk} {
		c.size = min(c.size, int(size))
		maps.DeleteFunc(c.pages, func(page int, _ pageRef) bool { return page*pageBytes >= c.size })
	}
	f.disk.capacity.used = 0
	return nil
}
