package streams

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// fetch fills r's first gap from another node, and returns false if there is no gap.
func (r *rig) fetch(from *rig, limit int) bool {
	r.t.Helper()
	list := r.set.Lacking()
	if len(list) == 0 {
		return false
	}
	l := list[0]
	blocks, err := from.set.Copy(l.Stream, l.From, l.To, !l.Wanted, limit)
	r.must(err)
	if len(blocks) == 0 {
		r.set.Lost(l)
		return true
	}
	r.must(r.set.Fill(l.Stream, blocks))
	return true
}

// readAll reads a stream from offset up to next, and fetches missing messages on the way.
func (r *rig) readAll(from *rig, offset, next uint64) {
	r.t.Helper()
	x := r.set.Stream(1).Read(offset, 0)
	defer x.Close()
	for offset < next {
		list, err := x.Next(100)
		r.must(err)
		if len(list) == 0 && !r.fetch(from, 5000) {
			r.t.Fatalf("nothing is lacking, and the reader stands at %d", offset)
		}
		for _, m := range list {
			if m.Offset != offset || string(m.Record) != text(offset) {
				r.t.Fatalf("got %d %.10q, want %d", m.Offset, m.Record, offset)
			}
			offset++
		}
	}
}

// source is a node with messages 0 to n-1 of stream 1.
func source(t *testing.T, n uint64) *rig {
	r := newRig(t)
	for i := range n {
		r.add(1, i, int64(i/7), i%500 == 0)
	}
	r.save()
	return r
}

func TestAReaderGetsMissingMessagesFromAnotherNode(t *testing.T) {
	from := source(t, 5000)
	r := newRig(t)
	asked := 0
	r.wanted = func() { asked++ }
	r.set = New(r.fs, "data/streams", r.wanted)
	r.must(r.set.Expect(1, [][2]uint64{{100, 5000}}))
	for i := uint64(5000); i < 5100; i++ { // new messages are appended while the gap exists
		r.add(1, i, 9999, false)
	}
	r.must(r.set.Flush())
	r.readAll(from, 1234, 5100)
	if asked == 0 {
		t.Error("nobody was told that a reader waits")
	}
	r.save()
	r.crash()
	r.must(r.set.Expect(1, [][2]uint64{{100, 5100}}))
	if first, next := r.read(1, 1234, 0, 100); first != 1234 || next != 5100 {
		t.Errorf("after a crash there is %d to %d", first, next)
	}
	for r.fetch(from, 20_000) {
	}
	r.save()
	if first, next := r.read(1, 0, 0, 100); first != 100 || next != 5100 {
		t.Errorf("there is %d to %d", first, next)
	}
	if n := len(r.set.Stream(1).files); n > 14 {
		t.Errorf("it lies in %d files", n)
	}
	r.must(r.set.Stream(1).KeepFrom(5100))
	r.save()
	if len(r.rows) != 0 {
		t.Errorf("%d rows are left", len(r.rows))
	}
}

func TestEveryMessageOfANodeWithGapsIsFetched(t *testing.T) {
	const files, fileMessages = 5, 500
	for lost := range 1 << files { // one bit for each file of the source
		from := source(t, files*fileMessages)
		for i := range uint64(files) {
			if lost>>i&1 == 1 {
				from.lose(i * fileMessages)
			}
		}
		from.reopen(files * fileMessages)
		r := newRig(t)
		r.must(r.set.Expect(1, [][2]uint64{{0, files * fileMessages}}))
		for r.fetch(from, 20_000) {
		}
		if got, want := r.set.Missing(), from.set.Missing(); !slices.Equal(got, want) {
			t.Errorf("the copy lacks %v, and its source only %v", got, want)
		}
	}
}

func TestTheNewestIsFetchedFirst(t *testing.T) {
	from := source(t, 2000)
	r := newRig(t)
	r.must(r.set.Expect(1, [][2]uint64{{0, 2000}}))
	r.fetch(from, 1<<30)
	if l := r.set.Lacking(); len(l) != 1 || l[0].From != 0 || l[0].To != 1500 {
		t.Errorf("it lacks %v", l)
	}
}

func TestDamageAndGapsAreRepaired(t *testing.T) {
	from := source(t, 3000)
	for name, break_ := range map[string]func(t *testing.T, r *rig){
		"a byte":          func(t *testing.T, r *rig) { flip(t, r, 700, 9000) },
		"a head":          func(t *testing.T, r *rig) { flip(t, r, 500, 0) },
		"the newest file": func(t *testing.T, r *rig) { flip(t, r, 2600, 9000) },
		"a file is gone": func(t *testing.T, r *rig) {
			r.lose(600)
			r.reopen(3000)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := source(t, 3000)
			r.wanted = func() {}
			r.reopen(3000)
			break_(t, r)
			r.readAll(from, 0, 3000)
			for i := uint64(3000); i < 3010; i++ {
				r.add(1, i, 9999, false)
			}
			r.save()
			r.reopen(3010)
			if first, next := r.read(1, 0, 0, 100); first != 0 || next != 3010 {
				t.Errorf("there is %d to %d", first, next)
			}
		})
	}
}

// reopen simulates a crash and reopens a stream that should have the messages before next.
func (r *rig) reopen(next uint64) {
	r.t.Helper()
	r.crash()
	r.must(r.set.Expect(1, [][2]uint64{{0, next}}))
}

// lose permanently deletes the file that has a message.
func (r *rig) lose(offset uint64) {
	r.t.Helper()
	r.must(r.fs.Remove(r.path(offset)))
	r.must(syncDirectories(r.fs, []string{r.set.Stream(1).dir}))
}

// path is the file that has a message.
func (r *rig) path(offset uint64) string {
	x := r.set.Stream(1)
	for _, f := range x.files {
		if f.first <= offset && offset < f.next {
			return x.path(f)
		}
	}
	r.t.Fatalf("no file has %d", offset)
	return ""
}

func flip(t *testing.T, r *rig, offset uint64, at int64) {
	t.Helper()
	f, err := r.fs.OpenReadWrite(r.path(offset), vfs.WriteCategoryUnspecified)
	r.must(err)
	var b [1]byte
	_, err = f.ReadAt(b[:], at)
	r.must(err)
	b[0] ^= 0x10
	_, err = f.WriteAt(b[:], at)
	r.must(err)
	r.must(f.Close())
}

func TestOneDamagedBlockIsLackingAndNothingElse(t *testing.T) {
	from, r := newRig(t), newRig(t)
	r.wanted = func() {}
	r.set = New(r.fs, "data/streams", r.wanted)
	for i := range uint64(10_000) {
		r.add(1, i, int64(i/7), false)
		from.add(1, i, int64(i/7), false)
	}
	r.save()
	from.save()
	slow := r.set.Stream(1).Read(4000, 0) // a reader that is in the middle of the file
	defer slow.Close()
	list, err := slow.Next(1)
	r.must(err)
	flip(t, r, 700, 100_000)
	x := r.set.Stream(1).Read(0, 0)
	defer x.Close()
	for len(list) > 0 {
		list, err = x.Next(100)
		r.must(err)
	}
	gaps := r.set.Lacking()
	if len(gaps) != 1 || gaps[0].To-gaps[0].From > 7 {
		t.Fatalf("it lacks %v", gaps)
	}
	r.set.Lost(gaps[0])
	if first, next := r.read(1, gaps[0].To, 0, 100); first != gaps[0].To || next != 10_000 {
		t.Errorf("behind the damage there is %d to %d", first, next)
	}
	r.readAll(from, 0, 10_000)
	for at := uint64(4001); at < 10_000; at++ {
		if list, err = slow.Next(1); err != nil || len(list) != 1 || list[0].Offset != at {
			t.Fatalf("who had been in the file gets %v, %v, want %d", list, err, at)
		}
	}
	r.save()
	r.reopen(10_000)
	if first, next := r.read(1, 0, 0, 100); first != 0 || next != 10_000 || len(r.set.Lacking()) > 0 {
		t.Errorf("there is %d to %d, and %v is lacking", first, next, r.set.Lacking())
	}
}

func TestReadingFromATimestampFetchesMissingMessages(t *testing.T) {
	from := source(t, 3000)
	r := newRig(t)
	r.wanted = func() {}
	r.set = New(r.fs, "data/streams", r.wanted)
	r.must(r.set.Expect(1, [][2]uint64{{0, 2000}}))
	for i := uint64(2000); i < 3000; i++ {
		r.add(1, i, int64(i/7), false)
	}
	r.save()
	x := r.set.Stream(1).Read(0, 100)
	defer x.Close()
	for {
		list, err := x.Next(1)
		r.must(err)
		if len(list) > 0 {
			if list[0].Offset != 700 {
				t.Errorf("the first that came at 100 is %d, want 700", list[0].Offset)
			}
			return
		}
		if !x.Await(func() {}) {
			t.Fatal("it does not wait for what is lacking")
		}
		r.fetch(from, 5000)
	}
}

func TestAFileThatWasFetchedAnewStays(t *testing.T) {
	from, r := source(t, 1000), source(t, 1000)
	r.wanted = func() {}
	r.lose(0)
	r.reopen(1000)
	if len(r.set.Lacking()) == 0 {
		t.Fatal("it lacks nothing")
	}
	r.readAll(from, 0, 1000)
	r.save()
	r.save()
	r.reopen(1000)
	if gaps := r.set.Lacking(); len(gaps) > 0 {
		t.Errorf("it lacks %v again", gaps)
	}
}

func TestRetentionCanRemoveFetchedMessages(t *testing.T) {
	from := newRig(t)
	for i := range uint64(3000) {
		from.add(1, i, 1, false)
	}
	from.save()
	r := newRig(t)
	r.wanted = func() {}
	r.set = New(r.fs, "data/streams", r.wanted)
	r.set.fileBytes = 200_000
	r.must(r.set.Expect(1, [][2]uint64{{0, 3000}}))
	r.readAll(from, 0, 3000)
	for _, f := range r.set.Stream(1).files {
		if f.bytes > r.set.fileBytes+2*blockBytes {
			t.Errorf("the file from %d on has %d bytes", f.first, f.bytes)
		}
	}
}

// copyWhole exports stream 1 with Whole, and imports it into another set with Take.
func (r *rig) copyWhole(to *rig, next uint64) error {
	return r.set.Whole(1, 0, next, func(blocks []byte, begins bool) error { return to.set.Take(1, blocks, begins) })
}

func TestASnapshotHasEachMessageOnceOrFails(t *testing.T) {
	r, to := newRig(t), newRig(t)
	for i := range uint64(10) {
		r.add(1, i, 1, false)
	}
	for i := uint64(8); i < 20; i++ { // files that overlap
		r.add(1, i, 1, i == 8)
	}
	r.save()
	r.must(r.copyWhole(to, 20))
	if first, next := to.read(1, 0, 0, 100); first != 0 || next != 20 {
		t.Errorf("it has %d to %d", first, next)
	}
	x := r.set.Stream(1)
	b, err := x.Room(20, 1, false)
	r.must(err)
	x.Added(b) // an empty record, as for a message that was unreadable on arrival
	r.add(1, 21, 1, false)
	r.save()
	if err := r.copyWhole(newRig(t), 22); !errors.Is(err, ErrLacking) {
		t.Errorf("with a message that cannot be read: %v", err)
	}
}

func TestAReaderGetsAnErrorForLostMessages(t *testing.T) {
	r := newRig(t)
	r.wanted = func() {}
	r.set = New(r.fs, "data/streams", r.wanted)
	r.must(r.set.Expect(1, [][2]uint64{{0, 10}}))
	for range 3 { // each new reader triggers another fetch
		x := r.set.Stream(1).Read(3, 0)
		if list, err := x.Next(1); len(list) != 0 || err != nil {
			t.Fatalf("before anybody was asked: %v, %v", list, err)
		}
		woken := false
		if !x.Await(func() { woken = true }) {
			t.Fatal("it does not wait")
		}
		r.fetch(newRig(t), 100)
		if _, err := x.Next(1); !woken || !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), "3 to 9") {
			t.Fatalf("woken %v, %v", woken, err)
		}
	}
	if gaps := r.set.Missing(); len(gaps) != 2 {
		t.Errorf("it has not %v", gaps)
	}
	r.set.AskAgain()
	if gaps := r.set.Lacking(); len(gaps) != 2 {
		t.Errorf("%v is to be fetched once the others are asked again", gaps)
	}
}
