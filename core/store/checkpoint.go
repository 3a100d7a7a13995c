package store

import (
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/understudy-mq/understudy/core/store/streams"
)

// job is a checkpoint on its way to disk.
type job struct {
	g     *Group
	rows  rowSlices
	at    mark
	bytes int
	after cleanup // may be nil
	files *streams.Unsaved
	began time.Time
	done  func(error) // may be nil

	postpones bool   // see DB.Postpones
	keepsView bool   // the writer sets view
	view      getter // the store directly after the commit; the job's owner closes it

	committed chan struct{} // closed when the batch is in Pebble, or has failed
	finished  chan struct{} // closed when err is known
	err       error
}

// Checkpoint collects the changes since the last checkpoint in the caller's goroutine, and writes
// them in the background. The store's goroutine calls done when they are on disk or the write has
// failed. Checkpoint does nothing and returns false while another is running, or after Apply has
// failed.
func (g *Group) Checkpoint(done func(error)) bool {
	if !g.mayCheckpoint() {
		return false
	}
	g.settle()
	g.begin(&job{done: done})
	return true
}

func (g *Group) mayCheckpoint() bool {
	return !g.partial && (g.job == nil || isClosed(g.job.finished))
}

// sliceObjects is the number by which each slice of a checkpoint reduces the changed objects. To
// collect them takes about a millisecond.
const sliceObjects = 2 << 10

// prepared holds the rows that were already collected for the next checkpoint.
type prepared struct {
	rows    rowSlices
	left    int    // changed objects after the last slice
	bytes   uint64 // of rows
	slicing bool   // PrepareCheckpoint has collected a slice
	added   uint64 // the state machine's ReferencesAdded at the last checkpoint
	due     bool   // many objects have changed, so Round itself works towards a checkpoint
}

// rowSlices are the parts of one checkpoint's batch, in order. They are joined outside the apply
// goroutine, because a large allocation makes its goroutine help the garbage collector for long.
type rowSlices []pendingWrites

func (s rowSlices) bytes() (n int) {
	for _, b := range s {
		n += b.Len()
	}
	return n
}

// applyRows commits all slices as one batch.
func (d *DB) applyRows(s rowSlices) error {
	if len(s) == 1 {
		return d.apply(s[0])
	}
	whole := pebbleOf(d).NewBatchWithSize(s.bytes())
	defer whole.Close()
	for _, b := range s {
		if err := whole.Apply(b.(*pebble.Batch), nil); err != nil {
			d.fail(err)
			return d.failure
		}
	}
	return d.apply(whole)
}

func (s rowSlices) close() {
	for _, b := range s {
		b.Close()
	}
}

// PrepareCheckpoint collects a slice of the changed objects for the next checkpoint, so that
// entries can be applied between the slices. It returns false, having done nothing, once Checkpoint
// should collect the rest. A slice grows by the objects that have changed since the previous one, so
// the rest never grows. It belongs to the apply goroutine.
func (g *Group) PrepareCheckpoint() bool {
	p := &g.prepared
	if !p.slicing {
		p.left = g.m.Changed()
	}
	if p.left <= sliceObjects || !g.mayCheckpoint() {
		return false
	}
	p.slicing = true
	p.left -= sliceObjects
	g.prepareSlice(max(g.m.Changed()-p.left, 0))
	return true
}

// prepareSlice collects the rows of n changed objects for the next checkpoint.
func (g *Group) prepareSlice(n int) {
	b := pebbleOf(g.db).NewBatch()
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	collectRows(g, b, n)
	g.prepared.rows = append(g.prepared.rows, b)
	g.prepared.bytes += uint64(b.Len())
}

// begin collects a checkpoint and queues it for the writer goroutine, which writes in order.
func (g *Group) begin(j *job) *job {
	j.g = g
	j.at = g.applied
	j.began = time.Now()
	j.committed = make(chan struct{})
	j.finished = make(chan struct{})
	j.rows, j.after, j.files = g.collect()
	j.bytes = j.rows.bytes()
	j.postpones = g.refs.postpones()
	g.job = j
	g.db.enqueue(j)
	return j
}

// awaitJob waits until no checkpoint is under way.
func (g *Group) awaitJob() {
	if g.job != nil {
		<-g.job.finished
	}
}

// awaitCommit waits until the newest checkpoint is committed to Pebble, though maybe not flushed,
// so that later batches are ordered after it.
func (g *Group) awaitCommit() {
	if g.job != nil {
		<-g.job.committed
	}
}

// collect returns the slices of a batch with all changes since the previous batch, and the new
// applied index. files must be synced before the batch is committed, and after is scheduled then.
func (g *Group) collect() (rows rowSlices, after cleanup, files *streams.Unsaved) {
	b := pebbleOf(g.db).NewBatch()
	rows = append(g.prepared.rows, b)
	g.prepared = prepared{added: g.m.ReferencesAdded()}
	generation := g.where.Load().generation
	collectState(g, b)
	g.takeReferences()
	after = collectDeletions(g, b, generation)
	collectSwept(g, b)
	state := stateMeta{generation: generation, index: g.applied.index, term: g.applied.term, hash: g.applied.hash, conf: g.conf}
	b.Set(metaKey(g.id, metaState), state.encode(), nil)
	return rows, after, collectFiles(g, b)
}

// collectState adds all changed rows to the batch.
func collectState(g *Group, b *pebble.Batch) {
	g.machineMu.Lock()
	defer g.machineMu.Unlock()
	collectRows(g, b, g.m.Changed())
}

// collectRows puts the rows of n changed objects into the batch. machineMu is held.
func collectRows(g *Group, b *pebble.Batch, n int) {
	prefix := rowPrefix(g.id, g.where.Load().generation)
	g.m.CheckpointSome(n,
		func(key, value []byte) {
			g.zones.touch(key)
			op := b.SetDeferred(len(prefix)+len(key), len(value))
			copy(op.Key[copy(op.Key, prefix):], key)
			copy(op.Value, value)
			op.Finish() // fails for indexed batches only
		},
		func(key []byte) {
			g.zones.touch(key)
			op := b.DeleteDeferred(len(prefix) + len(key))
			copy(op.Key[copy(op.Key, prefix):], key)
			op.Finish()
		})
}

func (d *DB) enqueue(j *job) {
	d.mu.Lock()
	d.queue = append(d.queue, j)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// write is the writer goroutine. It commits the queued checkpoints, and flushes once for all of
// them.
func (d *DB) write() {
	defer close(d.stopped)
	for stopping := false; ; {
		d.mu.Lock()
		jobs := d.queue
		d.queue = nil
		d.mu.Unlock()
		d.writeJobs(jobs)
		if len(jobs) > 0 {
			continue
		}
		if stopping {
			return
		}
		select {
		case <-d.wake:
		case <-d.stop:
			stopping = true
		}
	}
}

func (d *DB) writeJobs(jobs []*job) {
	if len(jobs) == 0 {
		return
	}
	unsynced := d.syncLog()
	for _, j := range jobs {
		if j.err = errors.Join(unsynced, d.sync(j.files)); j.err == nil {
			j.err = d.applyRows(j.rows)
		}
		if j.keepsView {
			j.view = pebbleOf(d).NewSnapshot()
		}
		j.rows.close()
		j.rows = nil
		close(j.committed)
	}
	err := d.flush()
	for _, j := range jobs {
		if j.err == nil {
			j.err = err
		}
		j.finish()
	}
}

// syncLog returns when every applied entry is on disk. It must precede each write that depends on
// the applied state, because Pebble may flush at any time, and the store must not get ahead of the log.
func (d *DB) syncLog() error {
	if d.o.SyncLog == nil {
		return nil
	}
	return d.o.SyncLog()
}

// finish advances the group's durable index if the checkpoint succeeded, and notifies its waiters.
func (j *job) finish() {
	if j.err == nil {
		j.g.marks.Lock()
		j.g.durable = j.at
		j.g.marks.Unlock()
		j.files.Remove()
		j.g.db.schedule(j.after)
		j.g.postpones.Store(j.postpones)
		if f := j.g.db.o.Metrics.Checkpoint; f != nil {
			f(j.g.id, j.bytes, time.Since(j.began).Seconds())
		}
	}
	close(j.finished)
	if j.done != nil {
		j.done(j.err)
	}
}
