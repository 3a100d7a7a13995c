package pagecache

import (
	"maps"
	"slices"
)

// node is a file or a folder, however many names it has.
type node struct {
	data content // a file's bytes as processes read them
	disk content // as a power cut leaves them
	// dirty pages are written by the next sync. Those that a failed sync has lost are deaf: no sync
	// writes them any more.
	dirty, unregistered map[int]bool

	names map[string]*node // of a folder; nil for a file
	// past is what the names were since the folder's last sync, beginning with that.
	past []map[string]*node
}

func newFile() *node { return &node{dirty: map[int]bool{}, unregistered: map[int]bool{}} }

func newFolder() *node { return &node{names: map[string]*node{}} }

// change changes a folder's names in one step, of which a power cut leaves all or nothing.
func (n *node) change(f func(names map[string]*node)) {
	n.past = append(n.past, maps.Clone(n.names))
	f(n.names)
}

// everyNames are a folder's names since its last sync, as they are now last.
func (n *node) everyNames() []map[string]*node { return append(slices.Clone(n.past), n.names) }

func (n *node) write(b []byte, at int64) {
	if len(b) == 0 {
		return
	}
	end := int(at) + len(b)
	n.data.write(b, int(at))
	for page := int(at) / pageBytes; page*pageBytes < end; page++ {
		n.dirty[page] = true
	}
}

// writeBack is what a sync does. Pages that do not survive are lost.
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

// cut is what a power cut leaves of a file.
func (n *node) cut(survives func() bool) *node {
	kept := &node{data: n.data, disk: n.disk.clone()}
	for _, page := range slices.Sorted(maps.Keys(n.dirty)) {
		if !n.unregistered[page] && survives() {
			kept.save(page)
		}
	}
	return &node{data: kept.disk.clone(), disk: kept.disk, dirty: map[int]bool{}, unregistered: map[int]bool{}}
}
