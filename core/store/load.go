package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// loadBytes is the size of the batches of rows that the reading goroutine passes to the decoding
	// one.
	loadBytes = 256 << 10
	// loadsAhead is the number of row batches that can be in use at once.
	loadsAhead = 4
)

// rowRun is a batch of consecutive rows, copied out of Pebble.
type rowRun struct {
	bytes []byte
	ends  [][2]int // the end offsets in bytes of each row's key and value
}

// loadRows loads a checkpoint's or snapshot's rows into a new state machine. Reading and
// decompressing take almost as long as decoding, and the node serves no client meanwhile, so the
// two run concurrently.
func loadRows(p *pebble.DB, m machine, group, generation uint64) error {
	it, err := p.NewIter(&pebble.IterOptions{LowerBound: rowPrefix(group, generation), UpperBound: rowEnd(group, generation)})
	if err != nil {
		return fmt.Errorf("group %d: reading its rows: %w", group, err)
	}
	free := make(chan *rowRun, loadsAhead)
	full := make(chan *rowRun, loadsAhead)
	for range loadsAhead {
		free <- new(rowRun)
	}
	var unread error
	go func() {
		defer close(full)
		for it.First(); it.Valid() && unread == nil; {
			run := <-free
			unread = run.fill(it)
			full <- run
		}
	}()
	for run := range full {
		if err == nil {
			err = run.load(m)
		}
		free <- run
	}
	if err = errors.Join(err, unread); err != nil {
		return errors.Join(fmt.Errorf("group %d: %w; %s", group, err, damaged), it.Close())
	}
	if err := it.Close(); err != nil {
		return fmt.Errorf("group %d: reading its rows: %w", group, explained(err))
	}
	if err := m.Loaded(); err != nil {
		return fmt.Errorf("group %d: its stored rows are inconsistent: %w; %s", group, err, damaged)
	}
	return nil
}

// fill replaces the batch's rows with the iterator's next ones.
func (r *rowRun) fill(it *pebble.Iterator) error {
	for r.bytes, r.ends = r.bytes[:0], r.ends[:0]; it.Valid() && len(r.bytes) < loadBytes; it.Next() {
		key := it.Key()[rowPrefixBytes:]
		value, err := it.ValueAndErr()
		if err != nil {
			return unreadable(key, err)
		}
		r.bytes = append(append(r.bytes, key...), value...)
		r.ends = append(r.ends, [2]int{len(r.bytes) - len(value), len(r.bytes)})
	}
	return nil
}

func (r *rowRun) load(m machine) error {
	at := 0
	for _, end := range r.ends {
		key := r.bytes[at:end[0]:end[0]]
		value := r.bytes[end[0]:end[1]:end[1]]
		if err := m.Load(key, value); err != nil {
			return unreadable(key, err)
		}
		at = end[1]
	}
	return nil
}

func unreadable(key []byte, err error) error {
	return fmt.Errorf("the row %x cannot be read: %w", key, err)
}
