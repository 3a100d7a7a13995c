package log

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/cmd/pagecache"
)

// ways are what each call to the file system can fail with, as its manual page has it. A failed
// write has written half.
var ways = map[errorfs.OpKind][]error{
	errorfs.OpCreate: {syscall.EMFILE, syscall.ENFILE, syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.ENOMEM,
		syscall.EACCES, syscall.EROFS},
	errorfs.OpOpen:     {syscall.EMFILE, syscall.ENFILE, syscall.EIO, syscall.ENOMEM, syscall.EACCES},
	errorfs.OpOpenDir:  {syscall.EMFILE, syscall.ENFILE, syscall.EIO, syscall.ENOMEM},
	errorfs.OpLock:     {syscall.EMFILE, syscall.ENOLCK},
	errorfs.OpList:     {syscall.EMFILE, syscall.ENFILE, syscall.EIO, syscall.ENOMEM},
	errorfs.OpStat:     {syscall.EIO, syscall.ENOMEM},
	errorfs.OpFileStat: {syscall.EIO, syscall.ENOMEM},
	errorfs.OpMkdirAll: {syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.ENOMEM, syscall.EROFS},
	errorfs.OpFilePreallocate: {syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EFBIG, syscall.EINTR, syscall.ENOSYS,
		syscall.EOPNOTSUPP},
	errorfs.OpFileWriteAt:  {syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.EFBIG},
	errorfs.OpFileSync:     {syscall.EIO, syscall.ENOSPC, syscall.EDQUOT},
	errorfs.OpFileSyncData: {syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EINTR},
	errorfs.OpFileReadAt:   {syscall.EIO, io.ErrUnexpectedEOF},
	errorfs.OpFileClose:    {syscall.EIO, syscall.ENOSPC, syscall.EDQUOT},
	errorfs.OpRename:       {syscall.ENOSPC, syscall.EDQUOT, syscall.EIO, syscall.ENOMEM, syscall.EBUSY, syscall.EROFS},
	errorfs.OpRemove:       {syscall.ENOSPC, syscall.EIO, syscall.ENOMEM, syscall.EBUSY, syscall.EROFS},
}

const entryBytes = 5000

// walkRig is a log on a disk one of whose calls fails. Nothing runs beside the writer, so that the
// calls come in the same order each time.
type walkRig struct {
	t    *testing.T
	name string
	disk *pagecache.Disk
	wrap func(vfs.FS) vfs.FS // for each process
	log  *Log
	full chan error
	dead chan error

	last, term uint64 // of group 1: the last entry, and the term, that somebody was told of
}

// start is a process's: the log is opened, and whatever it shows others may be told.
func (r *walkRig) start() error {
	r.full, r.dead = make(chan error, 100), make(chan error, 1)
	o := testOptions(r.t, r.wrap(r.disk))
	o.TailBytes = 1
	o.Fatal = func(err error) { r.dead <- err }
	o.Full = func(err error) { r.full <- err }
	o.EnsureDefaults()
	l, w, err := load(o)
	if err != nil {
		return err
	}
	l.opened = true
	close(l.keeperDone)
	go w.run()
	r.log = l
	g := l.Group(1)
	hs, _, _ := g.InitialState()
	first, _ := g.FirstIndex()
	last, _ := g.LastIndex()
	if last < r.last || hs.GetTerm() < r.term || hs.GetVote() != hs.GetTerm()%3 {
		r.t.Fatalf("%s: the log has entries %d..%d and %v; it had said that it has entry %d and term %d",
			r.name, first, last, hs, r.last, r.term)
	}
	r.last = last
	return nil
}

// read reads the entries. It says whether all could be read; what can be is right.
func (r *walkRig) read() bool {
	g, whole := r.log.Group(1), true
	for i, _ := g.FirstIndex(); i <= r.last; i++ {
		b, err := g.Bytes(i, 0, entryBytes)
		if err == nil && !bytes.Equal(b, testData(1, i, 4, entryBytes)) {
			r.t.Fatalf("%s: entry %d reads otherwise than it was written", r.name, i)
		}
		whole = whole && err == nil
	}
	return whole
}

// append writes entries, and a vote before each fourth; it is false if the process ended.
func (r *walkRig) append(n int) bool {
	for range n {
		last, _ := r.log.Group(1).LastIndex()
		w := Write{Entries: testEntries(1, last+1, last+1, 4, entryBytes), Sync: true}
		term := r.term
		if last%4 == 0 {
			term++
			w.HardState = makeHardState(term, term%3, last)
		}
		done := make(chan struct{})
		r.log.Group(1).Append(w, func() { close(done) })
		if !r.await(done) {
			return false
		}
		r.last, r.term = last+1, term
	}
	return true
}

// await waits for what the writer does, and looks for room where it waits for that.
func (r *walkRig) await(done <-chan struct{}) bool {
	for {
		select {
		case <-done:
			return true
		case err := <-r.dead:
			r.dead <- err
			return false
		case err := <-r.full:
			if err != nil {
				r.log.refill()
			}
		}
	}
}

// reclaim truncates and drops what it can.
func (r *walkRig) reclaim() bool {
	r.log.Group(1).TruncateTo(r.last-2, 4)
	for _, s := range r.log.Segments() {
		done := make(chan struct{})
		go func() {
			r.log.Drop(s.ID) //nolint:errcheck // refused where it is needed; what ends the process is seen below
			close(done)
		}()
		if !r.await(done) {
			<-done
			return false
		}
	}
	return true
}

// live is the life that a call fails in: the log is filled, reclaimed, filled again, closed and
// opened.
func (r *walkRig) live() {
	if r.start() != nil {
		return
	}
	if r.append(14) && r.reclaim() && r.append(14) && r.reclaim() {
		r.log.refill()
		r.append(2)
	}
	r.log.Close() //nolint:errcheck // it may have failed
	if r.start() == nil {
		r.read()
		r.append(2)
	}
}

// follow ends a process without ado, and starts another one on what it has left.
func (r *walkRig) follow(left func() *pagecache.Disk) error {
	r.disk = left()
	if r.log != nil {
		r.log.Close() //nolint:errcheck // nobody sees that disk any more
		r.log = nil
	}
	return r.start()
}

// validate starts another process on what the cache shows, and has the machine lose its power
// before and after that has written. What the process has seen once is there also when the cache
// forgets it.
func (r *walkRig) validate() {
	for _, writes := range []int{0, 3} {
		err := r.follow(r.disk.Restart)
		r.disk.Evict()
		if err != nil && !errors.Is(err, syscall.EROFS) { // a folder could not be synced
			r.t.Fatalf("%s: the next process: %v", r.name, err)
		} else if err == nil && !(r.read() && r.append(writes)) {
			r.t.Fatalf("%s: the next process cannot read, or not write", r.name)
		}
		if err := r.follow(r.disk.Cut); err != nil || !r.read() {
			r.t.Fatalf("%s: after the power cut the log cannot be opened or read: %v", r.name, err)
		}
	}
	r.log.Close() //nolint:errcheck // it was enough
}

// failOnce has the n-th call of a kind fail, and counts the calls where err is nil.
func failOnce(kind errorfs.OpKind, n int64, err error) (f func(errorfs.Op) error, failed *atomic.Bool) {
	var seen atomic.Int64
	failed = new(atomic.Bool)
	return func(op errorfs.Op) error {
		if op.Kind != kind || seen.Add(1) != n {
			return nil
		}
		failed.Store(true)
		return err
	}, failed
}

func countCalls(t *testing.T, wrap func(vfs.FS) vfs.FS) map[errorfs.OpKind]int64 {
	var mu sync.Mutex
	calls := map[errorfs.OpKind]int64{}
	r := &walkRig{t: t, name: "no fault", disk: pagecache.New(1), wrap: wrap}
	r.disk.FailWith(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		calls[op.Kind]++
		return nil
	})
	r.live()
	mu.Lock()
	counted := maps.Clone(calls)
	mu.Unlock()
	r.validate()
	return counted
}

func TestNoFailedCallTakesBackWhatTheLogHasSaid(t *testing.T) {
	failEachCall(t, len(ways[errorfs.OpCreate]), func() func(vfs.FS) vfs.FS { return func(fs vfs.FS) vfs.FS { return fs } })
}

// failEachCall fails each call in its first few ways. newWrap returns the file system of one case.
func failEachCall(t *testing.T, few int, newWrap func() func(vfs.FS) vfs.FS) {
	cases, calls := 0, int64(0)
	counted := countCalls(t, newWrap())
	for _, kind := range slices.Sorted(maps.Keys(counted)) {
		if ways[kind] == nil {
			t.Errorf("calls of kind %d are made, and no way is known for them to fail", kind)
		}
		calls += counted[kind]
		for n := range counted[kind] {
			for i, err := range ways[kind][:min(few, len(ways[kind]))] {
				r := &walkRig{t: t, disk: pagecache.New(uint64(n)), wrap: newWrap()}
				r.name = fmt.Sprintf("call %d of kind %d fails with %v", n+1, kind, err)
				r.disk.Keep = 50 * (i % 2)
				f, failed := failOnce(kind, n+1, err)
				r.disk.FailWith(f)
				r.live()
				if !failed.Load() {
					t.Errorf("%s: it was not made", r.name)
				}
				r.validate()
				cases++
			}
		}
	}
	t.Logf("%d calls, %d cases: each call failed in every way, and nothing that the log had said was taken back",
		calls, cases)
}
