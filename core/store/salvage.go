package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// Salvage is a store that no process has open, and that may be damaged. The caller must close it.
type Salvage struct {
	Damage     error    // the first that was found, or nil
	Unreadable []uint64 // the groups whose state cannot be loaded

	from   getter // a *pebble.DB; nil if the store does not open
	groups []uint64
}

// OpenSalvage verifies all files of the store in dir. It changes nothing.
func OpenSalvage(fs vfs.FS, dir string, groups []uint64) (*Salvage, error) {
	o := readOnlyOptions(fs)
	o.DisableConsistencyCheck = true
	p, err := pebble.Open(dir, o)
	if errors.Is(unusable(err), damage.ErrUnusable) || errors.Is(err, pebble.ErrDBDoesNotExist) {
		return &Salvage{Damage: err, Unreadable: groups}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("opening the store in %s to read it: %w", dir, err)
	}
	s := &Salvage{from: p}
	for _, path := range slices.Sorted(maps.Keys(tablesOf(p, fs, dir))) {
		err := checkTable(fs, path, &pacedFile{pace: func(int) error { return nil }})
		if err != nil && s.Damage == nil {
			s.Damage = fmt.Errorf("%s: %w", path, err)
		}
	}
	for _, id := range groups {
		if s.Damage != nil && s.eachRow(id, func(_, _ []byte) error { return nil }) != nil {
			s.Unreadable = append(s.Unreadable, id)
		} else {
			s.groups = append(s.groups, id)
		}
	}
	return s, nil
}

// Applied returns the last entry of a readable group's state. It is zero without a replica, and for the first state.
func (s *Salvage) Applied(group uint64) (index, term uint64) {
	if slices.Contains(s.groups, group) {
		if state, _, _ := readState(s.from.(pebble.Reader), group, metaState); state.conf != nil && state.index > 1 {
			return state.index, state.term
		}
	}
	return 0, 0
}

// Require adds a group to the unreadable ones if the store has forgotten its state at an index.
func (s *Salvage) Require(group, index uint64) {
	at := slices.Index(s.groups, group)
	if at < 0 {
		return
	}
	for _, name := range []string{metaState, metaStaged} {
		if state, _, err := readState(s.from.(pebble.Reader), group, name); err != nil || state.index >= index {
			return
		}
	}
	s.groups = slices.Delete(s.groups, at, at+1)
	s.Unreadable = append(s.Unreadable, group)
	s.Damage = cmp.Or(s.Damage, fmt.Errorf("the store's state of group %d is older than the log's start", group))
}

// Close closes the store.
func (s *Salvage) Close() error {
	if s.from == nil {
		return nil
	}
	return s.from.Close()
}

func (s *Salvage) rows(group uint64) (storedRows, error) {
	state, _, err := readState(s.from.(pebble.Reader), group, metaState)
	return storedRows{from: s.from, g: &Group{id: group, db: new(DB)}, generation: state.generation}, err
}

// eachRow visits all that a group has stored, except for its contents.
func (s *Salvage) eachRow(group uint64, visit func(key, value []byte) error) error {
	rows, err := s.rows(group)
	if err != nil {
		return err
	}
	return rows.scan(keyRange{rowPrefix(group, rows.generation), filesEnd(group)}, visit)
}

// CopyTo copies the readable groups to an empty store, in which no group is open. replace supplies the bytes
// for an unreadable content.
func (s *Salvage) CopyTo(to *DB, replace func(group uint64, size uint32) ([]byte, error)) error {
	w := bulk{db: to, b: pebbleOf(to).NewBatch()}
	defer w.close()
	for _, id := range s.groups {
		if err := cmp.Or(s.eachRow(id, w.set), s.copyContents(id, &w, replace)); err != nil {
			return err
		}
	}
	return cmp.Or(w.commit(), to.flush())
}

func (s *Salvage) copyContents(group uint64, w *bulk, replace func(group uint64, size uint32) ([]byte, error)) error {
	rows, unread := s.rows(group)
	state, _, _ := readState(s.from.(pebble.Reader), group, metaState) // unread has its error
	floor, err := readIndex(s.from.(pebble.Reader), group, metaFloor)
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	if floor > state.index+1 { // as a release may leave it; the log has the later contents
		floor = state.index + 1
		if err := w.set(metaKey(group, metaFloor), encodeIndex(floor)); err != nil {
			return err
		}
	}
	rows.g.db.kind = w.db.kind
	zones, err := rows.zones(zoneMap{})
	if err != nil {
		return err
	}
	return rows.census(zones, 0, firstLoc(floor), nil).each(func(page []counted) error {
		for _, c := range page {
			b, err := rows.g.movedContent(s.from, rows.generation, ref{c.loc, c.size})
			if errors.Is(err, pebble.ErrNotFound) {
				continue // the row names a consumed message
			}
			if err != nil {
				b, err = replace(group, c.size)
			}
			if err := cmp.Or(err, w.set(contentKey(group, rows.generation, c.loc), b)); err != nil {
				return err
			}
		}
		return nil
	})
}
