package simtest

import (
	"context"
	"time"

	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/replication"
)

// At either site one node may lack the replica of a data group, and knows that group only from its
// leader's delayed status reports. The primary may add groups.

const (
	groupMark = "group"
	// groupsAtEnd is the maximum number of groups in a run.
	groupsAtEnd = 4
	// bulletinDelay is the longest time by which a node without a replica learns of an entry.
	bulletinDelay = time.Second
	noNode        = -1
)

// grow moves a replica at one of the sites, or adds a group. w.mu is held.
func (w *World) grow() {
	switch without := w.rng.IntN(nodes+1) - 1; w.rng.IntN(5) {
	case 0, 1:
		w.Met["moves at the primary"]++
		w.source[1+w.rng.IntN(len(w.source)-1)].without = without
	case 2, 3:
		w.Met["moves at the standby"]++
		g := w.standby[1+w.rng.IntN(len(w.standby)-1)]
		if g.without = without; g.leader == without {
			g.leader = (without + 1) % nodes
		}
		w.spread(g) // a new replica catches up
	case 4:
		w.addGroup()
	}
}

// addGroup records a group in the system group, unless that is fenced. w.mu is held.
func (w *World) addGroup() {
	if system := w.source[0]; len(w.source) < groupsAtEnd && !w.sourceDead && system.fence == "" && system.by.Number == 0 {
		w.Met["added groups"]++
		w.source = append(w.source, newSourceGroup())
		w.commit(0, groupMark)
		w.publish(uint64(len(w.source) - 1))
	}
}

// openGroup lets the standby's nodes open a new group, whose creation the standby has replayed.
// w.mu is held.
func (w *World) openGroup() {
	id := uint64(len(w.standby))
	w.standby = append(w.standby, newStandbyGroup(int(id)%nodes))
	for node, l := range w.links {
		time.AfterFunc(time.Duration(w.jitter.Int64N(int64(bulletinDelay/2))), func() { l.Add(id, replica{member{w, node}, id}) })
	}
}

// logs returns the groups of a node of the primary.
func (w *World) logs(node int) map[uint64]source.Log {
	w.mu.Lock()
	defer w.mu.Unlock()
	logs := map[uint64]source.Log{}
	for g := range uint64(len(w.source)) {
		logs[g] = sourceLog{w, g, node}
	}
	return logs
}

// Read returns the entries after a position, also on a node that must fetch them from another's
// replica.
func (l sourceLog) Read(_ context.Context, index, term, hash uint64, bytesMax int) (replication.LinkRead, error) {
	return l.ReadLink(index, term, hash, bytesMax)
}

// AwaitEntry waits for an entry at the group's replicas.
func (l sourceLog) AwaitEntry(ctx context.Context, index uint64) {
	for ctx.Err() == nil {
		l.w.mu.Lock()
		there := !l.w.alone[l.node] && uint64(len(l.w.source[l.group].entries)) >= index
		l.w.mu.Unlock()
		if there {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
}
