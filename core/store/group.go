package store

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// GroupOptions connect a group to its node.
type GroupOptions struct {
	// Node selects the effects of the sessions that are attached to this node; 0 selects all.
	Node uint64
	// OnEffects receives the collected effects in the apply goroutine. fx and its Records are valid
	// only during the call. May be nil.
	OnEffects func(group uint64, fx *core.Effects)
	// Watcher is core.Effects.Watcher. May be nil.
	Watcher core.Watcher
	// OnKept receives an entry's changes to streams, before readers can see them. It is
	// called in the apply goroutine and may call View. May be nil.
	OnKept func(group, index uint64, kept []core.Kept)
	// Pinned visits contents that must stay readable even if the state no longer refers to them.
	// It is called in the apply goroutine. May be nil.
	Pinned func(group uint64, visit func(loc message.Loc, size uint32))
	// ReadEntry reads size bytes at offset of the data of the log's entry index. Safe from any
	// goroutine.
	ReadEntry func(index uint64, offset, size int) ([]byte, error)
	// Fetch reads contents from another replica: the first, and perhaps some of the others. It is called
	// if an evacuation, a snapshot or a repair cannot read them. May be nil.
	Fetch func(contents []message.Part) ([][]byte, error)
	// IsPlaceholder recognizes the bytes that a recovery has put in place of a lost content. May be nil.
	IsPlaceholder func(content []byte) bool
	// Checksum returns the CRC32C of an entry's data, if the log has it. May be nil.
	Checksum func(index, term uint64) (crc uint32, known bool)
}

// mark is a position in the log, with the log's rolling hash at that position.
type mark struct{ index, term, hash uint64 }

// next returns the mark after one more entry. data is nil for Raft's own entries.
func (m mark) next(index, term uint64, data []byte) mark {
	return mark{index, term, m.hash + entry.Hash(index, term, data)}
}

// place tells readers in any goroutine where contents are stored.
type place struct {
	generation uint64
	floor      uint64 // the contents of earlier entries are in Pebble, on disk
}

// Group is the state machine of one Raft group with its storage. It implements replication.Machine.
type Group struct {
	id uint64
	db *DB
	o  GroupOptions

	where   atomic.Pointer[place]
	fed     atomic.Pointer[Fed] // written with the mutex marks held
	emitted atomic.Uint64
	staging sync.Mutex // held by a Stage or an Install

	marks   sync.Mutex // guards applied, durable, conf, link, stamp
	applied mark
	durable mark
	conf    []byte
	link    core.Link // as of the start of the last entry
	stamp   int64     // as of the start of the last entry

	machineMu sync.Mutex // guards m: held for an entry or less, and by View
	m         machine
	applying  atomic.Uint64 // the entry for which machineMu is held, 0 for none
	stuckAt   atomic.Uint64 // the last entry that TryView gave up on
	level     atomic.Uint64 // the feature level of m; written with machineMu held

	verified  streamsVerified
	open      atomic.Bool // boot has succeeded
	postpones atomic.Bool // see DB.Postpones

	// The rest belongs to the apply goroutine.
	partial  bool // an entry was applied in part
	fx       core.Effects
	job      *job // the newest checkpoint, finished or running
	feeds    core.Feeds
	prepared prepared
	refs     references
	zones    zoneMap
	swept    uint64 // as the last checkpoint has it
	sweeps   []sweep
	kept     keeper
	evac     *evacuation // running, or finished but not yet settled; nil if none
}

// Group opens a group and loads its newest checkpoint. It fails if the group is already open, if
// its format is of a newer version, or if a row is unreadable; that error names the group and the
// row's key.
func (d *DB) Group(id uint64, o GroupOptions) (*Group, error) {
	g := &Group{id: id, db: d, o: o, fx: core.Effects{Node: o.Node, Watcher: o.Watcher}, feeds: core.Feeds{Self: o.Node}}
	d.mu.Lock()
	taken := d.groups[id] != nil
	if !taken {
		d.groups[id] = g
	}
	d.mu.Unlock()
	if taken {
		return nil, fmt.Errorf("group %d is already open", id)
	}
	if err := g.boot(); err != nil {
		d.mu.Lock()
		delete(d.groups, id)
		d.mu.Unlock()
		return nil, unusable(err)
	}
	g.open.Store(true)
	return g, nil
}

// boot loads the newest checkpoint and removes the leftovers of a crash.
func (g *Group) boot() error {
	state, _, err := readState(pebbleOf(g.db), g.id, metaState)
	if err != nil {
		return err
	}
	floor, err := readIndex(pebbleOf(g.db), g.id, metaFloor)
	if err != nil {
		return err
	}
	swept, err := readIndex(pebbleOf(g.db), g.id, metaSwept)
	if err != nil {
		return err
	}
	m, err := g.load(state.generation)
	if err != nil {
		return err
	}
	g.setMachine(m)
	g.applied = state.mark()
	g.durable = state.mark()
	g.conf = state.conf
	g.emitted.Store(state.index)
	g.where.Store(&place{generation: state.generation, floor: floor})
	g.swept = swept
	g.prepared.added = g.m.ReferencesAdded()
	if err := g.sweepOrphans(state, floor); err != nil {
		return err
	}
	if err := g.openStreams(); err != nil {
		return err
	}
	if floor > state.index+1 {
		return g.countLoaded(swept) // settleReplayed counts the rest
	}
	return g.countLoaded(floor)
}

// load builds a state machine from a generation's rows.
func (g *Group) load(generation uint64) (machine, error) {
	m := g.db.kind.make(g.id)
	if m, ok := m.(*core.Machine); ok {
		m.SkipCommands(g.db.o.Skip)
	}
	return m, loadRows(pebbleOf(g.db), m, g.id, generation)
}

// after returns the mark after the next entry.
func (g *Group) after(index, term uint64, data []byte) mark {
	if g.o.Checksum != nil {
		if crc, known := g.o.Checksum(index, term); known {
			return mark{index, term, g.applied.hash + entry.HashOf(index, term, crc, len(data))}
		}
	}
	return g.applied.next(index, term, data)
}

// Apply applies the committed entry index, which must be the one after Applied. An error stops the
// group.
func (g *Group) Apply(index, term uint64, data []byte) error {
	if index != g.applied.index+1 {
		return fmt.Errorf("group %d: entry %d cannot be applied after entry %d", g.id, index, g.applied.index)
	}
	g.limitUnsaved()
	next := g.after(index, term, data) // first, because hashing loads the data into the CPU cache
	g.takeOver()
	if err := g.applyContained(index, data); err != nil {
		return fmt.Errorf("group %d: entry %d: %w", g.id, index, err)
	}
	if kept := g.m.Kept(); len(kept) > 0 {
		if g.o.OnKept != nil {
			g.o.OnKept(g.id, index, kept)
		}
		if err := g.keep(index, data, kept); err != nil {
			return err
		}
	}
	g.setApplied(next)
	if g.fx.Linked && slices.ContainsFunc(g.fx.List, setsGuard) {
		g.emit() // the node must learn that confirms wait for the standby before OnKept reports a later entry
	}
	return nil
}

func setsGuard(e core.Effect) bool {
	return e.Kind == core.EffectLink && e.Command == entry.KindLinkGuard
}

// ApplyConf records an opaque membership and its index. It returns once a checkpoint with both is
// on disk.
func (g *Group) ApplyConf(index, term uint64, conf []byte) error {
	if index < g.applied.index {
		return fmt.Errorf("group %d: membership change %d cannot be applied after entry %d", g.id, index, g.applied.index)
	}
	g.marks.Lock()
	if at := g.applied; index > at.index { // at the same index, only the membership is replaced
		g.applied = at.next(index, term, nil)
	}
	g.conf = append([]byte{}, conf...)
	g.marks.Unlock()
	j := g.begin(&job{}) // checkpoints are written in order, so this follows a running one
	<-j.finished
	return j.err
}

// effectsKept limits the capacity of the effect list that is reused between rounds.
const effectsKept = 16 << 10

// changedMax is the number of changed objects that starts a checkpoint. It limits their memory.
const changedMax = 32 << 10

// Round ends a series of Apply calls. It passes their effects to OnEffects, and works towards a
// checkpoint if many objects have changed.
func (g *Group) Round() {
	if g.partial {
		return
	}
	g.emit()
	g.settle()
	g.prepared.due = g.prepared.due || g.m.Changed() >= changedMax
	if g.prepared.due && !g.PrepareCheckpoint() {
		g.Checkpoint(nil)
	}
}

// emit passes the gathered effects to OnEffects.
func (g *Group) emit() {
	if err := g.kept.set.Flush(); err != nil {
		g.db.fail(err)
	}
	if len(g.fx.List)+len(g.fx.Steps)+len(g.fx.Events)+len(g.fx.Taps)+len(g.fx.Grown) > 0 || g.fx.Unread || g.fx.Rebound || g.fx.Linked {
		if g.o.OnEffects != nil {
			g.o.OnEffects(g.id, &g.fx)
		}
		g.resetEffects()
	}
	g.emitted.Store(g.applied.index)
}

// resetEffects clears the effects, which releases the entries that they point into.
func (g *Group) resetEffects() {
	g.fx.Linked = false
	g.fx.Unread = false
	g.fx.Rebound = false
	g.fx.Events = nil
	g.fx.Taps = nil
	g.fx.Grown = nil
	clear(g.fx.Steps)
	g.fx.Steps = g.fx.Steps[:0]
	g.fx.StepsOver = 0
	if cap(g.fx.List) > effectsKept {
		g.fx.List = nil
		return
	}
	clear(g.fx.List)
	g.fx.List = g.fx.List[:0]
}

func (g *Group) setApplied(m mark) {
	g.marks.Lock()
	g.applied = m
	g.marks.Unlock()
}

// Applied returns the last applied entry. Safe from any goroutine.
func (g *Group) Applied() (index, term uint64) {
	g.marks.Lock()
	defer g.marks.Unlock()
	return g.applied.index, g.applied.term
}

// RollingHash returns the index of the last applied entry, and the log's rolling hash (entry.Hash)
// up to it. Safe from any goroutine.
func (g *Group) RollingHash() (index, hash uint64) {
	g.marks.Lock()
	defer g.marks.Unlock()
	return g.applied.index, g.applied.hash
}

// Standing returns the group's replication role and position: see core.View.Standing.
func (g *Group) Standing() (standby bool, position, since uint64) {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	return g.m.Standing()
}

// Durable returns the newest checkpoint that is known to be on disk. Safe from any goroutine.
func (g *Group) Durable() (index, term uint64) {
	g.marks.Lock()
	defer g.marks.Unlock()
	return g.durable.index, g.durable.term
}

func (g *Group) durableIndex() uint64 {
	index, _ := g.Durable()
	return index
}

// Conf returns the last recorded membership, or nil. The caller must not change it. Safe from any
// goroutine.
func (g *Group) Conf() []byte {
	g.marks.Lock()
	defer g.marks.Unlock()
	return g.conf
}

// View runs f between two entries; f may only read, and the group applies nothing while it runs. f
// must not call the group. Safe from any goroutine.
func (g *Group) View(f func(*core.View)) {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	if m, ok := g.m.(*core.Machine); ok {
		f(&m.View)
	}
}

// Level returns the state machine's feature level. It takes no lock, because every connection asks for
// it, and the apply goroutine would wait behind thousands of them. Safe from any goroutine.
func (g *Group) Level() uint64 { return g.level.Load() }

// setMachine replaces the state machine by a loaded one. machineMu is held, unless the group is starting.
func (g *Group) setMachine(m machine) {
	g.m = m
	if m, ok := m.(*core.Machine); ok {
		g.level.Store(m.Level())
	}
}

// Incarnation returns a node's registration: see core.View.Incarnation.
func (g *Group) Incarnation(node uint64) (incarnation, nonce, seq uint64) {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	return g.m.Incarnation(node)
}

// Relaxes implements replication.Machine: see core.View.Relaxes.
func (g *Group) Relaxes() (class, now bool) {
	g.View(func(m *core.View) { class, now = m.Relaxes() })
	return class, now
}

// Stamp returns the timestamp of the newest applied entry, in Unix milliseconds.
func (g *Group) Stamp() int64 {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	return g.m.Stamp()
}

// NextDeadline returns the time at which a Tick is due, in Unix milliseconds, or 0.
func (g *Group) NextDeadline() int64 {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	return g.m.NextDeadline()
}

// Fingerprint returns the hash of the state.
func (g *Group) Fingerprint() uint64 {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	return g.m.Fingerprint()
}

// Live returns the number and bytes of references to contents in the entries from <= index < to. It
// may overcount near both ends. Evacuated contents do not count.
func (g *Group) Live(from, to uint64) (references int, bytes int64) {
	g.settle()
	if from = max(from, g.refs.floor); from >= to {
		return 0, 0
	}
	g.machineMu.Lock()
	references, bytes = g.m.Live(from, to)
	g.machineMu.Unlock()
	if g.savesRepayment() {
		references++
	}
	for _, x := range g.extraRefs(from, to) {
		references++
		bytes += int64(x.size)
	}
	return references, bytes
}
