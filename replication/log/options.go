package log

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
	"github.com/understudy-mq/understudy/internal/diskspace"
)

// Options configure a Log.
type Options struct {
	Dir string // the log's directory, created if necessary
	FS  vfs.FS // vfs.Default if nil
	// Disk is the account of the disk. The log keeps it up to date, and makes smaller segments when
	// little space is free. May be nil.
	Disk *diskspace.Account

	// SegmentBytes is the size at which a segment is sealed and the next one begun; 64 MiB if 0. A
	// single bigger record makes a bigger segment.
	SegmentBytes int64
	// TailBytes bounds the newest entries kept in memory, all groups together; 32 MiB if 0. Entries
	// that are not written yet are always in memory.
	TailBytes int64
	// CheckBytes is how much of the log's end Open verifies in full; 256 MiB if 0. In older segments
	// it verifies only the record headers, and the data is verified when it is read. That keeps Open
	// fast when much log is retained for a standby.
	CheckBytes int64
	// Retired has the results of Retire in an earlier process. Open does not read these segments.
	Retired []Retired
	// Tolerance, if set, lets Open continue past damage, and makes the log keep a mark of its end.
	Tolerance *Tolerance
	// Companions show how far the log has reached, even if its own directory is an older copy. May be zero.
	Companions Companions
	// MarkCompanions makes a log with a Tolerance keep their marks up to date. Otherwise it only reads them.
	MarkCompanions bool
	// ReadOnly makes Open change no file, and take no lock. The log can then only be read and closed.
	ReadOnly bool
	// Damage lists the damaged segments. May be nil.
	Damage *damage.Registry

	// Fatal is called once when a write or an fsync failed: nothing further is acknowledged, and the
	// process must end. It may run on the writer's goroutine, so it must not call Close. Required.
	Fatal func(error)
	// Full is called from one of the log's goroutines when the disk is full (err wraps ErrFull) or the
	// next segment cannot be opened (ErrNoFile), and with nil when the log recovers. In between,
	// appends wait unacknowledged, and truncations are still written. It must not block. May be nil.
	Full func(err error)
	// Synced is called with the duration of each fdatasync. May be nil.
	Synced func(seconds float64)
	Logger *slog.Logger // nil discards the output
}

// EnsureDefaults sets the options that are zero to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.Default
	}
	o.SegmentBytes = cmp.Or(o.SegmentBytes, 64<<20)
	o.TailBytes = cmp.Or(o.TailBytes, 32<<20)
	o.CheckBytes = cmp.Or(o.CheckBytes, 256<<20)
	if o.Full == nil {
		o.Full = func(error) {}
	}
	if o.Synced == nil {
		o.Synced = func(float64) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// Validate returns an error that lists every invalid option, or nil.
func (o *Options) Validate() error {
	var faults []error
	if o.Dir == "" {
		faults = append(faults, errors.New("log: no directory given"))
	}
	if o.SegmentBytes < 64<<10 || o.SegmentBytes > 1<<30 {
		faults = append(faults, fmt.Errorf("log: segment size %d is outside 64 KiB to 1 GiB", o.SegmentBytes))
	}
	if o.CheckBytes < 0 {
		faults = append(faults, fmt.Errorf("log: size to be checked %d is negative", o.CheckBytes))
	}
	if o.TailBytes < 0 {
		faults = append(faults, fmt.Errorf("log: tail size %d is negative", o.TailBytes))
	}
	if o.Fatal == nil && !o.ReadOnly {
		faults = append(faults, errors.New("log: no Fatal function given"))
	}
	return errors.Join(faults...)
}

// SegmentInfo describes one segment.
type SegmentInfo struct {
	ID     uint64       // ascending in the order of writing
	Bytes  int64        // bytes written so far, including the header
	Sealed bool         // no longer written to; only a sealed segment can be dropped
	Groups []GroupRange // the entries in the segment, sorted by group
}

// GroupRange is the entries of one group in a segment: the lowest and the highest index ever
// written there.
type GroupRange struct{ Group, First, Last uint64 }

// Stats has the log's counters since Open (Bytes, Writes, Syncs) and its current sizes.
type Stats struct {
	Bytes        uint64 // bytes written, including headers and padding
	Writes       uint64 // number of writes of records
	Syncs        uint64 // number of fdatasync calls on segments
	Segments     int
	SegmentBytes int64 // size of all segment files, including preallocated space
	Retired      int   // how many of the segments are retired; only a few of their files are open
	RetiredBytes int64 // their part of SegmentBytes
	SpareBytes   int64 // size of the spare files
	TailBytes    int64 // size of the entries in the tail cache
}

// ErrFull means that the disk, or a quota, has no room.
var ErrFull = errors.New("disk is full")

// ErrNoFile means that file descriptors are exhausted.
var ErrNoFile = errors.New("no file can be opened")

// ErrClosed is returned by a Log that is closed or has failed.
var ErrClosed = errors.New("log is closed")

// ErrNeeded is returned by Drop for a segment that is being written, or that a group still needs.
var ErrNeeded = errors.New("segment is still needed")

// ErrBounds is returned by Bytes for a byte range that lies outside its entry's data.
var ErrBounds = errors.New("range is outside the entry")

// DamageError reports the file and offset at which synced data is corrupt.
type DamageError struct {
	File   string
	Offset int64
	Reason string
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("log: %s is damaged at offset %d: %s", e.File, e.Offset, e.Reason)
}
