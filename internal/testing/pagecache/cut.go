package pagecache

import (
	"maps"
	"slices"
)

// survives decides at random whether an unsynced change reaches the disk. d.mu is held.
func (d *Disk) survives() bool { return d.Keep > 0 && d.rng.IntN(100) < d.Keep }

// Evict drops the clean pages from the cache, so data that a failed sync has lost is no longer
// readable.
func (d *Disk) Evict() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.nodes() {
		n.evict()
	}
}

// Restart returns the disk as the next process finds it after this one is killed.
func (d *Disk) Restart() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := d.copy(func(n *node) *node {
		return &node{data: n.data.clone(), disk: n.disk.clone(), dirty: maps.Clone(n.dirty), unregistered: maps.Clone(n.unregistered),
			names: maps.Clone(n.names), past: cloneAll(n.past)}
	})
	out.readOnly = d.readOnly
	return out
}

// Cut returns the disk as it is after a power cut.
func (d *Disk) Cut() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.copy(func(n *node) *node {
		if n.names == nil {
			return n.cut(d.survives)
		}
		all, at := n.everyNames(), 0
		for at < len(all)-1 && d.survives() {
			at++
		}
		return &node{names: maps.Clone(all[at])}
	})
}

func cloneAll(in []map[string]*node) (out []map[string]*node) {
	for _, m := range in {
		out = append(out, maps.Clone(m))
	}
	return out
}

// copy returns a copy of the disk. It calls the given function once to copy each file and
// directory. d.mu is held.
func (d *Disk) copy(of func(*node) *node) *Disk {
	out := New(d.rng.Uint64())
	out.Keep = d.Keep
	out.capacity = d.capacity
	out.capacity.used = 0
	copies := map[*node]*node{}
	for _, n := range d.nodes() {
		copies[n] = of(n)
		copies[n].modified = n.modified
	}
	for _, n := range copies {
		for _, names := range n.everyNames() {
			for name, child := range names {
				names[name] = copies[child]
			}
		}
	}
	out.root = copies[d.root]
	return out
}

// nodes returns all files and directories that are linked, or that a power cut could bring back.
// d.mu is held.
func (d *Disk) nodes() []*node {
	list := []*node{d.root}
	seen := map[*node]bool{d.root: true}
	for i := 0; i < len(list); i++ {
		for _, names := range list[i].everyNames() {
			for _, name := range slices.Sorted(maps.Keys(names)) {
				if child := names[name]; !seen[child] {
					seen[child] = true
					list = append(list, child)
				}
			}
		}
	}
	return list
}
