package simtest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/internal/notestest"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// The prefixes of the simulated primary's entries: a switchover's fence, its cancellation, a
// permanent fence, and a client's message.
const (
	fenceMark   = "fence:"
	openMark    = "open:"
	outlawsMark = "fenced:"
	messageMark = "message "
)

// committed is an entry of the primary's log.
type committed struct {
	entry.Position
	data []byte
	at   time.Time
}

// sourceGroup models a Raft group of the primary. World.mu guards it.
type sourceGroup struct {
	entries []committed // the first entry has index 2
	applied [nodes]uint64
	owed    [nodes]uint64 // the index that a partitioned or paused node will apply when it rejoins
	moved   [nodes]chan struct{}
	fence   string           // the switchover for which the group is fenced
	cancel  string           // the last switchover that was cancelled
	without int              // the node that has no replica, or noNode
	by      entry.Generation // the promoted cluster that has fenced the group permanently
}

func newSourceGroup() *sourceGroup {
	g := &sourceGroup{without: noNode}
	for i := range g.moved {
		g.applied[i] = 1
		g.moved[i] = make(chan struct{})
	}
	return g
}

// at returns the log position after the first n entries.
func (g *sourceGroup) at(n int) entry.Position {
	if n == 0 {
		return entry.Origin()
	}
	return g.entries[n-1].Position
}

// commit adds an entry to a group's log. Each node sees it a little later, in order. w.mu is held.
func (w *World) commit(group uint64, data string) {
	g := w.source[group]
	e := committed{data: []byte(data), at: time.Now()}
	e.Position = g.at(len(g.entries)).Next(1, e.data)
	g.entries = append(g.entries, e)
	for node := range g.applied {
		lag := w.lags[node]
		if node == g.without {
			lag += bulletinDelay
		}
		w.after(lag, func() { w.reach(g, node, e.Index) })
	}
}

// reach makes a node of the primary apply a group up to index. For a partitioned or paused node,
// that is deferred until it rejoins. w.mu is held.
func (w *World) reach(g *sourceGroup, node int, index uint64) {
	if w.alone[node] || w.stopped[node] {
		g.owed[node] = max(g.owed[node], index)
		return
	}
	g.applied[node] = max(g.applied[node], index)
	close(g.moved[node])
	g.moved[node] = make(chan struct{})
}

// rejoin ends the partition or pause of a node of the primary. w.mu is held.
func (w *World) rejoin(node int) {
	w.alone[node] = false
	w.stopped[node] = false
	for _, g := range w.source {
		w.reach(g, node, g.owed[node])
	}
}

// runs blocks while a node of the primary is paused.
func (w *World) runs(node int) {
	for {
		w.mu.Lock()
		stopped := w.stopped[node]
		w.mu.Unlock()
		if !stopped {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// sourceLog is one group's log as a node of the primary sees it.
type sourceLog struct {
	w     *World
	group uint64
	node  int
}

var _ source.Log = sourceLog{}

func (l sourceLog) ReadLink(index, term, hash uint64, bytesMax int) (replication.LinkRead, error) {
	l.w.runs(l.node)
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	g := l.w.source[l.group]
	r := replication.LinkRead{Status: replication.ReadEntries, Applied: g.applied[l.node], First: 2}
	if l.node == g.without {
		if l.w.alone[l.node] {
			return replication.LinkRead{}, errAlone
		}
		l.w.Met["relayed reads"]++
		r.Applied = uint64(len(g.entries) + 1)
	}
	if index > r.Applied {
		r.Status = replication.ReadAhead
		return r, nil
	}
	if g.at(int(index)-1) != (entry.Position{Index: index, Term: term, Hash: hash}) {
		r.Status = replication.ReadMismatch
		return r, nil
	}
	for _, e := range g.entries[index-1 : r.Applied-1] {
		bytesMax -= len(e.data)
		if bytesMax < 0 && len(r.Entries) > 0 {
			break
		}
		r.Entries = append(r.Entries, replication.LinkEntry{Index: e.Index, Term: e.Term, Data: e.data, Hash: e.Hash})
	}
	return r, nil
}

func (l sourceLog) Status() replication.Status {
	l.w.runs(l.node)
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	g := l.w.source[l.group]
	return replication.Status{Applied: g.applied[l.node], Leader: 1, Remote: l.node == g.without}
}

// Committed returns the group's commit index. It blocks while the node is partitioned from its
// peers.
func (l sourceLog) Committed(ctx context.Context) (uint64, error) {
	for {
		l.w.pause(5 * time.Millisecond)
		l.w.runs(l.node)
		l.w.mu.Lock()
		alone := l.w.alone[l.node]
		index := uint64(len(l.w.source[l.group].entries) + 1)
		l.w.mu.Unlock()
		if !alone {
			l.w.pause(5 * time.Millisecond)
			l.w.runs(l.node)
			return index, nil
		}
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
}

func (l sourceLog) Changed() <-chan struct{} {
	l.w.mu.Lock()
	defer l.w.mu.Unlock()
	return l.w.source[l.group].moved[l.node]
}

// sourceNode implements the interfaces that the link server of a primary's node depends on.
type sourceNode struct {
	notestest.Ignored
	w    *World
	node int
}

var (
	_ source.Switch = sourceNode{}
	_ source.Notes  = sourceNode{}
)

func (sourceNode) Note(string, string, uint64, []wire.Position) {}

func (s sourceNode) identity() source.Identity {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	return source.Identity{Cluster: sourceID, Role: "primary", Fenced: s.w.source[0].by.Number > 0}
}

var errAlone = errors.New("no majority answers")

// Drain fences the groups for a switchover one after another, or lifts the fences if it is
// cancelled.
func (s sourceNode) Drain(_ context.Context, d wire.Drain) (wire.DrainAnswer, error) {
	for group := uint64(0); group < uint64(len(s.w.logs(s.node))); group++ {
		s.w.runs(s.node)
		s.w.mu.Lock()
		g := s.w.source[group]
		if s.w.alone[s.node] {
			s.w.mu.Unlock()
			return wire.DrainAnswer{}, errAlone
		}
		switch {
		case d.Cancelled:
			if first := s.w.standby[0].now; first.Role == link.Promoted && first.Accepted && first.Switch == d.Switch {
				s.w.fail("the source takes a switch back for which the standby has promoted itself")
			}
			g.cancel = d.Switch
			if g.fence == d.Switch {
				g.fence = ""
				s.w.commit(group, openMark+d.Switch)
			}
		case g.fence == "" && g.by.Number == 0 && g.cancel != d.Switch:
			g.fence = d.Switch
			s.w.commit(group, fenceMark+d.Switch)
		}
		s.w.mu.Unlock()
		s.w.pause(100 * time.Millisecond) // let the standby observe a primary that is only partly fenced
	}
	return wire.DrainAnswer{State: "fenced"}, nil
}

// Fence fences the primary permanently, after checking that its log contains the positions at which
// the standby was promoted.
func (s sourceNode) Fence(_ context.Context, f wire.Fence) (wire.FenceAnswer, error) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	for _, cut := range f.Cuts {
		g := s.w.source[cut.Group]
		if n := int(cut.Index) - 1; n > len(g.entries) || g.at(n) != cut.Position {
			s.w.fail("group %d was cut at %+v, which is no place of the source's log", cut.Group, cut.Position)
			return wire.FenceAnswer{}, source.ErrConflict
		}
	}
	for group, g := range s.w.source {
		if g.by.Number == 0 {
			g.by = f.Generation
			s.w.commit(uint64(group), outlawsMark+f.Generation.Cluster)
		}
	}
	return wire.FenceAnswer{Fenced: true}, nil
}

// publish commits a client's message to a group, unless the primary is dead or the group is fenced.
// w.mu is held.
func (w *World) publish(group uint64) {
	if g := w.source[group]; !w.sourceDead && g.fence == "" && g.by.Number == 0 {
		w.published++
		w.commit(group, fmt.Sprintf("%s%d %s", messageMark, w.published, strings.Repeat("x", w.rng.IntN(200))))
	}
}
