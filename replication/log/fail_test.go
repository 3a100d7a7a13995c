package log

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.etcd.io/raft/v3/raftpb"
)

// faults injects an error into the operations of some kinds while it is on.
type faults struct {
	on    atomic.Bool
	err   error
	kinds map[errorfs.OpKind]bool
}

func newFaults(err error, kinds ...errorfs.OpKind) *faults {
	f := &faults{err: err, kinds: map[errorfs.OpKind]bool{}}
	for _, k := range kinds {
		f.kinds[k] = true
	}
	return f
}

func (f *faults) inject(op errorfs.Op) error {
	if f.on.Load() {
		return f.always(op)
	}
	return nil
}

func (f *faults) always(op errorfs.Op) error {
	if f.kinds[op.Kind] {
		return f.err
	}
	return nil
}

func TestFailedWriteOrSyncIsFatalAndAcknowledgesNothing(t *testing.T) {
	for name, kind := range map[string]errorfs.OpKind{"fdatasync": errorfs.OpFileSyncData, "write": errorfs.OpFileWriteAt} {
		t.Run(name, func(t *testing.T) {
			f := newFaults(errors.New("the disk is on fire"), kind)
			o := testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(f.inject)))
			fatal := make(chan error, 10)
			o.Fatal = func(err error) { fatal <- err }
			l := mustOpen(t, o)
			g := l.Group(1)
			appendSync(t, g, Write{Entries: testEntries(1, 1, 1, 1, 100)})
			f.on.Store(true)
			var acked atomic.Int32
			for i := range uint64(3) {
				g.Append(Write{Entries: testEntries(1, i+2, i+2, 1, 100), Sync: true}, func() { acked.Add(1) })
			}
			if err := <-fatal; !errors.Is(err, f.err) {
				t.Errorf("fatal: %v", err)
			}
			f.on.Store(false) // the log must not retry, even though a retry would succeed
			g.Append(Write{Entries: testEntries(1, 5, 5, 1, 100), Sync: true}, func() { acked.Add(1) })
			if err := l.flush(); !errors.Is(err, ErrClosed) {
				t.Errorf("flush: %v", err)
			}
			mustClose(t, l)
			if n := acked.Load(); n != 0 || len(fatal) != 0 {
				t.Errorf("%d appends were acknowledged, Fatal ran %d more times", n, len(fatal))
			}
		})
	}
}

// The kernel reports a lost write only once. If a thin volume's backing store is full, the error is
// ENOSPC, which must not be treated as a retryable full disk.
func TestASyncThatFailsForWantOfRoomIsFatal(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		for name, entries := range map[string]uint64{"in a segment": 2, "where it is sealed": 100} {
			t.Run(fmt.Sprint(cause, " ", name), func(t *testing.T) {
				f := newFaults(cause, errorfs.OpFileSyncData)
				var failed atomic.Bool
				o := testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
					if err := f.inject(op); err != nil && !failed.Swap(true) {
						return err
					}
					return nil
				})))
				ended := make(chan error, 10)
				o.Fatal = func(err error) { ended <- err }
				o.Full = func(err error) { t.Errorf("told that the disk is full: %v", err) }
				l := mustOpen(t, o)
				defer mustClose(t, l)
				appendSync(t, l.Group(1), Write{Entries: testEntries(1, 1, 1, 1, 1000)})
				f.on.Store(true)
				l.Group(1).Append(Write{Entries: testEntries(1, 2, entries, 1, 1000), Sync: true}, func() { ended <- nil })
				if err := <-ended; !errors.Is(err, cause) {
					t.Errorf("ended with %v, want Fatal with the cause and no acknowledgement", err)
				}
			})
		}
	}
}

func TestGapInAppendedEntriesIsFatal(t *testing.T) {
	for name, entries := range map[string][]*raftpb.Entry{
		"before them":  testEntries(1, 2, 2, 1, 10),
		"between them": append(testEntries(1, 1, 1, 1, 10), testEntries(1, 3, 3, 1, 10)...),
	} {
		o := testOptions(t, vfs.NewMem())
		var fatal error
		o.Fatal = func(err error) { fatal = err }
		l := mustOpen(t, o)
		acked := func() { t.Error("acknowledged") }
		l.Group(1).Append(Write{Entries: entries, Sync: true}, acked)
		l.Group(2).Append(Write{Entries: testEntries(2, 1, 1, 1, 10), Sync: true}, acked)
		if err := l.flush(); !errors.Is(err, ErrClosed) {
			t.Errorf("flush: %v", err)
		}
		mustClose(t, l)
		if fatal == nil {
			t.Errorf("entries were taken into an empty log with a gap %s", name)
		}
	}
}

// fullRig is a log on a disk that can be filled.
type fullRig struct {
	*faults
	log  *Log
	told chan error
}

func newFullRig(t *testing.T, kinds ...errorfs.OpKind) *fullRig {
	return newWaitingRig(t, syscall.ENOSPC, kinds...)
}

// newWaitingRig opens a log on which the given kinds of file operation can be made to fail with the
// error reason.
func newWaitingRig(t *testing.T, reason error, kinds ...errorfs.OpKind) *fullRig {
	r := &fullRig{faults: newFaults(reason, kinds...), told: make(chan error, 100)}
	o := testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(r.inject)))
	o.Full = func(err error) { r.told <- err }
	o.Fatal = func(err error) { r.told <- fmt.Errorf("fatal: %v", err) }
	r.log = mustOpen(t, o)
	return r
}

func TestFullDiskHoldsAppendsUntilADropMakesRoom(t *testing.T) {
	r := newFullRig(t, errorfs.OpCreate)
	g := r.log.Group(1)
	const before = 200
	for i := range uint64(before) {
		appendSync(t, g, Write{Entries: testEntries(1, i+1, i+1, 4, 1000)})
	}
	r.on.Store(true) // from now on no file can be made
	var acked atomic.Uint64
	acked.Store(before)
	var all sync.WaitGroup
	for i := uint64(before + 1); i <= 400; i++ {
		all.Add(1)
		g.Append(Write{Entries: testEntries(1, i, i, 4, 1000), Sync: true}, func() {
			acked.Store(i)
			all.Done()
		})
	}
	if err := <-r.told; !errors.Is(err, ErrFull) {
		t.Fatalf("told %v", err)
	}
	mustFlush(t, r.log) // wait until everything that fits has been written
	held := acked.Load()
	if held >= 400 {
		t.Fatalf("%d entries were acknowledged on a full disk", held)
	}
	wantLog(t, g, 1, 400, always(4), 1000)
	// Only segments that are dropped make room, and their truncation must be recorded on the full
	// disk.
	for n := held; n < 400; n = acked.Load() {
		g.TruncateTo(n, 4)
		mustFlush(t, r.log)
		for _, s := range r.log.Segments() {
			if err := r.log.Drop(s.ID); err != nil && !errors.Is(err, ErrNeeded) {
				t.Fatal(err)
			}
		}
	}
	all.Wait()
	r.on.Store(false)
	r.log = reopen(t, r.log)
	defer mustClose(t, r.log)
	if last, _ := r.log.Group(1).LastIndex(); last != 400 {
		t.Fatalf("after a restart the log ends at %d", last)
	}
}

// A failure to create the next segment is retried, because no data was written.
func TestAppendsWaitWhileTheNextSegmentCannotBeMade(t *testing.T) {
	for _, c := range []struct {
		reason, told error
		text         string
	}{
		{syscall.ENOSPC, ErrFull, "disk is full"},
		{syscall.EDQUOT, ErrFull, "quota"},
		{syscall.EMFILE, ErrNoFile, "LimitNOFILE"},
		{syscall.ENFILE, ErrNoFile, "fs.file-max"},
	} {
		t.Run(c.reason.Error(), func(t *testing.T) {
			r := newWaitingRig(t, c.reason, errorfs.OpCreate)
			defer func() { mustClose(t, r.log) }()
			g := r.log.Group(1)
			appendSync(t, g, Write{Entries: testEntries(1, 1, 1, 4, 1000)})
			r.on.Store(true)
			done := make(chan struct{})
			g.Append(Write{Entries: testEntries(1, 2, 300, 4, 1000), Sync: true}, func() { close(done) })
			if err := <-r.told; !errors.Is(err, c.told) || !strings.Contains(err.Error(), c.text) {
				t.Fatalf("told %v", err)
			}
			r.on.Store(false)
			r.log.wakeKeeper() // instead of waiting for the retry timer
			<-done
			if err := <-r.told; err != nil {
				t.Fatalf("told %v", err)
			}
			wantLog(t, g, 1, 300, always(4), 1000)
		})
	}
}

func TestASignalWhileRoomIsReservedIsNoFailure(t *testing.T) {
	interrupted, failed := failOnce(errorfs.OpFilePreallocate, 1, syscall.EINTR)
	l := mustOpen(t, testOptions(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(interrupted))))
	defer mustClose(t, l)
	if !failed.Load() {
		t.Error("nothing was reserved")
	}
}

func TestWriteThatFindsNoRoomIsMadeAgain(t *testing.T) {
	for _, reason := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		t.Run(reason.Error(), func(t *testing.T) {
			r := newWaitingRig(t, reason, errorfs.OpFileWriteAt) // a file system that cannot reserve space
			g := r.log.Group(1)
			appendSync(t, g, Write{Entries: testEntries(1, 1, 1, 4, 1000)})
			r.on.Store(true)
			done := make(chan struct{})
			g.Append(Write{Entries: testEntries(1, 2, 3, 4, 1000), Sync: true}, func() { close(done) })
			if err := <-r.told; !errors.Is(err, ErrFull) {
				t.Fatalf("told %v", err)
			}
			select {
			case <-done:
				t.Fatal("acknowledged on a full disk")
			default:
			}
			r.on.Store(false)
			r.log.wakeKeeper()
			<-done
			r.log = reopen(t, r.log)
			wantLog(t, r.log.Group(1), 1, 3, always(4), 1000)
			mustClose(t, r.log)
		})
	}
}

func TestClosingOnAFullDiskEnds(t *testing.T) {
	for name, kind := range map[string]errorfs.OpKind{"create": errorfs.OpCreate, "write": errorfs.OpFileWriteAt} {
		t.Run(name, func(t *testing.T) {
			r := newFullRig(t, kind)
			g := r.log.Group(1)
			appendSync(t, g, Write{Entries: testEntries(1, 1, 1, 4, 1000)})
			r.on.Store(true)
			g.Append(Write{Entries: testEntries(1, 2, 300, 4, 1000), Sync: true}, func() { t.Error("acknowledged") })
			<-r.told
			mustClose(t, r.log)
			r.on.Store(false)
			l := mustOpen(t, r.log.o)
			defer mustClose(t, l)
			last, _ := l.Group(1).LastIndex()
			wantLog(t, l.Group(1), 1, last, always(4), 1000)
		})
	}
}

func TestLogOpensWithLittleRoomAndADropMakesMore(t *testing.T) {
	r := newFullRig(t, errorfs.OpCreate)
	g := r.log.Group(1)
	for i := range uint64(200) {
		appendSync(t, g, Write{Entries: testEntries(1, i+1, i+1, 4, 1000)})
	}
	files := diskFiles(t, r.log.o.FS) // the last segment was not closed
	mustClose(t, r.log)
	o := r.log.o
	var full atomic.Bool // there is no room for a full segment, but a small file still fits
	full.Store(true)
	o.FS = errorfs.Wrap(diskOf(t, files), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if full.Load() && op.Kind == errorfs.OpFileWriteAt && op.Offset == o.SegmentBytes-1 {
			return syscall.ENOSPC
		}
		return nil
	}))
	l := mustOpen(t, o)
	defer mustClose(t, l)
	g = l.Group(1)
	done := make(chan struct{})
	g.Append(Write{Entries: testEntries(1, 201, 201, 4, 1000), Sync: true}, func() { close(done) })
	if err := <-r.told; !errors.Is(err, ErrFull) {
		t.Fatalf("told %v", err)
	}
	g.TruncateTo(150, 4)
	for id := range uint64(2) {
		if err := l.Drop(id + 1); err != nil {
			t.Fatal(err)
		}
	}
	full.Store(false) // the dropped segments have freed space
	l.wakeKeeper()
	<-done
	wantLog(t, g, 151, 201, always(4), 1000)
}

func TestOpeningWithNoRoomAtAllSaysSoAndLosesNothing(t *testing.T) {
	r := newFullRig(t, errorfs.OpCreate)
	appendSync(t, r.log.Group(1), Write{Entries: testEntries(1, 1, 50, 4, 1000)})
	mustClose(t, r.log)
	r.on.Store(true)
	if _, err := Open(r.log.o); !errors.Is(err, ErrFull) {
		t.Fatalf("open: %v", err)
	}
	r.on.Store(false)
	l := mustOpen(t, r.log.o)
	defer mustClose(t, l)
	wantLog(t, l.Group(1), 1, 50, always(4), 1000)
}
