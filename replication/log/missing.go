package log

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/understudy-mq/understudy/internal/discard"
)

// A file that is missing or unreadable may return. While the log lacks entries, every new header therefore
// still lists it, and a later recovery replays it like any other segment.

// recordAbsent notes the listed segments that recovery has not read. If no entry is missing, they were dropped.
func (l *Log) recordAbsent(ends map[uint64]seal) {
	incomplete := slices.ContainsFunc(l.allGroups(), func(g *Group) bool {
		return g.index.base > g.index.truncated.index+1 || slices.ContainsFunc(g.index.slots, slot.missing)
	})
	for _, id := range slices.Sorted(maps.Keys(ends)) {
		if l.segment(id) == nil && (incomplete || slices.Contains(l.unused, id)) {
			l.absent = append(l.absent, ends[id])
		}
	}
}

// replaced returns the evidence that a file has none of the entries that the log lacks. Those belong to
// the first segment that proves their existence, so any earlier file may have them.
func (l *Log) replaced(id uint64) discard.Evidence {
	l.segmentsMu.RLock()
	defer l.segmentsMu.RUnlock()
	var missing []discard.Span
	for _, s := range l.segments {
		if s.incomplete {
			missing = append(missing, discard.Span{To: s.id})
		}
	}
	return discard.Replaced(discard.Span{From: id, To: id + 1}, missing)
}

func (l *Log) isReplaced(id uint64) bool {
	return l.replaced(id).Check(l.o.FS, l.segmentPath(id)) == nil
}

// leaveUnused records that a segment leaves the log, while its file stays until releaseAbsent.
func (l *Log) leaveUnused(s *segment) {
	l.unused = append(l.unused, s.id)
	l.segmentsMu.Lock()
	defer l.segmentsMu.Unlock()
	if !s.unlisted {
		l.absent = append(l.absent, seal{s.id, s.end, s.chain})
	}
}

// releaseAbsent gives up the missing and unused files whose entries have been consumed or replaced.
func (l *Log) releaseAbsent() error {
	for _, id := range slices.Clone(l.unused) {
		if !l.isReplaced(id) {
			continue
		}
		if err := l.releaseFile(id); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("log: removing segment %d: %w", id, err)
		}
		if err := l.syncDir(); err != nil {
			return err
		}
		l.unused = slices.DeleteFunc(l.unused, func(other uint64) bool { return other == id })
		l.o.Damage.Repaired(l.segmentPath(id))
	}
	awaited := slices.DeleteFunc(slices.Clone(l.absent), func(s seal) bool { return l.isReplaced(s.id) })
	l.segmentsMu.Lock()
	defer l.segmentsMu.Unlock()
	l.absent = awaited
	return nil
}

func (l *Log) releaseFile(id uint64) error {
	if slices.ContainsFunc(l.absent, func(s seal) bool { return s.id == id }) {
		return discard.Remove(l.o.FS, l.segmentPath(id), l.replaced(id))
	}
	if t := l.o.Tolerance; l.loss.End || (t != nil && len(t.Lost) > 0) {
		return nil // the file may yet continue the log at a later start, for which it needs its name
	}
	return l.keepUnlisted(id)
}

// keepUnlisted renames a file that no header lists, if it exists. The log has continued without knowing
// its entries, so nothing shows that they exist elsewhere.
func (l *Log) keepUnlisted(id uint64) error {
	kept, err := discard.Keep(l.o.FS, l.segmentPath(id))
	if kept != "" {
		l.o.Logger.Warn("the log has continued without this file: delete it if no message is missing", "file", kept)
	}
	return err
}
