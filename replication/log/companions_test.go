package log

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/damage"
)

// withOlderCopies writes a log in two runs, and then puts back the given directories as they were after the first.
func withOlderCopies(t *testing.T, loss *Loss, secondMarks bool, dirs ...string) Options {
	fs, older := vfs.NewMem(), vfs.NewMem()
	o := tolerant(t, fs, loss)
	o.Dir = "log"
	o.Companions = Companions{Store: "store", Streams: "streams"}
	err := errors.Join(fs.MkdirAll("store", 0o700), fs.MkdirAll("streams", 0o700))
	run := func(index uint64, marks bool, from, to vfs.FS) {
		o.MarkCompanions = marks
		l := mustOpen(t, o)
		appendSync(t, l.Group(1), Write{Entries: testEntries(1, index, index, 4, 100)})
		mustClose(t, l)
		for _, dir := range dirs {
			err = errors.Join(err, to.RemoveAll(dir))
			_, failure := vfs.Clone(from, to, dir, dir)
			err = errors.Join(err, failure)
		}
	}
	run(1, true, fs, older)
	run(2, secondMarks, older, fs)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestAnOlderCopyOfTheLogOrTheStoreIsNoticed(t *testing.T) {
	for _, dirs := range [][]string{{}, {"log"}, {"store"}, {"streams"}, {"log", "store"}, {"log", "streams"}, {"store", "streams"}} {
		var loss Loss
		o := withOlderCopies(t, &loss, true, dirs...)
		c, olderLog := o.Companions, slices.Contains(dirs, "log")
		if err := c.CheckStore(o.FS, o.Dir); errors.Is(err, damage.ErrUnusable) != (slices.Contains(dirs, "store") && !olderLog) {
			t.Errorf("with older %v, the check of the store gives %v", dirs, err)
		}
		if err := errors.Join(c.AcceptStore(o.FS, o.Dir), c.CheckStore(o.FS, o.Dir)); err != nil {
			t.Errorf("with older %v, the store is not accepted: %v", dirs, err)
		}
		for _, want := range []bool{olderLog, false} {
			loss = Loss{}
			mustClose(t, mustOpen(t, o))
			if loss.End != want {
				t.Errorf("with older %v, the loss is %+v", dirs, loss)
			}
		}
	}
}

func TestMarksThatAnOlderReleaseOrAnotherLogHasLeftProveNothing(t *testing.T) {
	for _, newLog := range []bool{false, true} {
		var loss Loss
		o := withOlderCopies(t, &loss, newLog)
		if newLog {
			o.Dir = "another"
		}
		o.MarkCompanions = true
		for range 2 {
			err := o.Companions.CheckStore(o.FS, o.Dir)
			mustClose(t, mustOpen(t, o))
			if err != nil || loss.End {
				t.Errorf("in %s, the check of the store gives %v, and the loss is %+v", o.Dir, err, loss)
			}
		}
	}
}
