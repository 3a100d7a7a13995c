package store

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/diskspace"
	"github.com/understudy-mq/understudy/replication/durable"
)

// A compaction frees its input only at its end. If it waited for space, its output would keep that
// space from the checkpoints. So it gives up instead: Pebble deletes the output, and tries again.

const (
	// compactionCategory marks the files that Pebble creates for compactions.
	compactionCategory = vfs.DiskWriteCategory("pebble-compaction")
	// The pause after a compaction has given up doubles from shortagePause up to compactionPauseMax.
	compactionPauseMax = 10 * time.Second
	// A disk's unit holds tablesPerUnit tables of level 0, which gives Pebble's default on a large disk.
	tablesPerUnit   = 32
	tableBytesMin   = 64 << 10
	level0TablesMin = 8
	// The default alarm leaves roomBytes, or 1/roomShare of the disk.
	roomBytes = 1 << 30
	roomShare = 20
)

// fitToDisk limits the size of tables and compactions, so that they fit below the disk's default
// alarm. A single compaction may take all of level 0, and all of the level below.
func fitToDisk(o *pebble.Options, disk diskspace.Reading) *pebble.Options {
	unit := disk.Unit()
	room := int64(roomBytes)
	if disk.Total > 0 {
		room = min(room, disk.Total/roomShare)
	}
	table := max(unit/tablesPerUnit, tableBytesMin)
	for level := range o.TargetFileSizes {
		o.TargetFileSizes[level] = min(table<<level, max(room/tablesPerUnit, table))
	}
	o.L0CompactionFileThreshold = int(max(room/3/table, level0TablesMin))
	o.LBaseMaxBytes = unit
	o.MaxManifestFileSize = unit / 4
	o.Experimental.SpanPolicyFunc = endOfTable
	return o
}

// endOfTable ends a table with its group, or with the contents if it begins there. Otherwise the
// deletion of a queue's oldest messages would share a table with rows, and overlap all contents between.
func endOfTable(first []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	const groupBytes = 8
	if len(first) < groupBytes {
		return pebble.SpanPolicy{}, nil, nil
	}
	if len(first) >= rowPrefixBytes && first[groupBytes] == familyData && first[rowPrefixBytes-1] == kindContent {
		return pebble.SpanPolicy{}, append(slices.Clone(first[:rowPrefixBytes-1]), kindContent+1), nil
	}
	return pebble.SpanPolicy{}, binary.BigEndian.AppendUint64(nil, binary.BigEndian.Uint64(first)+1), nil // the next group
}

// compactionPace delays the compactions that follow one without room.
type compactionPace struct {
	pause atomic.Int64  // a time.Duration; 0 after a compaction has succeeded
	due   atomic.Bool   // the next compaction must pause
	wake  chan struct{} // capacity 1; ends a pause
}

// hurry ends the pause, because deletions have made compactions smaller.
func (p *compactionPace) hurry() {
	p.pause.Store(0)
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

func (p *compactionPace) ended(info pebble.CompactionInfo) {
	if info.Err == nil {
		p.pause.Store(0)
	}
}

// giveUp returns the error that makes Pebble cancel a compaction.
func (p *compactionPace) giveUp(cause error) error {
	if !p.due.Swap(true) {
		p.pause.Store(int64(min(max(2*time.Duration(p.pause.Load()), shortagePause), compactionPauseMax)))
	}
	return fmt.Errorf("%w: %w", pebble.ErrCancelledCompaction, cause)
}

// createForCompaction creates an output file of a compaction. Pebble holds no lock meanwhile.
func (p retryFS) createForCompaction(name string) (vfs.File, error) {
	if p.d.pace.due.Swap(false) {
		select {
		case <-time.After(max(time.Duration(p.d.pace.pause.Load()), shortagePause)):
		case <-p.d.pace.wake:
		case <-p.d.closing:
			time.Sleep(closingPause)
		}
		return nil, pebble.ErrCancelledCompaction // its input was chosen before the pause
	}
	f, err := p.FS.Create(name, compactionCategory)
	if shortage(err) != nil {
		return nil, p.d.pace.giveUp(err)
	}
	if err != nil {
		return nil, err
	}
	return &compactionFile{File: f, d: p.d, release: func() {}}, nil
}

// compactionFile reserves its space piece by piece, and never waits for it.
type compactionFile struct {
	vfs.File
	d        *DB
	reserved int64 // the unwritten part of the reservation
	release  func()
}

// Write implements vfs.File.
func (f *compactionFile) Write(b []byte) (int, error) {
	disk := f.d.o.Disk
	if f.reserved < int64(len(b)) {
		f.release()
		piece := max(int64(len(b)), disk.Read().Unit()/tablesPerUnit/2)
		release, err := disk.TryReserve(diskspace.Reclaiming, piece)
		if err != nil {
			return 0, f.d.pace.giveUp(err)
		}
		f.reserved = piece
		f.release = release
	}
	f.reserved -= int64(len(b))
	n, err := f.File.Write(b)
	if durable.IsFull(err) {
		disk.Failed(int64(len(b)))
		return n, f.d.pace.giveUp(err)
	}
	return n, err
}

// Close implements vfs.File.
func (f *compactionFile) Close() error {
	f.release()
	return f.File.Close()
}
