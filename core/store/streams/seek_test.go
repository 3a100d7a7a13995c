package streams

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/message"
)

// countingFS counts the bytes that are read from its files.
type countingFS struct {
	vfs.FS
	read int
}

type countedFile struct {
	vfs.File
	fs *countingFS
}

func (fs *countingFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, options...)
	return countedFile{f, fs}, err
}

func (f countedFile) ReadAt(b []byte, at int64) (int, error) {
	f.fs.read += len(b)
	return f.File.ReadAt(b, at)
}

// bytesRead returns how much a function reads from the files.
func (r *rig) bytesRead(run func()) int {
	fs := &countingFS{FS: r.set.fs}
	r.set.fs = fs
	run()
	r.set.fs = fs.FS
	return fs.read
}

// addValued adds a message with a filter value to stream 1. A nil value leaves out the header.
func (r *rig) addValued(offset uint64, stamp int64, begins bool, value any, bodyBytes int) {
	var p message.Properties
	if value != nil {
		p.Set = message.PropHeaders
		p.Headers = message.AppendTable(nil, message.Table{{Key: message.HeaderFilterValue, Value: value}})
	}
	x := r.set.Stream(1)
	b, err := x.Room(offset, stamp, begins)
	r.must(err)
	record := message.Record{Form: message.FormAMQP091, Properties: message.AppendProperties(nil, &p), BodySize: uint64(bodyBytes)}
	x.Added(append(message.AppendRecord(b, &record), make([]byte, bodyBytes)...))
}

func (r *rig) readerOf(value string, from uint64, since int64) *Reader {
	x := r.set.Stream(1).Read(from, since).Only([]message.FilterKey{message.FilterKeyOf([]byte(value))})
	r.t.Cleanup(func() { _ = x.Close() })
	return x
}

// sift reads all that is available. It returns the offsets of the messages, and of the messages and skips together.
func (r *rig) sift(x *Reader) (returned, passed []uint64) {
	r.t.Helper()
	for {
		list, err := x.Next(50)
		r.must(err)
		if len(list) == 0 {
			return returned, passed
		}
		for _, m := range list {
			if m.Skipped == 0 {
				returned = append(returned, m.Offset)
			}
			for n := max(m.Skipped, 1); n > 0; n-- {
				passed = append(passed, m.Offset+1-n)
			}
		}
	}
}

func TestAReaderReadsOnlyWhatItNeeds(t *testing.T) {
	const n, size, little = 2000, 4000, 4 * markBytes
	r := newRig(t)
	for i := range uint64(n) {
		value := fmt.Sprint("tenant ", i%5)
		if i == n/2 {
			value = "rare"
		}
		r.addValued(i, int64(1+i/10), false, value, size)
	}
	r.save()
	seek := func() {
		list, err := r.readerOf("rare", 0, n/10).Next(1)
		if err != nil || len(list) != 1 || list[0].Offset != n-10 {
			t.Errorf("the seek found %d messages: %v", len(list), err)
		}
	}
	filter := func() {
		if returned, _ := r.sift(r.readerOf("rare", 0, 0)); !slices.Contains(returned, n/2) {
			t.Error("the filter lost its message")
		}
	}
	wantRead := func(what string, limit int, run func()) {
		t.Helper()
		if got := r.bytesRead(run); got < size || got > limit {
			t.Errorf("%s read %d bytes, want a message or more, and at most %d", what, got, limit)
		}
	}
	const once = n * size * 102 / 100 // with the headers
	wantRead("a replay", once, func() { r.sift(r.set.Stream(1).Read(0, 0)) })
	wantRead("a seek", little, seek)
	wantRead("a filter", little, filter)
	r.crash()
	wantRead("a seek after a restart", little, seek)
	wantRead("the first filter after a restart", once, filter)
	wantRead("the second filter", little, filter)
}

func TestAFilterSkipsNoMessageWithItsKey(t *testing.T) {
	for seed := range uint64(12) {
		random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t)
		var values []string // by offset; a message's timestamp is its offset divided by 8
		check := func(x *Reader, value string, from uint64) {
			t.Helper()
			returned, passed := r.sift(x)
			if len(passed) != len(values)-int(from) {
				t.Fatalf("seed %d: passed %d messages from %d to %d", seed, len(passed), from, len(values))
			}
			for i, offset := range passed {
				if _, found := slices.BinarySearch(returned, offset); offset != from+uint64(i) || (values[offset] == value && !found) {
					t.Fatalf("seed %d: %q from %d: at %d, passed %d; returned: %t", seed, value, from, i, offset, found)
				}
			}
		}
		follower := r.readerOf("rare", 0, 0)
		for range 25 {
			before := uint64(len(values))
			for range 1 + random.IntN(60) {
				var value any = "usual"
				if n := random.IntN(200); n < 4 {
					value = []any{"rare", "", nil, int32(1)}[n]
				}
				offset := uint64(len(values))
				r.addValued(offset, int64(offset/8), random.IntN(300) == 0, value, random.IntN(10_000))
				text, _ := value.(string)
				values = append(values, text)
			}
			r.save()
			if random.IntN(6) == 0 {
				r.crash()
				follower = r.readerOf("rare", before, 0)
			}
			check(follower, "rare", before)
			from, value := random.Uint64N(uint64(len(values))), []string{"rare", ""}[random.IntN(2)]
			check(r.readerOf(value, from, 0), value, from)
			check(r.readerOf(value, 0, int64(from/8)), value, from/8*8)
		}
	}
}

// addDamaged writes 300 messages, and damages the one at an offset.
func (r *rig) addDamaged(offset uint64) {
	var at int64
	for i := range uint64(300) {
		r.must(r.set.Flush())
		if i == offset {
			at = r.set.Stream(1).last().bytes
		}
		r.addValued(i, int64(i), false, "usual", 4000)
	}
	r.save()
	f, err := r.fs.OpenReadWrite(r.set.Stream(1).path(r.set.Stream(1).last()), category)
	r.must(err)
	_, err = f.WriteAt([]byte("damage"), at+headBytes+100)
	r.must(errors.Join(err, f.Sync(), f.Close()))
}

func TestAFilterWaitsAtDamageThatMayHideItsMessage(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		r := newRig(t)
		r.wanted = func() {}
		r.crash()
		const damaged = 100
		r.addDamaged(damaged)
		if restarts {
			r.crash()
		} else {
			r.sift(r.set.Stream(1).Read(0, 0)) // which cuts the block out of the file
		}
		for range 2 {
			if _, passed := r.sift(r.readerOf("rare", 0, 0)); len(passed) != damaged {
				t.Errorf("with a restart: %t; the filter passed %d messages, want %d", restarts, len(passed), damaged)
			}
		}
	}
}

func TestAFilterLearnsNoKeysFromDamage(t *testing.T) {
	r := newRig(t)
	r.addDamaged(1)
	r.crash()
	for range 2 {
		x := r.readerOf("rare", 1, 0)
		if list, err := x.Next(1); !errors.Is(err, ErrDamaged) {
			t.Errorf("got %d entries, %v", len(list), err)
		}
	}
}

func TestAFilterReturnsAMalformedRecord(t *testing.T) {
	r := newRig(t)
	r.add(1, 0, 0, true)
	r.save()
	if returned, _ := r.sift(r.readerOf("rare", 0, 0)); len(returned) != 1 {
		t.Errorf("got %v", returned)
	}
}
