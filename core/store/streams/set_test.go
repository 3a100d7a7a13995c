package streams

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestAStartDeletesOnlyLeftoversWhicheverOperationFails(t *testing.T) {
	r := newRig(t)
	r.add(1, 0, 1, true)
	r.add(2, 0, 1, true)
	r.save()
	stays := map[string]bool{
		"0000000000000001/stray": false, "0000000000000002/stray": false, "0000000000000003/stray": false,
		"abc/foreign": true, "sixteen-letters-/foreign": true,
	}
	for failAt, operations := 1, 1; failAt <= operations+1; failAt++ {
		for name := range stays {
			r.must(r.fs.MkdirAll(r.fs.PathDir("data/streams/"+name), 0o700))
			f, err := r.fs.Create("data/streams/"+name, vfs.WriteCategoryUnspecified)
			r.must(errors.Join(err, f.Close()))
		}
		operations = 0
		r.set = New(errorfs.Wrap(r.fs, errorfs.InjectorFunc(func(errorfs.Op) error {
			operations++
			return map[bool]error{true: errorfs.ErrInjected}[operations == failAt]
		})), "data/streams", nil)
		for key, value := range r.rows {
			r.must(r.set.Load([]byte(key), []byte(value)))
		}
		failure := r.set.Loaded()
		r.set.fs = r.fs
		for name, want := range stays {
			if _, err := r.fs.Stat("data/streams/" + name); (err == nil) != want && failure == nil {
				t.Errorf("after a failure of operation %d, %s exists: %v", failAt, name, err == nil)
			}
		}
		for id := range r.set.streams {
			if _, next := r.read(id, 0, 0, 10); next != 1 {
				t.Fatalf("after a failure of operation %d, stream %d has lost its message", failAt, id)
			}
		}
	}
}

func TestRetentionDropsOnlyFilesAndGapsBeforeItsOffset(t *testing.T) {
	for offset, files := range map[uint64]int{10: 2, 11: 2, 12: 1, 13: 1, 14: 0} {
		r := newRig(t)
		r.wanted = func() {}
		for i := uint64(10); i < 14; i++ {
			r.add(1, i, 1, i%2 == 0)
			if i == 12 {
				r.save()
				r.crash()
				r.must(r.set.Expect(1, [][2]uint64{{0, 13}}))
			}
		}
		x := r.set.Stream(1)
		r.must(x.KeepFrom(offset))
		writing := x.tail != nil
		r.save()
		if names, _ := r.fs.List(x.dir); len(names) != files || len(r.rows) != files || writing != (files > 0) || len(r.set.Missing()) > 0 {
			t.Errorf("from offset %d, the stream keeps %v, lacks %v, and has an open file: %v", offset, names, r.set.Missing(), writing)
		}
	}
}

func TestNothingIsDroppedOrRecordedWhileMessagesCannotBeWritten(t *testing.T) {
	for name, step := range map[string]func(*Set) error{
		"retention": func(s *Set) error { return s.Stream(1).KeepFrom(0) },
		"a checkpoint": func(s *Set) error {
			_, err := s.Collect(func(_, _ []byte) {}, func([]byte) {})
			return err
		},
	} {
		r := newRig(t)
		var failure error
		r.set.fs = errorfs.Wrap(r.fs, errorfs.InjectorFunc(func(errorfs.Op) error { return failure }))
		r.add(1, 0, 1, true)
		failure = errorfs.ErrInjected
		if step(r.set) == nil {
			t.Errorf("%s ignores a failed write", name)
		}
	}
}

func TestARepairKeepsAFileThatItCannotOpen(t *testing.T) {
	r := newRig(t)
	r.set.wanted = func() {}
	r.add(1, 0, 1, true)
	r.save()
	r.set.fs = errorfs.Wrap(r.fs, errorfs.ErrInjected) // as when the process has too many open files
	x := r.set.Stream(1)
	if err := x.repair(x.files[0], 0, 0, ErrDamaged); err == nil || len(r.set.Missing()) > 0 {
		t.Errorf("the repair returns %v, and gives up %v", err, r.set.Missing())
	}
}
