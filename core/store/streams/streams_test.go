package streams

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/message"
)

// rig is a set of stream files under test, with the checkpoint rows that it has reported.
type rig struct {
	t    *testing.T
	fs   *vfs.MemFS
	set  *Set
	rows map[string]string

	wanted func() // nil if missing messages cannot be fetched
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, fs: vfs.NewCrashableMem(), rows: map[string]string{}}
	r.set = New(r.fs, "data/streams", r.wanted)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func text(offset uint64) string {
	return fmt.Sprintf("%d%s", offset, strings.Repeat("x", int(offset%7)*100))
}

func (r *rig) add(id, offset uint64, stamp int64, begins bool) {
	r.t.Helper()
	x := r.set.Stream(id)
	b, err := x.Room(offset, stamp, begins)
	r.must(err)
	x.Added(append(b, text(offset)...))
}

func (r *rig) save() {
	r.t.Helper()
	u, err := r.set.Collect(func(k, v []byte) { r.rows[string(k)] = string(v) }, func(k []byte) { delete(r.rows, string(k)) })
	r.must(err)
	r.must(u.Sync())
	u.Remove()
}

// crash loses what was not synced, and opens the files again.
func (r *rig) crash() {
	r.t.Helper()
	r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
	r.set = New(r.fs, "data/streams", r.wanted)
	for _, k := range slices.Sorted(maps.Keys(r.rows)) {
		r.must(r.set.Load([]byte(k), []byte(r.rows[k])))
	}
	r.must(r.set.Loaded())
}

// read reads a stream to its end, and checks that the offsets are consecutive.
func (r *rig) read(id, from uint64, since int64, limit int) (first, next uint64) {
	r.t.Helper()
	x := r.set.Stream(id).Read(from, since)
	defer x.Close()
	for {
		list, err := x.Next(limit)
		r.must(err)
		if len(list) == 0 {
			return first, next
		}
		for _, m := range list {
			if next == 0 {
				first, next = m.Offset, m.Offset
			}
			if m.Offset != next || string(m.Record) != text(next) {
				r.t.Fatalf("got %d %.10q, want %d", m.Offset, m.Record, next)
			}
			next++
		}
	}
}

func TestMessagesAreReadFromWhereverAReaderBegins(t *testing.T) {
	r := newRig(t)
	const n = 10_000
	for i := range uint64(n) {
		r.add(7, i, int64(i/10), i%5000 == 0)
		if i%97 == 0 {
			r.must(r.set.Flush())
		}
	}
	r.save()
	check := func() {
		t.Helper()
		for range 10 {
			from := rand.Uint64N(n)
			if first, next := r.read(7, from, 0, 1+rand.IntN(500)); first != from || next != n {
				t.Errorf("from %d: got %d to %d", from, first, next)
			}
		}
		for _, since := range []int64{0, 1, 499, 500, 876, 999} {
			if first, _ := r.read(7, 0, since, 100); first != uint64(since)*10 {
				t.Errorf("since %d: got %d", since, first)
			}
		}
	}
	check()
	r.crash() // discards the in-memory index of blocks
	check()
}

func TestMessagesLostInACrashAreWrittenAgain(t *testing.T) {
	r := newRig(t)
	saved, crashes := uint64(0), 0
	for i := uint64(0); i < 3000; i++ {
		r.add(1, i, 5, i%400 == 0 && i > 0)
		if i%333 == 332 {
			r.save()
			saved = i + 1
		}
		if i == uint64(crashes)*700+777 {
			crashes++
			r.must(r.set.Flush())
			r.crash()
			if _, next := r.read(1, 0, 0, 100); next != saved {
				t.Fatalf("after a crash there is %d, want %d", next, saved)
			}
			i = saved - 1
		}
	}
	r.save()
	if first, next := r.read(1, 0, 0, 1000); first != 0 || next != 3000 {
		t.Errorf("got %d to %d", first, next)
	}
}

func TestAReaderThatIsAtTheEndIsWoken(t *testing.T) {
	r := newRig(t)
	r.add(1, 0, 1, false)
	x := r.set.Stream(1).Read(0, 0)
	woken := 0
	wake := func() { woken++ }
	if !x.Await(wake) {
		t.Fatal("nothing was flushed, and there is something")
	}
	r.must(r.set.Flush())
	if list, err := x.Next(10); woken != 1 || len(list) != 1 || err != nil {
		t.Fatalf("woken %d times, got %v, %v", woken, list, err)
	}
	if list, err := x.Next(10); len(list) != 0 || err != nil || !x.Await(wake) {
		t.Fatalf("at the end: got %v, %v", list, err)
	}
	r.add(1, 1, 1, false)
	r.must(r.set.Flush())
	if woken != 2 || x.Await(wake) {
		t.Errorf("woken %d times, and there is more", woken)
	}
	r.set.End(1)
	if _, err := x.Next(10); !errors.Is(err, message.ErrStreamOver) {
		t.Errorf("of a deleted stream: %v", err)
	}
}

func TestFilesGoWithTheirMessages(t *testing.T) {
	r := newRig(t)
	for i := range uint64(100) {
		r.add(1, i, 1, i%10 == 0)
		r.add(2, i, 1, false)
	}
	r.save()
	slow := r.set.Stream(1).Read(5, 0)
	if list, err := slow.Next(1); err != nil || list[0].Offset != 5 {
		t.Fatal(list, err)
	}
	r.must(r.set.Stream(1).KeepFrom(70))
	r.set.End(2)
	r.save()
	if first, next := r.read(1, 0, 0, 10); first != 70 || next != 100 {
		t.Errorf("got %d to %d", first, next)
	}
	at := uint64(5)
	for {
		list, err := slow.Next(100)
		r.must(err)
		if len(list) == 0 {
			break
		}
		at = list[len(list)-1].Offset
	}
	if at != 99 {
		t.Errorf("a reader that was slower than retention came to %d", at)
	}
	r.must(r.set.Stream(1).KeepFrom(100))
	r.save()
	r.add(1, 100, 2, false)
	r.save()
	r.crash()
	if first, next := r.read(1, 0, 0, 10); first != 100 || next != 101 {
		t.Errorf("after all had gone: got %d to %d", first, next)
	}
	dirs, err := r.fs.List("data/streams")
	if err != nil || len(dirs) != 1 {
		t.Errorf("directories %v, %v", dirs, err)
	}
	files, err := r.fs.List("data/streams/" + dirs[0])
	if err != nil || len(files) != 1 || len(r.rows) != 1 {
		t.Errorf("files %v, %v, %d rows", files, err, len(r.rows))
	}
}

func TestFilesThatAreFullDoNotStayOpen(t *testing.T) {
	r := newRig(t)
	const n = 10 * fullMax
	for i := range uint64(n) {
		r.add(1, i, 1, true)
	}
	x := r.set.Stream(1)
	if len(x.full) > fullMax {
		t.Errorf("%d files are open", len(x.full))
	}
	r.save()
	if cap(x.buf) > 0 {
		t.Errorf("an idle stream keeps %d bytes", cap(x.buf))
	}
	r.must(r.fs.MkdirAll("data/streams/.snapshot", 0o777)) // an unrelated directory
	r.crash()
	if first, next := r.read(1, 0, 0, 100); first != 0 || next != n {
		t.Errorf("there is %d to %d", first, next)
	}
}

func TestDamageIsReported(t *testing.T) {
	r := newRig(t)
	for i := range uint64(1000) {
		r.add(1, i, int64(i), false)
	}
	r.save()
	name := r.set.Stream(1).path(r.set.Stream(1).files[0])
	f, err := r.fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	r.must(err)
	if _, err := f.WriteAt([]byte{0xff}, 5000); err != nil {
		t.Fatal(err)
	}
	x, n := r.set.Stream(1).Read(0, 0), 0
	for err == nil {
		var list []message.Numbered
		list, err = x.Next(10)
		n += len(list)
	}
	if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), name) || n < 5 || n > 50 {
		t.Errorf("after %d messages: %v", n, err)
	}
}

func TestAStreamMayEndBeforeItsFirstWrite(t *testing.T) {
	r := newRig(t)
	r.add(1, 0, 1000, true)
	r.set.End(1)
	r.save()
	if len(r.rows) != 0 {
		t.Errorf("rows remain: %q", r.rows)
	}
}
