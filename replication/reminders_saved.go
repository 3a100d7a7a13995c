package replication

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/replication/durable"
)

const (
	// reachedFile is in the log's directory. It has a checksum, the cluster's id, and then a group, a
	// node, a term and an index for each replica. Without it, fewer older copies are detected.
	reachedFile     = "peers"
	reachedBytesMax = 1 << 20
	// reachedTicks is the interval at which changes are saved, unless a peer disconnects.
	reachedTicks = 600
)

// reached has the latest entries that the other voters have announced. Safe from any goroutine.
type reached struct {
	urgent atomic.Bool // a peer has disconnected since the last save
	saving atomic.Bool

	mu      sync.Mutex
	groups  map[uint64]map[uint64]logEnd // by group and node
	changed bool
}

func (r *reached) of(group, node uint64) logEnd {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.groups[group][node]
}

func (r *reached) raise(group, node uint64, end logEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.groups[group][node].before(end) {
		return
	}
	if r.groups == nil {
		r.groups = map[uint64]map[uint64]logEnd{}
	}
	if r.groups[group] == nil {
		r.groups[group] = map[uint64]logEnd{}
	}
	r.groups[group][node] = end
	r.changed = true
}

// prune forgets the nodes that may discard their logs of a group.
func (r *reached) prune(group uint64, m membership, system bool) {
	if len(m.ids()) == 0 {
		return // this replica has lost its state, or is about to get it
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.groups[group])
	maps.DeleteFunc(r.groups[group], func(node uint64, _ logEnd) bool { return !m.keepsLog(node, system) })
	r.changed = r.changed || len(r.groups[group]) < before
}

// takeChanges returns the content of reachedFile, or nil if nothing has changed since the last call.
func (r *reached) takeChanges(cluster string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.changed {
		return nil
	}
	r.changed = false
	body := appendString(nil, cluster)
	for _, group := range slices.Sorted(maps.Keys(r.groups)) {
		for _, node := range slices.Sorted(maps.Keys(r.groups[group])) {
			end := r.groups[group][node]
			for _, n := range []uint64{group, node, end.term, end.index} {
				body = binary.AppendUvarint(body, n)
			}
		}
	}
	return append(binary.AppendUvarint(nil, uint64(crc32.ChecksumIEEE(body))), body...)
}

// CopyPeerPositions copies the other voters' positions from a stopped node's former log directory to
// the empty one that replaces it. The node can then still tell that the others are older copies.
func CopyPeerPositions(fs vfs.FS, from, to string) error {
	text, err := durable.Read(fs, fs.PathJoin(from, reachedFile), reachedBytesMax)
	if err != nil {
		return nil //nolint:nilerr // the file is missing or damaged, which load also ignores
	}
	return durable.Replace(fs, fs.PathJoin(to, reachedFile), text)
}

func (n *Node) reachedPath() string { return n.opts.FS.PathJoin(n.opts.Dir, reachedFile) }

// load ignores a file that is missing, damaged or of another cluster. The next save replaces it.
func (r *reached) load(fs vfs.FS, dir, cluster string) {
	text, err := durable.Read(fs, fs.PathJoin(dir, reachedFile), reachedBytesMax)
	in := reader{b: text}
	sum := in.uvarint()
	if err != nil || sum != uint64(crc32.ChecksumIEEE(in.b)) || string(in.bytes()) != cluster {
		return
	}
	for len(in.b) > 0 {
		r.raise(in.uvarint(), in.uvarint(), logEnd{in.uvarint(), in.uvarint()})
	}
}

// Committed names an entry that a voter has applied.
type Committed struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// KnownCommitted returns, by group, the latest entry that the other voters have announced to a stopped node.
func KnownCommitted(fs vfs.FS, dir, cluster string) map[uint64]Committed {
	var r reached
	r.load(fs, dir, cluster)
	known := map[uint64]Committed{}
	for group, nodes := range r.groups {
		for _, end := range nodes {
			if end.index > known[group].Index {
				known[group] = Committed{end.term, end.index}
			}
		}
	}
	return known
}

// IsMissing reports whether a group's log lacks an entry that a stopped peer knows to be committed. A truncated entry
// counts as present. If the log has continued without the entry, the peer is among the Faults until it runs again.
func (n *Node) IsMissing(g *Group, peer uint64, c Committed) bool {
	last, _ := g.log.LastIndex()
	lastTerm, _ := g.log.Term(last)
	term, err := g.log.Term(c.Index)
	missing := last < c.Index || (err == nil && term != c.Term)
	if missing && lastTerm > c.Term {
		n.faults.notePeer(peer, FaultDiverged)
	}
	return missing || n.faults.peer(peer) == FaultDiverged
}

func (n *Node) saveReached() {
	if n.readOnly() != nil {
		return
	}
	if text := n.reached.takeChanges(n.opts.ClusterID()); text != nil {
		n.warn("cannot save the positions of the other voters", durable.Replace(n.opts.FS, n.reachedPath(), text))
	}
}

// tickReached saves the other voters' positions in the background when that is due.
func (n *Node) tickReached() {
	r := &n.reached
	if due := n.ticks%reachedTicks == 0 || r.urgent.Load(); !due || !r.saving.CompareAndSwap(false, true) {
		return
	}
	r.urgent.Store(false)
	n.all()[0].env.spawn(func(context.Context) {
		defer r.saving.Store(false)
		n.saveReached()
	})
}
