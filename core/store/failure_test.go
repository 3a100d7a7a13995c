package store

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/replay"
)

// failing is a file system whose writes fail with err while it is on.
func failing(err error) (vfs.FS, *atomic.Bool) {
	on := new(atomic.Bool)
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if on.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return err
		}
		return nil
	})), on
}

func TestFailedWriteIsFatalOnceAndTheCheckpointSaysSo(t *testing.T) {
	fs, on := failing(errors.New("bad disk"))
	fatal := make(chan error, 10)
	r := &rig{t: t, fs: fs, log: newToyLog(), rng: newRNG(1)}
	r.open(Options{Fatal: func(err error) { fatal <- err }})
	r.random(50, 50)
	r.checkpoint()
	durable, _ := r.g.Durable()
	on.Store(true)
	r.random(50, 50)
	done := make(chan error, 1)
	r.g.Checkpoint(func(err error) { done <- err })
	if err := wait(t, fatal); err == nil {
		t.Fatal("fatal without an error")
	}
	if err := wait(t, done); err == nil {
		t.Fatal("the checkpoint says that it is on disk")
	}
	if at, _ := r.g.Durable(); at != durable {
		t.Fatalf("durable moved to %d", at)
	}
	// After the first failure, all writes fail at once, and Fatal is not called again.
	r.g.Checkpoint(func(err error) { done <- err })
	if err := wait(t, done); err == nil {
		t.Fatal("a checkpoint after the failure says that it is on disk")
	}
	if err := r.g.ApplyConf(101, 1, nil); err == nil {
		t.Fatal("a membership after the failure is said to be on disk")
	}
	on.Store(false)
	r.db.Close() // its error is the injected one, or none
	if len(fatal) != 0 {
		t.Fatal("fatal was called again")
	}
}

// short is a file system that, while on, fails changes to the files selected by `what` with err. An
// error for exhausted file descriptors fails only the calls that open a file.
type short struct {
	vfs.FS
	on   atomic.Bool
	what string
	err  syscall.Errno
}

func newShort(what string, err syscall.Errno) *short {
	f := &short{what: what, err: err}
	f.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		fails := op.Kind.ReadOrWrite() == errorfs.OpIsWrite
		if err == syscall.EMFILE || err == syscall.ENFILE {
			fails = op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpOpen || op.Kind == errorfs.OpOpenDir
		}
		if f.on.Load() && fails && strings.Contains(op.Path, f.what) {
			return f.err
		}
		return nil
	}))
	return f
}

// fill starts a checkpoint that runs out of disk space or file descriptors. done receives its
// result.
func fill(t *testing.T, f *short) (r *rig, done chan error) {
	told := make(chan error, 100)
	r = &rig{t: t, fs: f, log: newToyLog(), rng: newRNG(1)}
	r.open(Options{NoSpace: func(err error) {
		select {
		case told <- err:
		default:
		}
	}})
	r.random(50, 50)
	f.on.Store(true)
	done = make(chan error, 1)
	r.g.Checkpoint(func(err error) { done <- err })
	for range 3 {
		if err := wait(t, told); !errors.Is(err, f.err) {
			t.Fatalf("told of %v", err)
		}
	}
	if len(done) != 0 {
		t.Fatalf("the checkpoint is done in spite of %v", f.err)
	}
	return r, done
}

func TestAShortageDelaysTheCheckpointAndIsNotFatal(t *testing.T) {
	for _, f := range []*short{
		newShort("", syscall.ENOSPC), newShort("MANIFEST", syscall.ENOSPC),
		newShort("", syscall.EDQUOT), newShort("MANIFEST", syscall.EDQUOT),
		newShort("", syscall.EMFILE), newShort("", syscall.ENFILE), newShort(".sst", syscall.EMFILE),
	} {
		r, done := fill(t, f)
		f.on.Store(false)
		r.must(wait(t, done))
		at, _ := r.g.Applied()
		if durable, _ := r.g.Durable(); durable != at {
			t.Fatalf("durable is %d, applied %d", durable, at)
		}
		r.reopen()
		if got, _ := r.g.Applied(); got != at {
			t.Fatalf("reopened at %d, the checkpoint was at %d", got, at)
		}
		r.close()
	}
}

func TestOpenOnAFullDiskFails(t *testing.T) {
	f := newShort("", syscall.ENOSPC)
	f.on.Store(true)
	if _, err := open(f, "store", Options{Fatal: func(error) {}}, toyKind); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("open: %v", err)
	}
}

func TestCloseOnAFullDiskEnds(t *testing.T) {
	for _, err := range []syscall.Errno{syscall.ENOSPC, syscall.EMFILE} {
		r, done := fill(t, newShort("", err))
		closed := make(chan error, 1)
		go func() { closed <- r.db.Close() }()
		if err := wait(t, done); err == nil {
			t.Fatal("the checkpoint says that it is on disk")
		}
		wait(t, closed)
	}
}

// floodRows writes twice as much as the memtables hold, in a cleanup. It returns the number of
// batches written so far, and the result.
func floodRows(r *rig) (written *atomic.Int32, done chan error) {
	written, done = new(atomic.Int32), make(chan error, 1)
	value := r.content(int(r.db.o.MemTableBytes / 4))
	r.db.schedule(func(context.Context) (err error) {
		for i := 0; i < 32 && err == nil; i++ {
			b := pebbleOf(r.db).NewBatch()
			err = errors.Join(b.Set([]byte("a key of no group"), value, nil), r.db.apply(b), b.Close())
			written.Add(1)
			time.Sleep(time.Millisecond)
		}
		done <- err
		return nil
	})
	return written, done
}

// stallWriter runs a test with a store whose disk and memtables are full.
func stallWriter(t *testing.T, test func(r *rig, f *short, done chan error)) {
	replay.Test(t, func(t *testing.T) {
		f := newShort(".sst", syscall.ENOSPC)
		r := newRigWith(t, f, 1, Options{MemTableBytes: 256 << 10})
		r.random(50, 50)
		r.checkpoint()
		f.on.Store(true)
		written, done := floodRows(r)
		time.Sleep(10 * time.Second)
		if n := written.Load(); n < 8 || n > 20 {
			t.Errorf("%d batches are in memory, want about the 16 of four memtables", n)
		}
		test(r, f, done)
	})
}

func TestAStalledWriterContinuesWhenTheDiskHasRoom(t *testing.T) {
	stallWriter(t, func(r *rig, f *short, done chan error) {
		f.on.Store(false)
		r.must(wait(r.t, done))
	})
}

func TestCloseOnAFullDiskEndsAStalledWriter(t *testing.T) {
	stallWriter(t, func(r *rig, f *short, done chan error) {
		durable, _ := r.g.Durable()
		r.db.schedule(func(context.Context) error {
			time.Sleep(time.Second) // simulated time passes only if Pebble pauses between its attempts
			f.on.Store(false)
			time.Sleep(time.Second)
			b := pebbleOf(r.db).NewBatch()
			if err := r.db.apply(b); err == nil {
				r.t.Error("a batch is accepted after an earlier one was refused")
			}
			return b.Close()
		})
		r.must(r.db.Close())
		if err := wait(r.t, done); !errors.Is(err, errFullAtClose) {
			r.t.Errorf("the writer ends with %v", err)
		}
		r.open(Options{})
		if at, _ := r.g.Applied(); at != durable {
			r.t.Errorf("reopened at %d, the checkpoint was at %d", at, durable)
		}
	})
}

// Clients may have used up all file descriptors when the store first opens a table.
func TestAReadWaitsForAFileDescriptor(t *testing.T) {
	var used atomic.Bool
	told := make(chan error, 100)
	r := &rig{t: t, log: newToyLog(), rng: newRNG(1), fs: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if used.Load() && op.Kind == errorfs.OpOpen {
			return syscall.EMFILE
		}
		return nil
	}))}
	r.open(Options{NoSpace: func(err error) {
		select {
		case told <- err:
		default:
		}
	}})
	at := r.apply(put([]byte("moved"), 1))
	readLog := r.g.o.ReadEntry
	r.g.o.ReadEntry = func(index uint64, offset, size int) ([]byte, error) {
		used.Store(true) // after the evacuation has read the rows
		return readLog(index, offset, size)
	}
	r.evacuate(at + 1)
	read := make(chan error, 1)
	go func() {
		i := r.toy().items[1]
		_, err := r.g.Content(i.loc, i.size)
		read <- err
	}()
	if err := wait(t, told); !errors.Is(err, syscall.EMFILE) || !strings.Contains(err.Error(), "ulimit -n") {
		t.Errorf("told of %v", err)
	}
	used.Store(false)
	r.must(wait(t, read))
	r.close()
}
