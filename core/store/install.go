package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"runtime"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/store/streams"
	"github.com/understudy-mq/understudy/internal/damage"
)

var errStaging = errors.New("a snapshot is being staged or installed")

// Stage reads a snapshot from r and stores it on disk for Install, replacing any staged snapshot.
// The current state is unchanged. It may read past the snapshot's end. After ErrSnapshot, or an
// error of ctx or r, nothing is staged. Safe from any goroutine, one call at a time.
func (g *Group) Stage(ctx context.Context, r io.Reader) (index, term uint64, conf []byte, err error) {
	if !g.staging.TryLock() {
		return 0, 0, nil, fmt.Errorf("group %d: %w", g.id, errStaging)
	}
	defer g.staging.Unlock()
	state, err := g.stage(ctx, r, nil)
	return state.index, state.term, state.conf, err
}

// stage reads a snapshot and stores it on disk, ready to install. For another cluster's snapshot,
// conf replaces its membership, and that cluster's local rows are skipped. The caller holds
// g.staging.
func (g *Group) stage(ctx context.Context, r io.Reader, conf []byte) (stateMeta, error) {
	s := &stager{g: g, generation: g.where.Load().generation + 1, seeds: conf != nil, out: bulk{db: g.db, b: pebbleOf(g.db).NewBatch()}}
	defer func() { s.out.close() }()
	s.clear()
	state, err := s.read(ctx, r)
	if conf != nil {
		state.conf = conf
	}
	if err == nil {
		err = s.keep(state)
	}
	if err != nil {
		s.out.b.Reset()
		s.clear()
		defer g.db.wantCompaction(keyRange{dataKey(g.id, s.generation), dataEnd(g.id)}) // the next attempt needs the space
		return stateMeta{}, errors.Join(fmt.Errorf("group %d: staging a snapshot: %w", g.id, err), s.out.commit())
	}
	return state, nil
}

// Seed installs another cluster's snapshot in an empty group, with the membership conf and without
// that cluster's local rows. It returns when the state is on disk. It fails like Stage, or if the
// group is not empty. A failure or a crash leaves the group empty.
func (g *Group) Seed(ctx context.Context, r io.Reader, conf []byte) error {
	if index, _ := g.Applied(); index > 0 {
		return fmt.Errorf("group %d: cannot install an initial snapshot: it already has data, up to entry %d", g.id, index)
	}
	if !g.staging.TryLock() {
		return fmt.Errorf("group %d: %w", g.id, errStaging)
	}
	state, err := g.stage(ctx, r, conf)
	g.staging.Unlock()
	if err != nil {
		return errors.Join(err, g.kept.set.Clear())
	}
	return g.Install(state.index, state.term)
}

// stager reads one snapshot.
type stager struct {
	g          *Group
	generation uint64
	seeds      bool // the snapshot is another cluster's, so its local rows are skipped
	out        bulk
	state      stateMeta
	lastKey    []byte
	rows       uint64
	expected   *census   // the contents that the rows refer to; nil until all rows have arrived
	refs       []counted // the rest of its current page
	key        []byte    // of the last content
	contents   uint64
	pieces     []byte // the parts received so far of stream blocks that span several frames
	rowPieces  []byte // the parts received so far of a row that spans several frames
}

// clear deletes any staged snapshot.
func (s *stager) clear() {
	s.out.b.Delete(metaKey(s.g.id, metaStaged), nil)
	s.out.b.DeleteRange(dataKey(s.g.id, s.generation), dataEnd(s.g.id), nil)
}

// keep marks the staged snapshot as complete by writing its metadata row last, and flushes.
func (s *stager) keep(state stateMeta) error {
	if err := s.out.set(metaKey(s.g.id, metaStaged), state.encode()); err != nil {
		return err
	}
	if err := s.out.commit(); err != nil {
		return err
	}
	return s.g.db.flush()
}

func (s *stager) read(ctx context.Context, r io.Reader) (stateMeta, error) {
	in, err := newStreamReader(r)
	if err != nil {
		return s.state, err
	}
	for take := s.first; take != nil; {
		if err := ctx.Err(); err != nil {
			return s.state, err
		}
		kind, b, err := in.next()
		if err != nil {
			return s.state, err
		}
		if err := take(kind, b); err != nil {
			return s.state, err
		}
		take = s.next
		if kind == frameEnd {
			take = nil
		}
	}
	return s.state, nil
}

// first processes the snapshot's first frame, which must be the header.
func (s *stager) first(kind byte, b []byte) error {
	if kind != frameHeader {
		return fmt.Errorf("%w: unexpected first frame %q", ErrSnapshot, kind)
	}
	return s.header(b)
}

// next processes a frame after the header.
func (s *stager) next(kind byte, b []byte) error {
	if len(s.rowPieces) > 0 && kind != frameRow && kind != frameRowPiece {
		return fmt.Errorf("%w: a row that came in pieces is incomplete", ErrSnapshot)
	}
	switch kind {
	case frameRowPiece:
		return s.rowPiece(b)
	case frameRow:
		if len(s.rowPieces) > 0 {
			b = append(s.rowPieces, b...)
			s.rowPieces = nil
		}
		return s.row(b)
	case frameContent:
		return s.content(b)
	case framePiece:
		return s.piece(b)
	case frameBlocks:
		return s.blocks(b)
	case frameEnd:
		return s.end(b)
	}
	return fmt.Errorf("%w: a frame of unknown kind %q", ErrSnapshot, kind)
}

func (s *stager) header(b []byte) error {
	if len(b) < headerBytes {
		return fmt.Errorf("%w: a header of %d bytes", ErrSnapshot, len(b))
	}
	if group := binary.BigEndian.Uint64(b); group != s.g.id {
		return fmt.Errorf("%w: it belongs to group %d", ErrSnapshot, group)
	}
	s.state = stateMeta{generation: s.generation, index: binary.BigEndian.Uint64(b[8:]), term: binary.BigEndian.Uint64(b[16:]),
		hash: binary.BigEndian.Uint64(b[24:])}
	if b[headerBytes-1] == 1 {
		s.state.conf = append([]byte{}, b[headerBytes:]...)
	}
	return nil
}

func (s *stager) row(b []byte) error {
	if s.contents > 0 {
		return fmt.Errorf("%w: a row after the contents", ErrSnapshot)
	}
	if len(b) < 4 || int(binary.BigEndian.Uint32(b)) > len(b)-4 {
		return fmt.Errorf("%w: a row's key does not fit its frame", ErrSnapshot)
	}
	n := int(binary.BigEndian.Uint32(b))
	key, value := b[4:4+n], b[4+n:]
	if s.rows > 0 && string(key) <= string(s.lastKey) {
		return fmt.Errorf("%w: row %x is out of order", ErrSnapshot, key)
	}
	s.lastKey = append(s.lastKey[:0], key...)
	s.rows++
	if s.seeds && s.g.db.kind.localRow(key) {
		return nil
	}
	err := s.g.db.kind.rowContents(key, value, func(message.Loc, uint32) {})
	if err != nil {
		return fmt.Errorf("%w: row %x: %w", ErrSnapshot, key, err)
	}
	return s.out.set(append(rowPrefix(s.g.id, s.generation), key...), value)
}

// rowBytesMax limits a row that spans several snapshot frames: an open transaction of an older
// version may be large.
const rowBytesMax = 2<<30 - 2*frameBytesMax

func (s *stager) rowPiece(b []byte) error {
	if len(s.rowPieces)+len(b) > rowBytesMax {
		return fmt.Errorf("%w: a row of more than %d bytes", ErrSnapshot, rowBytesMax)
	}
	s.rowPieces = append(s.rowPieces, b...)
	return nil
}

// expect makes s.refs begin with the next content that the rows refer to, if any is left.
func (s *stager) expect() (err error) {
	if s.expected == nil {
		if err := s.out.commit(); err != nil {
			return err
		}
		s.key = contentKey(s.g.id, s.generation, 0)
		rows := storedRows{from: pebbleOf(s.g.db), g: s.g, generation: s.generation}
		if s.expected, err = rows.wholeCensus(); err != nil {
			return err
		}
	}
	if len(s.refs) == 0 {
		s.refs, err = s.expected.next()
	}
	return err
}

func (s *stager) content(b []byte) error {
	if err := s.expect(); err != nil {
		return err
	}
	if len(b) < 8 {
		return fmt.Errorf("%w: a content of %d bytes", ErrSnapshot, len(b))
	}
	loc := message.Loc(binary.BigEndian.Uint64(b))
	b = b[8:]
	if len(s.refs) == 0 || s.refs[0].loc != loc || int(s.refs[0].size) != len(b) {
		return fmt.Errorf("%w: the content at entry %d offset %d is not the one that its rows refer to",
			ErrSnapshot, loc.Index(), loc.Offset())
	}
	if loc.Index() > s.state.index {
		return fmt.Errorf("%w: the content at entry %d is newer than the snapshot", ErrSnapshot, loc.Index())
	}
	s.refs = s.refs[1:]
	s.contents++
	return s.out.set(withLoc(s.key, loc), b)
}

// piecesMax limits the size of reassembled stream blocks. It allows for a block with the largest
// message, plus the blocks before it.
const piecesMax = 256 << 20

func (s *stager) piece(b []byte) error {
	if len(s.pieces)+len(b) > piecesMax {
		return fmt.Errorf("%w: a block of stream messages exceeds %d bytes", ErrSnapshot, piecesMax)
	}
	s.pieces = append(s.pieces, b...)
	return nil
}

// blocks writes a frame of stream messages to the stream's files.
func (s *stager) blocks(b []byte) error {
	if !s.seeds || len(b) < 9 {
		return fmt.Errorf("%w: unexpected stream messages", ErrSnapshot)
	}
	stream := binary.BigEndian.Uint64(b)
	begins := b[8] == 1
	blocks := b[9:]
	if len(s.pieces) > 0 {
		if err := s.piece(blocks); err != nil {
			return err
		}
		blocks = s.pieces
	}
	err := s.g.kept.set.Take(stream, blocks, begins)
	if errors.Is(err, streams.ErrDamaged) {
		err = fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	s.pieces = nil
	return err
}

func (s *stager) end(counts []byte) error {
	if err := s.expect(); err != nil {
		return err
	}
	rows := binary.BigEndian.Uint64(counts)
	contents := binary.BigEndian.Uint64(counts[8:])
	if rows != s.rows || contents != s.contents || len(s.refs) > 0 {
		return fmt.Errorf("%w: received %d rows and %d messages, with at least %d messages missing; expected %d and %d",
			ErrSnapshot, s.rows, s.contents, len(s.refs), rows, contents)
	}
	return nil
}

// Install replaces the state by the snapshot staged at index and term, and returns when that is on
// disk. Effects not yet passed to OnEffects are dropped. It does nothing if the state has reached
// index, so it can be repeated after a crash. An error leaves the state unchanged.
func (g *Group) Install(index, term uint64) error {
	if index <= g.applied.index {
		return nil
	}
	if !g.staging.TryLock() {
		return fmt.Errorf("group %d: %w", g.id, errStaging)
	}
	defer g.staging.Unlock()
	state, ok, err := readState(pebbleOf(g.db), g.id, metaStaged)
	if err != nil {
		return err
	}
	if !ok || state.index != index || state.term != term {
		return fmt.Errorf("group %d: no snapshot at index %d of term %d is staged: %w", g.id, index, term, damage.ErrUnusable)
	}
	g.awaitJob()
	g.abandon()
	size, err := pebbleOf(g.db).EstimateDiskUsage(rowPrefix(g.id, state.generation), rowEnd(g.id, state.generation))
	if err == nil && size > g.db.kind.sizes.rowBytes && !g.partial {
		err = g.replaceLarge(state)
	} else {
		err = g.replaceSmall(state)
	}
	if err != nil {
		return fmt.Errorf("installing a snapshot: %w", err)
	}
	return g.become(state)
}

// replaceSmall replaces the state machine by that of a staged snapshot. Readers use the old one
// meanwhile.
func (g *Group) replaceSmall(state stateMeta) error {
	m, err := g.load(state.generation)
	if err != nil {
		return err
	}
	if err := g.adopt(state); err != nil {
		return err
	}
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	g.setMachine(m)
	return nil
}

// replaceLarge is replaceSmall without two states in memory, so readers wait. It saves the old state,
// and loads that again if the new one is unreadable.
func (g *Group) replaceLarge(state stateMeta) (err error) {
	g.settle()
	if g.applied.index > g.durableIndex() {
		if err := g.commitExactRows(); err != nil {
			return err
		}
	}
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	g.noteEntry(state.index)
	defer g.applying.Store(0)
	if err = g.reload(state.generation); err == nil {
		return g.adopt(state)
	}
	if err := g.reload(g.where.Load().generation); err != nil {
		g.partial = true
		g.db.fail(err)
	}
	g.m.SetFloor(g.refs.floor)
	return err
}

// reload frees the state machine, and then loads a generation's. machineMu is held.
func (g *Group) reload(generation uint64) error {
	g.m = g.db.kind.make(g.id)
	runtime.GC()
	m, err := g.load(generation)
	if err == nil {
		g.setMachine(m)
	}
	return err
}

// adopt makes the received snapshot the current state on disk, in one atomic step. Its message
// contents are all in Pebble.
func (g *Group) adopt(state stateMeta) error {
	b := pebbleOf(g.db).NewBatch()
	defer b.Close()
	b.Set(metaKey(g.id, metaState), state.encode(), nil)
	b.Set(metaKey(g.id, metaFloor), encodeIndex(state.index+1), nil)
	b.Set(metaKey(g.id, metaSwept), encodeIndex(state.index+1), nil)
	b.Delete(metaKey(g.id, metaStaged), nil)
	old := keyRange{dataKey(g.id, 0), dataKey(g.id, state.generation)}
	b.DeleteRange(old.start, old.end, nil)
	g.GiveUpOwed()              // their contents go with the old state
	files := collectFiles(g, b) // an initial snapshot's stream files have no rows yet
	if err := g.db.sync(files); err != nil {
		return err
	}
	if err := g.db.apply(b); err != nil {
		return err
	}
	if err := g.db.flush(); err != nil {
		return err
	}
	files.Remove()
	g.db.wantCompaction(old)
	return nil
}

// become resets the group after its state machine has been replaced.
func (g *Group) become(state stateMeta) error {
	floor := state.index + 1
	g.refs = references{}
	g.zones = zoneMap{}
	g.swept = floor
	g.sweeps = nil
	if err := g.expectStreams(); err != nil {
		g.db.fail(err)
	}
	g.evac = nil
	g.prepared = prepared{added: g.m.ReferencesAdded()}
	g.fx.List = nil
	g.fx.Linked = true
	g.fx.Rebound = true
	g.fx.Steps = nil
	g.fx.Events = nil
	g.fx.Taps = nil
	g.resetFeeds()
	g.where.Store(&place{generation: state.generation, floor: floor})
	g.marks.Lock()
	g.applied = state.mark()
	g.durable = state.mark()
	g.conf = state.conf
	g.marks.Unlock()
	if err := g.countLoaded(floor); err != nil {
		g.db.fail(err)
		return err
	}
	return nil
}
