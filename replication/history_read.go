package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/replication/log"
)

// HistoryIndexDir is a directory in HistoryOptions.Dir in which readers may keep an index of the log.
const HistoryIndexDir = "ids"

// HistoryReach returns the oldest index after which this node can replay a group's log. It is an
// estimate from the segments' index ranges, and reads no entries. It returns false if only the
// newest checkpoint is left. Safe from any goroutine.
func (n *Node) HistoryReach(group uint64) (index uint64, ok bool) {
	first, _ := n.log.Group(group).FirstIndex() // never fails
	if first <= firstIndex+1 {                  // the first entry has only the membership
		return 0, true
	}
	for _, s := range slices.Backward(n.log.Segments()) {
		for _, r := range s.Groups {
			if r.Group == group && r.Last+1 >= first {
				first = min(first, r.First)
			}
		}
	}
	if states := n.history.statesFrom(group, first); len(states) > 0 && first > firstIndex+1 {
		return states[0].Index, true
	}
	return 0, first <= firstIndex+1
}

// PastState is a copy of the store from which a group's log can be replayed.
type PastState struct {
	Dir   string
	Made  time.Time
	Index uint64 // a lower bound of the group's applied index
}

// statesFrom returns the saved states that need no entry of a group before first.
func (h *history) statesFrom(group, first uint64) (list []PastState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.States {
		if index, has := s.IndexMin[group]; has && index+1 >= first {
			list = append(list, PastState{h.path(s.name()), s.Made, index})
		}
	}
	return list
}

// Past is a group's history window, opened for reading. No segment is dropped until Close, unless
// the disk fills.
type Past struct {
	*log.Archive
	States  []PastState // the oldest first
	h       *history
	unpin   func()
	written uint64
}

// OpenPast opens a group's history window. Reads call pace before each record that they skim, so
// that the caller can slow them down, or abort them by returning an error.
func (n *Node) OpenPast(group uint64, pace func() error) (_ *Past, err error) {
	p := &Past{h: &n.history, unpin: n.pin(group, 0), written: n.log.Stats().Bytes}
	p.h.addReaders(1)
	if p.Archive, err = n.log.Group(group).Archive(pace); err != nil {
		p.Close()
		return nil, err
	}
	p.States = p.h.statesFrom(group, p.First())
	return p, nil
}

func (h *history) addReaders(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.readers += n
}

// Err returns an error once the reader must close the window, because it keeps too much log on a
// full disk.
func (p *Past) Err() error {
	n := p.h.n
	if n.full.Load() != nil || (n.log.Stats().Bytes-p.written > uint64(n.opts.SegmentBytes) && p.h.pressed()) {
		return errors.New("the disk is too full to keep the log for a search")
	}
	return nil
}

// Close ends the reading, so that old segments and states can be removed again.
func (p *Past) Close() {
	p.h.addReaders(-1)
	p.unpin()
}

// LogSegments lists the log's segments, including those of the history window. Safe from any
// goroutine.
func (n *Node) LogSegments() []log.SegmentInfo { return n.log.Segments() }

// WalkSegment visits the entries of a segment; see log.Log.Walk. Safe from any goroutine.
func (n *Node) WalkSegment(s log.SegmentInfo, visit func(data []byte) error) error {
	return n.log.Walk(s, visit)
}

// AppliedState returns the index of the last applied entry, and the state's fingerprint there. It
// fails if the group has stopped, or this node has no replica.
func (g *Group) AppliedState(ctx context.Context) (index, fingerprint uint64, err error) {
	var state struct{ index, fingerprint uint64 }
	done := make(chan error, 1)
	g.apply.put(work{task: func(m Machine) {
		switch {
		case m == nil:
			done <- errStoppedGroup
		case m.Conf() == nil:
			done <- errNoReplica
		default:
			state.index, _ = m.Applied()
			state.fingerprint = m.Fingerprint()
			done <- nil
		}
	}})
	select {
	case err := <-done:
		return state.index, state.fingerprint, err
	case <-ctx.Done():
		return 0, 0, ctx.Err()
	}
}
