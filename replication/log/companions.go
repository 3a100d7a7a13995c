package log

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/discard"
	"github.com/understudy-mq/understudy/replication/durable"
)

// Companions are the directories whose content is derived from a log. An older copy of one directory looks intact,
// but a node that runs on it removes data which the current one needs. So each has a mark of the log's end.
type Companions struct {
	Store   string
	Streams string // need not exist
}

const companionMarkFormat = "%016x-%016d-%010d.reached"

// companionMark is the name of an empty file. In a companion, it says how far the log was synced. In the log's
// directory, it repeats a mark that is durable in the store.
type companionMark struct {
	log uint64 // random, because a new log may inherit another one's companions; 0 without a mark
	end syncedEnd
}

func (m companionMark) name() string {
	return fmt.Sprintf(companionMarkFormat, m.log, m.end.segment, m.end.offset)
}

// companionMarks has the newest mark of each directory.
type companionMarks struct{ own, store, streams companionMark }

// newestMark returns a directory's newest mark of the given log, or with 0 of any log.
func newestMark(fs vfs.FS, dir string, log uint64) (newest companionMark, err error) {
	marks, err := listMarks(fs, dir)
	for _, m := range marks {
		if (log == 0 || m.log == log) && newest.end.before(m.end) {
			newest = m
		}
	}
	return newest, err
}

// StreamsKnowSeveralLogs reports whether more than one log has left its mark beside the streams.
func (c Companions) StreamsKnowSeveralLogs(fs vfs.FS) (bool, error) {
	marks, err := listMarks(fs, c.Streams)
	return slices.ContainsFunc(marks, func(m companionMark) bool { return m.log != marks[0].log }), err
}

func listMarks(fs vfs.FS, dir string) (marks []companionMark, err error) {
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("log: listing %s: %w", dir, err)
	}
	for _, name := range names {
		var m companionMark
		_, err := fmt.Sscanf(name, companionMarkFormat, &m.log, &m.end.segment, &m.end.offset)
		if err == nil && name == m.name() {
			marks = append(marks, m)
		}
	}
	return marks, nil
}

func (c Companions) read(fs vfs.FS, logDir string) (m companionMarks, err error) {
	if m.own, err = newestMark(fs, logDir, 0); m.own.log == 0 {
		return m, err
	}
	if m.store, err = newestMark(fs, c.Store, m.own.log); err != nil {
		return m, err
	}
	m.streams, err = newestMark(fs, c.Streams, m.own.log)
	return m, err
}

// storeIsOlder is false for a store without a mark, which a recovery or a rewind has written.
func (m companionMarks) storeIsOlder() bool { return m.store.log != 0 && m.store.end.before(m.own.end) }

// CheckStore returns an error if the store is an older copy than the closed log in logDir. Bodies would move into that copy,
// and their segments would be gone when the current store returns.
func (c Companions) CheckStore(fs vfs.FS, logDir string) error {
	m, err := c.read(fs, logDir)
	if err == nil && m.storeIsOlder() {
		return fmt.Errorf("%s is an older copy than %s: %w", c.Store, logDir, damage.ErrUnusable)
	}
	return err
}

// AcceptStore makes CheckStore accept the present store.
func (c Companions) AcceptStore(fs vfs.FS, logDir string) error {
	for {
		m, err := c.read(fs, logDir)
		if err != nil || !m.storeIsOlder() {
			return err
		}
		if err := discard.Remove(fs, fs.PathJoin(c.Store, m.store.name()), discard.Empty()); err != nil {
			return err
		}
		if err := durable.SyncDir(fs, c.Store); err != nil {
			return err
		}
	}
}

// knownEnd returns the furthest place that the log has reached, according to its own files and its companions.
func (l *Log) knownEnd(found listing) (end syncedEnd, err error) {
	if l.o.Companions.Store != "" {
		l.companions, err = l.o.Companions.read(l.o.FS, l.o.Dir)
	}
	if n := len(found.segments); n > 0 {
		end.segment = found.segments[n-1]
	}
	for _, marked := range []syncedEnd{found.end, l.companions.store.end, l.companions.streams.end} {
		if end.before(marked) {
			end = marked
		}
	}
	return end, err
}

// markCompanions repeats the end mark in the companions. Only a failed sync is an error, because older marks are still true.
func (l *Log) markCompanions() error {
	marks := &l.companions
	if !l.o.MarkCompanions || l.o.Companions.Store == "" {
		return nil
	}
	for marks.own.log == 0 {
		marks.own.log = newNonce()
	}
	if _, err := l.advanceMark(l.o.Companions.Streams, &marks.streams); err != nil {
		return err
	}
	// If the log's own mark were durable before the store's, a power cut would make the store look like an older copy.
	if moved, err := l.advanceMark(l.o.Companions.Store, &marks.store); !moved || err != nil {
		return err
	}
	_, err := l.advanceMark(l.o.Dir, &marks.own)
	return err
}

// advanceMark moves a directory's mark to the log's marked end, and syncs the directory.
func (l *Log) advanceMark(path string, m *companionMark) (moved bool, err error) {
	dir, unopened := l.o.FS.OpenDir(path)
	if unopened == nil {
		defer dir.Close()
	}
	next := companionMark{l.companions.own.log, l.marked}
	if moved = unopened == nil && l.moveMark(path, m.name(), next.name()); !moved {
		return false, nil
	}
	*m = next
	if err := dir.Sync(); err != nil {
		return true, fmt.Errorf("log: fsync of directory %s: %w", path, durable.OfSync(err))
	}
	return true, nil
}
