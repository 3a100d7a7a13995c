package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/understudy-mq/understudy/internal/discard"
)

// Trim replaces each file that begins with removed messages by a copy of its other messages. The old file is deleted
// after the next checkpoint. It returns the bytes that it has written. Safe from any goroutine.
func (s *Set) Trim(ctx context.Context) (written int64, err error) {
	for _, x := range s.all() {
		bytes, failure := x.trim(ctx)
		written += bytes
		err = errors.Join(err, failure)
	}
	return written, err
}

// beginsTooEarly reports whether a file has both removed messages and others. The caller holds x.mu.
func (x *Stream) beginsTooEarly(f *file) bool { return f.first < x.from && x.from < f.next }

func (x *Stream) trim(ctx context.Context) (written int64, err error) {
	x.set.repairing.Lock()
	defer x.set.repairing.Unlock()
	x.mu.Lock()
	if len(x.files) == 0 || !x.beginsTooEarly(x.files[0]) {
		x.mu.Unlock()
		return 0, nil
	}
	old, end := x.files[0], x.files[0].next
	rest := &file{first: x.from, next: x.from, changed: true}
	x.mu.Unlock()
	if err := x.keepStray(rest); err != nil {
		return 0, err
	}
	if err = x.copyInto(ctx, rest, end); err == nil && !x.replace(old, rest) {
		err = errors.New("it has changed meanwhile")
	}
	if err != nil {
		return 0, errors.Join(fmt.Errorf("rewriting %s: %w", x.path(old), err), x.removeUnfinished(rest))
	}
	return rest.bytes, nil
}

// copyInto writes the stream's messages up to the offset end to a new file, and syncs it.
func (x *Stream) copyInto(ctx context.Context, f *file, end uint64) error {
	for f.next < end {
		blocks, err := x.set.Copy(x.id, f.next, end, false, partBytes)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		b, err := span(blocks)
		if err != nil || b.first != f.next {
			return fmt.Errorf("%w: message %d is unreadable", ErrDamaged, f.next)
		}
		if err := x.write(f, blocks, f.bytes); err != nil {
			return err
		}
		if f.bytes == 0 {
			f.since = b.since
		}
		f.bytes += int64(len(blocks))
		f.next = b.next
		f.until = b.until
	}
	return nil
}

// replace puts rest in the place of the stream's first file, unless that is no longer old or has grown.
func (x *Stream) replace(old, rest *file) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.over || len(x.files) == 0 || x.files[0] != old || old.next != rest.next {
		return false
	}
	x.files[0] = rest
	x.drop(old, discard.Consumed(old.next, rest.next))
	x.set.markSideChanged(x)
	return true
}

// Strays returns the files without a row that have to stay for now, and the damaged ones. Safe from any goroutine.
func (s *Set) Strays() (paths []string) {
	s.sideMu.Lock()
	for _, f := range s.strays {
		paths = append(paths, f.path)
	}
	s.sideMu.Unlock()
	for _, x := range s.all() {
		x.mu.Lock()
		for _, f := range x.absent {
			paths = append(paths, x.path(f))
		}
		x.mu.Unlock()
	}
	return paths
}

// SyncRemovals keeps a power cut from bringing deleted files back. Safe from any goroutine.
func (s *Set) SyncRemovals() error {
	directories := []string{s.dir}
	for _, x := range s.all() {
		directories = append(directories, x.dir)
	}
	for _, dir := range directories {
		if err := syncDirectories(s.fs, []string{dir}); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (s *Set) all() []*Stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Values(s.streams), func(a, b *Stream) int { return cmp.Compare(a.id, b.id) })
}
