package store

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"sort"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store/streams"
)

// Snapshot is replication.Snapshot, which this package may not import.
type Snapshot = interface {
	Index() uint64
	Term() uint64
	Conf() []byte
	io.WriterTo
	WriteWhole(io.Writer) (int64, error)
	Retained() int64
	io.Closer
}

// snapshot is a group's state at one log index. It reads rows and evacuated contents from a Pebble
// snapshot, and other contents from the log.
type snapshot struct {
	g     *Group
	p     *pebble.Snapshot
	state stateMeta
	floor uint64 // the contents of entries below this index are in the Pebble snapshot

	zones   func() ([]zone, error) // reads the rows only at its first call
	streams []streamRun
	files   streams.Capture
}

// streamRun is a stream's messages with the offsets from <= offset < to.
type streamRun struct{ stream, from, to uint64 }

// Snapshot captures the current state without copying it. The snapshot reads contents from the log,
// which must therefore keep all its entries until Close, even evacuated ones. Snapshot waits for a
// running checkpoint's commit, but not for its flush. WriteTo may be called repeatedly, from any
// goroutine, and writes the same bytes each time.
func (g *Group) Snapshot() (Snapshot, error) {
	g.settle()
	if err := g.commitExactRows(); err != nil {
		return nil, err
	}
	at := g.where.Load()
	var runs []streamRun
	g.m.Streams(func(stream uint64, list [][2]uint64) {
		for _, x := range list {
			runs = append(runs, streamRun{stream, x[0], x[1]})
		}
	})
	s := &snapshot{
		streams: runs,
		files:   g.kept.set.Capture(),
		g:       g, p: pebbleOf(g.db).NewSnapshot(), floor: at.floor,
		state: stateMeta{generation: at.generation, index: g.applied.index, term: g.applied.term, hash: g.applied.hash, conf: g.conf},
	}
	s.zones = sync.OnceValues(func() ([]zone, error) { return s.rows().zones(zoneMap{}) })
	return s, nil
}

// commitExactRows commits a checkpoint without waiting for its flush.
func (g *Group) commitExactRows() error {
	g.awaitCommit()
	if err := g.db.syncLog(); err != nil {
		return err
	}
	g.machineMu.Lock()
	g.m.Exact() // so that no row refers to a consumed message, whose content may be gone
	g.machineMu.Unlock()
	rows, after, files := g.collect()
	defer rows.close()
	if err := g.db.sync(files); err != nil {
		return err
	}
	if err := g.db.applyRows(rows); err != nil {
		return err
	}
	files.RemoveLater()
	g.db.schedule(after)
	return nil
}

func (s *snapshot) Index() uint64 { return s.state.index }
func (s *snapshot) Term() uint64  { return s.state.term }
func (s *snapshot) Conf() []byte  { return s.state.conf }

// Retained returns the size of the stream files that are kept only for open snapshots.
func (s *snapshot) Retained() int64 { return s.files.Retained() }

func (s *snapshot) Close() error {
	s.files.Close()
	return s.p.Close()
}

// WriteTo streams the snapshot.
func (s *snapshot) WriteTo(w io.Writer) (int64, error) { return s.write(w, nil) }

// WriteWhole writes the snapshot including the messages of stream queues, which WriteTo leaves out.
func (s *snapshot) WriteWhole(w io.Writer) (int64, error) { return s.write(w, s.streams) }

func (s *snapshot) write(w io.Writer, streams []streamRun) (int64, error) {
	out := newStreamWriter(w)
	if err := out.frame(frameHeader, s.header(), s.state.conf); err != nil {
		return out.bytes, err
	}
	rows, err := s.writeRows(out)
	if err != nil {
		return out.bytes, err
	}
	contents, err := s.writeContents(out)
	if err != nil {
		return out.bytes, err
	}
	for _, x := range streams {
		err := s.files.Whole(x.stream, x.from, x.to, func(blocks []byte, begins bool) error {
			return out.blocks(x.stream, blocks, begins)
		})
		if err != nil {
			return out.bytes, fmt.Errorf("group %d: %w", s.g.id, err)
		}
	}
	err = out.end(rows, contents)
	return out.bytes, err
}

const headerBytes = 4*8 + 1

func (s *snapshot) header() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, headerBytes), s.g.id)
	b = binary.BigEndian.AppendUint64(b, s.state.index)
	b = binary.BigEndian.AppendUint64(b, s.state.term)
	b = binary.BigEndian.AppendUint64(b, s.state.hash)
	if s.state.conf == nil {
		return append(b, 0)
	}
	return append(b, 1)
}

func (s *snapshot) rows() storedRows {
	return storedRows{from: s.p, g: s.g, generation: s.state.generation}
}

func (s *snapshot) writeRows(out *streamWriter) (rows uint64, err error) {
	var head []byte
	err = s.rows().each(keyRange{}, func(key, value []byte) error {
		rows++
		head = append(binary.BigEndian.AppendUint32(head[:0], uint32(len(key))), key...)
		return out.row(head, value)
	})
	return rows, err
}

func (s *snapshot) writeContents(out *streamWriter) (contents uint64, err error) {
	zones, err := s.zones()
	if err != nil {
		return 0, err
	}
	var head [8]byte
	write := func(loc message.Loc, b []byte) error {
		binary.BigEndian.PutUint64(head[:], uint64(loc))
		return out.frame(frameContent, head[:], b)
	}
	err = s.rows().census(zones, 0, math.MaxUint64, nil).each(func(page []counted) error {
		contents += uint64(len(page))
		moved := sort.Search(len(page), func(i int) bool { return page[i].loc.Index() >= s.floor })
		if err := s.rows().readMoved(page[:moved], write); err != nil {
			return err
		}
		return s.g.readLog(page[moved:], write)
	})
	return contents, err
}
