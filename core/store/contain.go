package store

import (
	"fmt"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/internal/panics"
)

// applyContained has the machine apply an entry, and returns a panic as an error. After any error
// the state is partial, and the group writes no more checkpoints.
func (g *Group) applyContained(index uint64, data []byte) (err error) {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	g.noteEntry(index)
	defer func() {
		if value := recover(); value != nil {
			err = panics.Report(g.db.o.Logger, panics.Apply, value)
			err = fmt.Errorf("%w%s", err, g.interrupted())
		}
		g.partial = err != nil
		g.applying.Store(0)
	}()
	g.feeds.Begin(&g.fx)
	err = g.m.Apply(index, data, &g.fx)
	if m, ok := g.m.(*core.Machine); ok && err == nil {
		g.feeds.Separate(m, index, &g.fx)
		g.level.Store(m.Level())
	}
	return err
}

func (g *Group) noteEntry(index uint64) {
	if m, ok := g.m.(*core.Machine); ok {
		g.marks.Lock()
		g.link, g.stamp = m.Link(), m.Stamp()
		g.marks.Unlock()
	}
	g.applying.Store(index)
}

// interrupted describes the command that panicked.
func (g *Group) interrupted() (text string) {
	defer panics.Recover(g.db.o.Logger, panics.Apply, nil) // decoding the command may be the cause
	m, ok := g.m.(*core.Machine)
	if !ok {
		return ""
	}
	id, name, vhost, user, ok := m.Interrupted()
	if !ok {
		return ""
	}
	return fmt.Sprintf(" (%s, vhost %q, user %q, command id %v)", strings.TrimPrefix(name, "*entry."), vhost, user, id)
}

// stuckAfter is how long monitoring waits for one entry to be applied before it considers the group
// stuck.
const stuckAfter = 500 * time.Millisecond

// TryView calls f with the state machine, for monitoring. Unlike View, it returns false without
// calling f while the group is stuck in one entry. Safe from any goroutine.
func (g *Group) TryView(f func(*core.View)) bool {
	if !g.machineMu.TryLock() && !g.awaitMachine() {
		return false
	}
	defer g.machineMu.Unlock()
	if m, ok := g.m.(*core.Machine); ok {
		f(&m.View)
	}
	return true
}

// awaitMachine locks machineMu, unless one entry holds it for stuckAfter. Only the first callers
// wait for a stuck entry, so goroutines do not pile up behind it.
func (g *Group) awaitMachine() bool {
	index := g.applying.Load()
	if index != 0 && index == g.stuckAt.Load() {
		return false
	}
	locked := make(chan struct{})
	abandoned := make(chan struct{})
	go func() {
		g.machineMu.Lock()
		select {
		case locked <- struct{}{}:
		case <-abandoned:
			g.machineMu.Unlock()
		}
	}()
	for {
		select {
		case <-locked:
			return true
		case <-time.After(stuckAfter):
		}
		before := index
		if index = g.applying.Load(); index != 0 && index == before {
			g.stuckAt.Store(index)
			close(abandoned)
			return false
		}
	}
}

// Link returns the group's state of replication between clusters, and its newest timestamp. While
// the group is stuck in an entry, it returns the values from before that entry. Safe from any
// goroutine.
func (g *Group) Link() (link core.Link, stamp int64) {
	if g.TryView(func(m *core.View) { link, stamp = m.Link(), m.Stamp() }) {
		return link, stamp
	}
	g.marks.Lock()
	defer g.marks.Unlock()
	return g.link, g.stamp
}
