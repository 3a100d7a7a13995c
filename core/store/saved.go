package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// Saved is a group's checkpoint, opened for a replay. The caller must close it.
type Saved struct {
	from  getter // a pebble.Reader
	group uint64
	state stateMeta
}

// OpenSaved opens a group's checkpoint in a copy of the store that Image has made.
func OpenSaved(fs vfs.FS, dir string, group uint64) (*Saved, error) {
	p, err := openReadOnly(fs, dir)
	if err != nil {
		return nil, fmt.Errorf("opening the store in %s to read it: %w", dir, err)
	}
	return savedIn(p, group)
}

// Saved returns a group's newest checkpoint, which must be closed before the store. Safe from any
// goroutine.
func (d *DB) Saved(group uint64) (*Saved, error) { return savedIn(pebbleOf(d).NewSnapshot(), group) }

func savedIn(from pebble.Reader, group uint64) (*Saved, error) {
	state, _, err := readState(from, group, metaState)
	if err != nil {
		return nil, errors.Join(err, from.Close())
	}
	return &Saved{from, group, state}, nil
}

// Index returns the last entry that the checkpoint includes.
func (s *Saved) Index() uint64 { return s.state.index }

// Close releases the checkpoint.
func (s *Saved) Close() error { return s.from.Close() }

// Load returns a new state machine with the checkpoint's state. It calls pace before each row, and
// ends with that function's error.
func (s *Saved) Load(pace func() error) (_ *core.Machine, err error) {
	it, err := s.from.(pebble.Reader).NewIter(&pebble.IterOptions{
		LowerBound: rowPrefix(s.group, s.state.generation),
		UpperBound: rowEnd(s.group, s.state.generation),
	})
	if err != nil {
		return nil, err
	}
	m := core.New(s.group)
	for it.First(); it.Valid() && err == nil; it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = errors.Join(pace(), m.Load(it.Key()[rowPrefixBytes:], value))
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return m, m.Loaded()
}

// Rows is a core.RowReader for the checkpoint.
func (s *Saved) Rows(prefix []byte, visit func(key, value []byte) bool) {
	it, err := s.from.(pebble.Reader).NewIter(&pebble.IterOptions{
		LowerBound: append(rowPrefix(s.group, s.state.generation), prefix...),
		UpperBound: rowEnd(s.group, s.state.generation),
	})
	if err != nil {
		return
	}
	defer it.Close() //nolint:errcheck // a reader treats rows that it has not received as missing
	for it.First(); it.Valid() && bytes.HasPrefix(it.Key()[rowPrefixBytes:], prefix); it.Next() {
		if value, err := it.ValueAndErr(); err != nil || !visit(it.Key()[rowPrefixBytes:], value) {
			return
		}
	}
}

// Content returns a content that had been moved out of the log at the time of the checkpoint.
func (s *Saved) Content(loc message.Loc, size uint32) ([]byte, error) {
	return (&Group{id: s.group, db: new(DB)}).movedContent(s.from, s.state.generation, ref{loc, size})
}

// ReadSnapshot returns a new state machine with the state of a group's snapshot. It passes the
// messages' contents to a function, in the order of their locations; the bytes are valid during the
// call.
func ReadSnapshot(from io.Reader, group uint64, content func(message.Loc, []byte) error) (*core.Machine, error) {
	in, err := newStreamReader(from)
	m := core.New(group)
	var row []byte
	for err == nil {
		var kind byte
		var b []byte
		switch kind, b, err = in.next(); {
		case err != nil:
		case kind == frameEnd:
			return m, m.Loaded()
		case kind == frameRowPiece:
			row = append(row, b...)
		case kind == frameRow:
			row = append(row, b...)
			if len(row) < 4 || int(binary.BigEndian.Uint32(row)) > len(row)-4 {
				return nil, fmt.Errorf("%w: a row is shorter than its key", ErrSnapshot)
			}
			end := 4 + binary.BigEndian.Uint32(row)
			err = m.Load(row[4:end], row[end:])
			row = row[:0]
		case kind == frameContent && len(b) >= 8:
			err = content(message.Loc(binary.BigEndian.Uint64(b)), b[8:])
		}
	}
	return nil, err
}
