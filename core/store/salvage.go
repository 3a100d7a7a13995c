package store

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/damage"
)

// Salvage is a store that no process has open, and that may be damaged. The caller must close it.
type Salvage struct {
	Damage     error    // the first that was found, or nil
	Unreadable []uint64 // the groups whose state cannot be loaded

	// ReadEntry reads the log, which may still have a content that the store has lost. May be nil.
	ReadEntry func(group, index uint64, offset, size int) ([]byte, error)

	from   getter // a *pebble.DB; nil if the store does not open
	groups []uint64
}

// OpenSalvage verifies all files of the store in dir. It changes nothing.
func OpenSalvage(fs vfs.FS, dir string, groups []uint64) (*Salvage, error) {
	switch exists, err := Exists(fs, dir); {
	case err != nil:
		return nil, err
	case !exists:
		return &Salvage{Damage: pebble.ErrDBDoesNotExist, Unreadable: groups}, nil
	}
	manifest := checkClosedManifest(fs, dir)
	if errors.Is(manifest, damage.ErrBadBlock) {
		return &Salvage{Damage: manifest, Unreadable: groups}, nil
	}
	if manifest != nil && damage.Classify(manifest) != damage.Damaged {
		return nil, manifest
	}
	o := readOnlyOptions(fs)
	o.DisableConsistencyCheck = true
	p, err := pebble.Open(dir, o)
	if errors.Is(unusable(err), damage.ErrUnusable) || errors.Is(err, pebble.ErrDBDoesNotExist) {
		return &Salvage{Damage: err, Unreadable: groups}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("opening the store in %s to read it: %w", dir, err)
	}
	_, missing := p.SSTables()
	s := &Salvage{from: p, Damage: cmp.Or(manifest, missing)}
	for _, path := range slices.Sorted(maps.Keys(tablesOf(p, fs, dir))) {
		err := checkTable(fs, path, unpaced())
		if err != nil && damage.Classify(err) != damage.Damaged { // a salvage would give up intact messages
			return nil, errors.Join(err, p.Close())
		}
		if err != nil && s.Damage == nil {
			s.Damage = fmt.Errorf("%s: %w", path, err)
		}
	}
	for _, id := range groups {
		var err error
		if s.Damage != nil {
			err = s.eachRow(id, func(_, _ []byte) error { return nil })
		}
		switch damage.Classify(err) {
		case damage.Intact:
			s.groups = append(s.groups, id)
		case damage.Damaged:
			s.Unreadable = append(s.Unreadable, id)
		default:
			return nil, errors.Join(err, p.Close())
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

// Conf returns the membership of a readable group's state, or nil.
func (s *Salvage) Conf(group uint64) []byte {
	if !slices.Contains(s.groups, group) {
		return nil
	}
	state, _, _ := readState(s.from.(pebble.Reader), group, metaState) // it is zero after an error
	return state.conf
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

// StreamsIntact reports whether the files below dir have all stream messages of a readable group's state.
func (s *Salvage) StreamsIntact(fs vfs.FS, dir string, group uint64) (bool, error) {
	if s.Conf(group) == nil {
		return true, nil
	}
	rows, err := s.rows(group)
	if err != nil {
		return false, err
	}
	g := rows.g
	g.m = coreMachine.make(group)
	g.kept.set = streams.New(fs, fs.PathJoin(dir, strconv.FormatUint(group, 10)), nil)
	if err := loadRows(s.from.(*pebble.DB), g.m, group, rows.generation); err != nil {
		return false, err
	}
	if err := rows.loadFiles(g.kept.set); err != nil {
		return false, err
	}
	if err := g.expectStreams(); err != nil {
		return false, err
	}
	return g.kept.set.Intact()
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
		if err := s.eachRow(id, w.set); err != nil {
			return err
		}
		if err := s.copyContents(id, &w, replace); err != nil {
			return err
		}
	}
	if err := w.commit(); err != nil {
		return err
	}
	return to.flush()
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
	var owed debts
	if err := owed.load(rows); err != nil {
		return err
	}
	return rows.census(zones, 0, firstLoc(floor), owed.contents()).each(func(page []counted) error {
		for _, c := range page {
			b, err := rows.g.movedContent(s.from, rows.generation, ref{c.loc, c.size})
			if errors.Is(err, pebble.ErrNotFound) {
				continue // the row names a consumed message
			}
			if damage.Classify(err) == damage.Damaged {
				b, err = s.lostContent(group, c, replace)
			}
			if err != nil {
				return err
			}
			if err := w.set(contentKey(group, rows.generation, c.loc), b); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Salvage) lostContent(group uint64, c counted, replace func(group uint64, size uint32) ([]byte, error)) ([]byte, error) {
	if s.ReadEntry != nil {
		if b, err := s.ReadEntry(group, c.loc.Index(), c.loc.Offset(), int(c.size)); damage.Classify(err) != damage.Damaged {
			return b, err
		}
	}
	return replace(group, c.size)
}
