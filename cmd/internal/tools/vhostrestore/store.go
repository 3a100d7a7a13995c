package vhostrestore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	statestore "github.com/understudy-mq/understudy/core/store"
	"github.com/understudy-mq/understudy/core/store/streams"
)

// flushTimeout limits the wait for stream messages that the replay has applied, but not yet written.
const flushTimeout = time.Minute

// store reads the messages of a replayed backup.
type store struct {
	ctx     context.Context
	set     *groups.Set
	cursors map[uint64]*statestore.Cursor // by group
}

var _ core.SalvageStore = store{}

// items passes the items of the vhost's restore to emit.
func (f *found) items(ctx context.Context, emit func(item []byte, messages int) error) error {
	s := store{ctx, f.set, map[uint64]*statestore.Cursor{}}
	for _, group := range f.chosen.groups {
		cursor, err := f.set.Replica(group).State.Cursor()
		if err != nil {
			return err
		}
		defer cursor.Close()
		s.cursors[group] = cursor
	}
	return f.salvage.Items(s, emit)
}

// Content implements core.SalvageStore.
func (s store) Content(group uint64, loc message.Loc, size uint32) ([]byte, error) {
	return s.cursors[group].Content(loc, size)
}

// Stream implements core.SalvageStore. It skips the messages that the backup does not have.
func (s store) Stream(group, stream, from, to uint64, visit func(message.Numbered, int64) error) error {
	files := s.set.Replica(group).State.Files()
	gaps := slices.DeleteFunc(files.Missing(), func(l streams.Lack) bool { return l.Stream != stream })
	for from < to {
		end := to
		for _, gap := range gaps {
			if gap.To > from {
				end = min(end, max(gap.From, from))
			}
		}
		if end == from {
			from = gaps[slices.IndexFunc(gaps, func(l streams.Lack) bool { return l.From <= from && from < l.To })].To
			continue
		}
		r := files.Stream(stream).Read(from, 0)
		if err := errors.Join(s.read(r, end-from, visit), r.Close()); err != nil {
			return err
		}
		from = end
	}
	return nil
}

// read visits the next messages of a stream.
func (s store) read(r *streams.Reader, count uint64, visit func(message.Numbered, int64) error) error {
	for count > 0 {
		list, err := r.Next(1)
		switch {
		case err != nil:
		case len(list) == 0:
			err = s.await(r)
		default:
			count--
			err = visit(list[0], r.Stamp())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s store) await(r *streams.Reader) error {
	ctx, written := context.WithTimeout(s.ctx, flushTimeout)
	defer written()
	if r.Await(written) {
		<-ctx.Done()
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("messages of a stream cannot be read from the backup: %w", ctx.Err())
	}
	return s.ctx.Err()
}
