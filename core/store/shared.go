package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/message"
)

// sampleMax limits the contents in a sample. The estimate's error is then about 1 %.
const sampleMax = 16 << 10

// Sharing estimates how many times Live counts the average byte in the log: 1 if no content has
// several references. It reads the rows of the newest checkpoint, in bounded memory. Safe from any
// goroutine.
func (g *Group) Sharing(ctx context.Context) (float64, error) {
	g.db.life.RLock()
	defer g.db.life.RUnlock()
	if g.db.closed {
		return 0, ErrClosed
	}
	at := g.where.Load()
	it, err := pebbleOf(g.db).NewIter(&pebble.IterOptions{
		LowerBound: rowPrefix(g.id, at.generation), UpperBound: rowEnd(g.id, at.generation),
	})
	if err != nil {
		return 0, fmt.Errorf("group %d: reading its rows: %w", g.id, err)
	}
	s := contentSample{contents: map[message.Loc]sampledContent{}, spacing: 1}
	visit := func(loc message.Loc, size uint32) {
		if loc.Index() >= at.floor {
			s.add(loc, size)
		}
	}
	for it.First(); it.Valid() && err == nil && ctx.Err() == nil; it.Next() {
		err = g.db.kind.rowContents(it.Key()[rowPrefixBytes:], it.Value(), visit)
	}
	if err := errors.Join(err, ctx.Err(), it.Close()); err != nil {
		return 0, fmt.Errorf("group %d: reading its rows: %w", g.id, err)
	}
	return s.sharing(), nil
}

// contentSample counts the references to some contents, which it chooses in proportion to their size.
type contentSample struct {
	contents map[message.Loc]sampledContent
	spacing  uint64 // a power of two: one content is chosen for about this many bytes
}

type sampledContent struct{ size, references uint32 }

// chooses reports whether a content belongs to the sample. A larger spacing chooses a subset.
func (s *contentSample) chooses(loc message.Loc, size uint32) bool {
	var key [8]byte
	binary.LittleEndian.PutUint64(key[:], uint64(loc))
	return xxhash.Sum64(key[:])&(s.spacing-1) < uint64(size)
}

func (s *contentSample) add(loc message.Loc, size uint32) {
	if !s.chooses(loc, size) {
		return
	}
	s.contents[loc] = sampledContent{size, s.contents[loc].references + 1}
	for len(s.contents) > sampleMax {
		s.spacing *= 2
		maps.DeleteFunc(s.contents, func(loc message.Loc, c sampledContent) bool { return !s.chooses(loc, c.size) })
	}
}

func (s *contentSample) sharing() float64 {
	var distinct, referenced uint64
	for _, c := range s.contents {
		weight := max(uint64(c.size), s.spacing)
		distinct += weight
		referenced += weight * uint64(c.references)
	}
	if distinct == 0 {
		return 1
	}
	return float64(referenced) / float64(distinct)
}
