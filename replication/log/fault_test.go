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

	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

// ways lists the errors of each file system call, according to its manual page. A failed write
// writes half of its data.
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

// walkRig is a log on a disk on which one call fails. Only the writer's goroutine runs, so the
// calls come in the same order each time.
type walkRig struct {
	t    *testing.T
	name string
	disk *pagecache.Disk
	wrap func(vfs.FS) vfs.FS // wraps the file system at each simulated process start
	log  *Log
	full chan error
	dead chan error

	last, term uint64 // group 1's last entry and term that were acknowledged or seen, and so must survive
}

// start opens the log as a new process would. Everything that it recovers counts as acknowledged
// from then on.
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

// read verifies every readable entry, and reports whether all were readable.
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

// append writes n entries, with a vote before every fourth. It returns false if the log has failed.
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

// await waits for done, and makes the writer retry whenever it reports a full disk.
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

// reclaim truncates the log and drops the segments that are no longer needed.
func (r *walkRig) reclaim() bool {
	r.log.Group(1).TruncateTo(r.last-2, 4)
	for _, s := range r.log.Segments() {
		done := make(chan struct{})
		go func() {
			r.log.Drop(s.ID) //nolint:errcheck // needed segments are refused, and await sees fatal errors
			close(done)
		}()
		if !r.await(done) {
			<-done
			return false
		}
	}
	return true
}

// live runs the scenario in which a call fails: the log is filled, reclaimed, filled again, closed
// and reopened.
func (r *walkRig) live() {
	if r.start() != nil {
		return
	}
	if r.append(14) && r.reclaim() && r.append(14) && r.reclaim() {
		r.log.refill()
		r.append(2)
	}
	r.log.Close() //nolint:errcheck // the log may have failed
	if r.start() == nil {
		r.read()
		r.append(2)
	}
}

// follow simulates killing the process, and starts another. The function left returns the disk that
// the new process finds.
func (r *walkRig) follow(left func() *pagecache.Disk) error {
	r.disk = left()
	if r.log != nil {
		r.log.Close() //nolint:errcheck // the old disk is no longer used
		r.log = nil
	}
	return r.start()
}

// validate restarts the log on the page cache's content, and cuts the power both before and after
// new writes. Entries that the restarted process has seen must survive the eviction of the cache.
func (r *walkRig) validate() {
	for _, writes := range []int{0, 3} {
		err := r.follow(r.disk.Restart)
		r.disk.Evict()
		if err != nil && !errors.Is(err, syscall.EROFS) { // EROFS is expected after a directory's sync has failed
			r.t.Fatalf("%s: the next process: %v", r.name, err)
		} else if err == nil && !(r.read() && r.append(writes)) {
			r.t.Fatalf("%s: the next process cannot read, or not write", r.name)
		}
		if err := r.follow(r.disk.Cut); err != nil || !r.read() {
			r.t.Fatalf("%s: after the power cut the log cannot be opened or read: %v", r.name, err)
		}
	}
	r.log.Close() //nolint:errcheck // the checks are complete
}

// failOnce returns an injector that fails the n-th call of a kind with err, and a flag that is set
// once it has.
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

func TestNoFailedCallLosesAcknowledgedEntries(t *testing.T) {
	failEachCall(t, len(ways[errorfs.OpCreate]), func() func(vfs.FS) vfs.FS { return func(fs vfs.FS) vfs.FS { return fs } })
}

// failEachCall runs the scenario once for each file system call and each of its first few errors.
// newWrap returns the file system wrapper for one run.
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
