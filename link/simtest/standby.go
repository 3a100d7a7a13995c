package simtest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link"
)

// standbyGroup is a group of the standby; World.mu guards it.
type standbyGroup struct {
	now      link.Standing        // the committed state
	seen     [nodes]link.Standing // the state that each node has applied
	moved    [nodes]chan struct{}
	version  uint64 // counts the changes of the committed state
	versions [nodes]uint64
	leader   int
	without  int      // the node that has no replica, or noNode
	replayed [][]byte // the data of the replayed entries, from index 2 on
}

func newStandbyGroup(leader int) *standbyGroup {
	g := &standbyGroup{now: link.Standing{Role: link.Primary, Position: entry.Origin()}, leader: leader, without: noNode}
	for i := range g.moved {
		g.seen[i] = g.now
		g.moved[i] = make(chan struct{})
	}
	return g
}

// spread delivers the group's committed state to its leader at once, and to the other nodes after a
// delay. w.mu is held.
func (w *World) spread(g *standbyGroup) {
	g.version++
	now := g.now
	version := g.version
	listed := len(w.standby)
	for node := range g.seen {
		see := func() {
			if version > g.versions[node] { // updates may arrive out of order
				g.seen[node] = now
				g.versions[node] = version
				if g == w.standby[0] {
					w.listed[node] = listed
				}
				close(g.moved[node])
				g.moved[node] = make(chan struct{})
			}
		}
		switch node {
		case g.leader:
			see()
		case g.without:
			w.after(bulletinDelay, see)
		default:
			w.after(5*time.Millisecond, see)
		}
	}
}

// takes replays an entry of the primary in a standby's group, if it is the next one. w.mu is held.
func (w *World) takes(group uint64, e entry.Replay) {
	g := w.standby[group]
	if g.now.Role != link.Standby || e.Source != sourceID || g.now.Position.Next(e.Position.Term, e.Inner) != e.Position {
		return
	}
	g.now.Position = e.Position
	g.now.Source = e.Source
	g.replayed = append(g.replayed, e.Inner)
	switch data := string(e.Inner); {
	case strings.HasPrefix(data, fenceMark):
		g.now.Fence = data[len(fenceMark):]
	case strings.HasPrefix(data, openMark):
		g.now.Fence = ""
		g.now.Undone = data[len(openMark):]
	case data == groupMark:
		w.openGroup()
	}
	w.spread(g)
}

// carries applies one of the standby's own commands to a group. w.mu is held.
func (w *World) carries(group uint64, cmd entry.Command) {
	g := w.standby[group]
	s := &g.now
	switch x := cmd.(type) {
	case *entry.LinkAttach:
		if s.Role != link.Primary {
			return
		}
		s.Role = link.Standby
		s.Source = x.Source
	case *entry.LinkAccept:
		if s.Role != link.Standby || (s.Switch == x.Switch && (s.Accepted || s.Cancelled)) {
			return
		}
		s.Switch = x.Switch
		s.Accepted = true
		s.Cancelled = false
	case *entry.LinkCancel:
		if s.Role != link.Standby || (s.Switch == x.Switch && s.Cancelled) {
			return
		}
		s.Switch = x.Switch
		s.Accepted = false
		s.Cancelled = true
	case *entry.LinkPromote:
		if s.Role != link.Standby || (x.Switch != "" && s.Switch == x.Switch && s.Cancelled) {
			return
		}
		if x.Switch == entry.PromotionPlanned {
			w.closedAt(s.Fence)
		} else if x.Switch != "" {
			w.closedAt(x.Switch)
		}
		s.Role = link.Promoted
		s.Generation = x.Generation
	}
	w.spread(g)
}

// closedAt fails the run unless every group of the primary is fenced for the switchover. w.mu is
// held.
func (w *World) closedAt(id string) {
	for group, g := range w.source {
		if g.fence != id {
			w.fail("the standby promotes itself for a switch for which group %d of the source is not fenced", group)
		}
	}
}

// member is a node of the standby.
type member struct {
	w    *World
	node int
}

var (
	_ link.Cluster = member{}
	_ link.Replica = replica{}
)

func (m member) ID() string { return standbyID }

func (m member) Groups() (ids []uint64) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	for g := range uint64(max(m.w.listed[m.node], groups)) {
		ids = append(ids, g)
	}
	return ids
}

func (m member) Standing(group uint64) link.Standing {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	g := m.w.standby[group]
	s := g.seen[m.node]
	s.Leads = g.leader == m.node
	s.Remote = g.without == m.node
	return s
}

// Propose hands a command to the group's leader, if it can be reached.
func (m member) Propose(group uint64, cmd entry.Command) error {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if !m.w.reaches(m.node, m.w.standby[group].leader) {
		return errors.New("the leader is away")
	}
	m.w.after(5*time.Millisecond, func() { m.w.carries(group, cmd) })
	return nil
}

// Waits implements link.Cluster.
func (m member) Waits() bool {
	return slices.ContainsFunc(m.Groups(), func(g uint64) bool { return m.Standing(g).Role == link.Primary })
}

func (m member) Serves() error { return nil }

func (m member) Hosts() []string { return nil }

func (m member) WonFailover() bool { return false }

func (m member) Held() bool { return false }

// FenceTaken implements link.Cluster.
func (m member) FenceTaken(address string) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if m.w.source[0].by.Number == 0 {
		m.w.fail("%s is taken to be fenced", address)
	}
}

func (m member) Begins(uint64) link.Beginning { return link.Beginning{At: entry.Origin()} }

// replica is a group on a node of the standby.
type replica struct {
	member
	group uint64
}

func (r replica) Standing() link.Standing { return r.member.Standing(r.group) }

// Replay sends entries to the group's leader. They are lost if the leader is unreachable, or
// changes before they arrive.
func (r replica) Replay(entries []entry.Replay) error {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	leader := r.w.standby[r.group].leader
	if !r.w.reaches(r.node, leader) {
		return nil
	}
	r.w.after(3*time.Millisecond, func() {
		if r.w.standby[r.group].leader != leader {
			return
		}
		for _, e := range entries {
			r.w.takes(r.group, e)
		}
	})
	return nil
}

// Wait implements link.Replica.
func (r replica) Wait(ctx context.Context, index uint64) {
	for {
		r.w.mu.Lock()
		g := r.w.standby[r.group]
		there := g.seen[r.node].Position.Index >= index
		moved := g.moved[r.node]
		r.w.mu.Unlock()
		if there {
			return
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return
		}
	}
}
