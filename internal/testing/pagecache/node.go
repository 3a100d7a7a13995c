package pagecache

import (
	"maps"
	"slices"
	"time"
)

// node is the inode of a file or a directory.
type node struct {
	data content // a file's bytes as processes read them
	disk content // the bytes that survive a power cut
	// dirty has the pages that the next sync writes. unregistered has the pages that a failed sync has
	// lost, which no later sync writes.
	dirty, unregistered map[int]bool

	modified time.Time // when a file was created or last written

	names map[string]*node // a directory's entries; nil for a file
	// past has the earlier versions of a directory's entries, starting with that of its last sync.
	past []map[string]*node
}

func newFile() *node {
	return &node{dirty: map[int]bool{}, unregistered: map[int]bool{}, modified: time.Now()}
}

func newFolder() *node { return &node{names: map[string]*node{}} }

// change changes a directory's entries atomically: a power cut keeps either all of the change or
// none.
func (n *node) change(f func(names map[string]*node)) {
	n.past = append(n.past, maps.Clone(n.names))
	f(n.names)
}

// everyNames returns every version of a directory's entries since its last sync, ending with the
// current one.
func (n *node) everyNames() []map[string]*node { return append(slices.Clone(n.past), n.names) }

func (n *node) write(b []byte, at int64) {
	if len(b) == 0 {
		return
	}
	end := int(at) + len(b)
	n.data.write(b, int(at))
	n.modified = time.Now()
	for page := int(at) / pageBytes; page*pageBytes < end; page++ {
		n.dirty[page] = true
	}
}

// writeBack writes the dirty pages to the disk, as a sync does. A page is lost if survives returns
// false.
func (n *node) writeBack(survives func() bool) {
	whole := true
	for _, page := range slices.Sorted(maps.Keys(n.dirty)) {
		switch {
		case n.unregistered[page]:
		case survives():
			n.save(page)
		default:
			n.unregistered[page] = true
			whole = false
		}
	}
	clear(n.dirty)
	if whole {
		n.disk.size = n.data.size
	}
}

// save puts a page on the disk.
func (n *node) save(page int) {
	n.disk.size = max(n.disk.size, min((page+1)*pageBytes, n.data.size))
	n.disk.copyPage(&n.data, page)
}

// evict takes the clean pages from the cache.
func (n *node) evict() {
	for page := range n.unregistered {
		n.data.copyPage(&n.disk, page)
		delete(n.dirty, page)
	}
	clear(n.unregistered)
}

// cut returns the file as it is after a power cut.
func (n *node) cut(survives func() bool) *node {
	kept := &node{data: n.data, disk: n.disk.clone()}
	for _, page := range slices.Sorted(maps.Keys(n.dirty)) {
		if !n.unregistered[page] && survives() {
			kept.save(page)
		}
	}
	return &node{data: kept.disk.clone(), disk: kept.disk, dirty: map[int]bool{}, unregistered: map[int]bool{}}
}
