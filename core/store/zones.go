package store

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/message"
)

// zone summarises the references of consecutive rows, so that a search can skip them.
type zone struct {
	start, end  []byte // keys of the state machine; nil is no bound
	first, last message.Loc
	references  int
}

// zoneMap divides all rows of a group into zones. In the zero value, all rows count as changed.
type zoneMap struct {
	zones   []zone // in key order; immutable
	changed []bool // for each zone, whether a row was written or deleted since the summary
}

func newZoneMap(zones []zone) zoneMap { return zoneMap{zones, make([]bool, len(zones))} }

// find returns the position of a key's zone.
func (z zoneMap) find(key []byte) int {
	return sort.Search(len(z.zones), func(i int) bool { return bytes.Compare(z.zones[i].start, key) > 0 }) - 1
}

// touch records the change of a row.
func (z zoneMap) touch(key []byte) {
	if z.zones != nil {
		z.changed[z.find(key)] = true
	}
}

// outdated returns the key ranges with changed rows. Adjacent zones are joined.
func (z zoneMap) outdated() (ranges []keyRange) {
	if z.zones == nil {
		return []keyRange{{}}
	}
	for i, changed := range z.changed {
		switch {
		case changed && i > 0 && z.changed[i-1]:
			ranges[len(ranges)-1].end = z.zones[i].end
		case changed:
			ranges = append(ranges, keyRange{z.zones[i].start, z.zones[i].end})
		}
	}
	return ranges
}

// redrawn returns a map of other zones, with the changes that z has recorded.
func (z zoneMap) redrawn(zones []zone) zoneMap {
	if zones == nil {
		return zoneMap{}
	}
	next := newZoneMap(zones)
	for _, r := range z.outdated() {
		for i := next.find(r.start); i < len(zones) && (r.end == nil || bytes.Compare(zones[i].start, r.end) < 0); i++ {
			next.changed[i] = true
		}
	}
	return next
}

// storedRows reads the rows of one generation of a group. The rows must not change meanwhile.
type storedRows struct {
	from       getter // a pebble.Reader
	g          *Group
	generation uint64
	abort      <-chan struct{} // may be nil
}

// each visits the rows in a range of the state machine's keys.
func (r storedRows) each(keys keyRange, visit func(key, value []byte) error) error {
	bounds := keyRange{append(rowPrefix(r.g.id, r.generation), keys.start...), rowEnd(r.g.id, r.generation)}
	if keys.end != nil {
		bounds.end = append(rowPrefix(r.g.id, r.generation), keys.end...)
	}
	return r.scan(bounds, func(key, value []byte) error { return visit(key[rowPrefixBytes:], value) })
}

// references visits the references of a row.
func (r storedRows) references(key, value []byte, visit func(message.Loc, uint32)) error {
	if err := r.g.db.kind.rowContents(key, value, visit); err != nil {
		return fmt.Errorf("group %d: %w", r.g.id, unreadable(key, err))
	}
	return nil
}

// zones returns the current zones. It reads only the rows that have changed since the known ones.
func (r storedRows) zones(known zoneMap) ([]zone, error) {
	var zones []zone
	for i, changed := range known.changed {
		if !changed {
			zones = append(zones, known.zones[i])
		}
	}
	for _, keys := range known.outdated() {
		more, err := r.summarise(keys)
		if err != nil {
			return nil, err
		}
		zones = append(zones, more...)
	}
	slices.SortFunc(zones, func(a, b zone) int { return bytes.Compare(a.start, b.start) })
	return zones, nil
}

// summarise divides a range of keys into zones.
func (r storedRows) summarise(keys keyRange) (zones []zone, err error) {
	z := zone{start: keys.start, first: math.MaxUint64}
	note := func(loc message.Loc, _ uint32) {
		z.first = min(z.first, loc)
		z.last = max(z.last, loc)
		z.references++
	}
	size := 0
	err = r.each(keys, func(key, value []byte) error {
		if size >= r.g.db.kind.sizes.zoneBytes {
			z.end = bytes.Clone(key)
			zones = append(zones, z)
			z = zone{start: z.end, first: math.MaxUint64}
			size = 0
		}
		size += len(key) + len(value)
		return r.references(key, value, note)
	})
	z.end = keys.end
	return append(zones, z), err
}

// scan visits a range of the store's keys.
func (r storedRows) scan(keys keyRange, visit func(key, value []byte) error) error {
	r.g.db.readers.Add(1)
	defer r.g.db.readers.Add(-1)
	it, err := r.from.(pebble.Reader).NewIter(&pebble.IterOptions{LowerBound: keys.start, UpperBound: keys.end})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		switch value, err = it.ValueAndErr(); {
		case err != nil:
		case isClosed(r.abort):
			err = errAbandoned
		default:
			err = visit(it.Key(), value)
		}
	}
	if e := it.Close(); e != nil {
		return fmt.Errorf("group %d: reading its rows: %w", r.g.id, explained(e))
	}
	return err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
