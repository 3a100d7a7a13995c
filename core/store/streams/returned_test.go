package streams

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/understudy-mq/understudy/internal/atrest"
)

// addUnsaved writes ten messages after the last checkpoint, in blocks of the given length.
func (r *awayRig) addUnsaved(stamp int64, perBlock uint64, begins bool) {
	for i := range uint64(10) {
		r.add(1, awayMessages+i, stamp, begins && i == 0)
		if (i+1)%perBlock == 0 {
			r.must(r.set.Flush())
		}
	}
}

func TestAReturnedFileMayHaveOtherBlocksThanItsReplay(t *testing.T) {
	for _, key := range []atrest.Key{{}, atrest.NewKey()} {
		for _, perBlock := range []uint64{1, 10} {
			r := newAwayRig(t, key)
			r.addUnsaved(99, perBlock, true)
			path := r.path(awayMessages)
			original := r.content(path)
			r.run(0)
			r.addUnsaved(99, 5, true)
			r.next += 10
			r.save()
			r.setContent(path, original)
			r.run(5)
			r.wantComplete()
		}
	}
}

func TestAReturnedFileReplacesTheFileOfItsReplayOnlyWithTheSameMessages(t *testing.T) {
	for stamp, same := range map[int64]bool{99: true, 100: false} {
		r := newAwayRig(t, atrest.Key{})
		r.addUnsaved(99, 1, false)
		path := r.path(60)
		original := r.content(path)
		r.setContent(path, nil)
		r.run(0)
		r.addUnsaved(stamp, 5, false)
		r.next += 10
		r.save()
		r.setContent(r.path(awayMessages), nil)
		r.run(0)
		r.setContent(path, original)
		r.run(0)
		if same {
			r.wantComplete()
		} else if r.set.Missing() == nil {
			t.Error("the stream has adopted messages that others have replaced")
		}
	}
}

func TestAFileThatGoesWhileTheNodeRunsIsNotCreatedAgain(t *testing.T) {
	r := newAwayRig(t, atrest.Key{})
	path := r.path(60)
	original := r.content(path)
	r.setContent(path, nil)
	r.addUnsaved(99, 5, false)
	r.next += 10
	r.save()
	r.setContent(path, original)
	r.run(0)
	r.wantComplete()
}

func TestNewMessagesStayOutOfAFileThatAReplayHasCreated(t *testing.T) {
	r := newAwayRig(t, atrest.Key{})
	r.addUnsaved(99, 5, true)
	path := r.path(awayMessages)
	original := r.content(path)
	r.add(1, r.next+10, r.set.opened, false)
	r.next += 11
	r.save()
	r.setContent(path, original)
	r.run(0)
	r.wantComplete()
}

func TestAFileOfAnyNameFillsAGapOnlyWithTheSameMessages(t *testing.T) {
	for stamp, same := range map[int64]bool{99: true, 100: false} {
		r := newAwayRig(t, atrest.Key{})
		r.addUnsaved(99, 1, false)
		original := r.content(r.path(60))
		r.run(0)
		r.addUnsaved(stamp, 5, false)
		r.next += 10
		r.save()
		path := r.path(60)
		r.setContent(path, nil)
		r.setContent(path+".returned", original)
		r.run(0)
		r.must(r.set.Filler(r.set.Fill).FillFromUnlisted(1, nil))
		if same {
			r.wantComplete()
		} else if !r.set.IsMissing(1, awayMessages) {
			t.Error("the stream has taken messages that others have replaced")
		}
	}
}

func TestAnotherStreamsFileIsNotAdopted(t *testing.T) {
	for _, stamps := range [][2]int64{{3, 8}, {4, 9}} { // the right file has 4 and 8
		r, other := newAwayRig(t, atrest.Key{}), &awayRig{rig: newRig(t)}
		for i := range uint64(awayFileMessages) {
			other.add(1, 30+i, stamps[i/15], i == 0)
		}
		other.save()
		path := r.path(30)
		original := r.content(path)
		r.setContent(path, nil)
		r.run(0)
		r.setContent(path, other.content(other.path(30)))
		r.run(0)
		r.set.ReadAgain()
		if !r.set.IsMissing(1, 30) {
			t.Fatalf("the stream has adopted a file with the timestamps %v", stamps)
		}
		r.setContent(path+".returned", original)
		r.run(0)
		r.must(r.set.Filler(r.set.Fill).FillFromUnlisted(1, nil))
		r.wantComplete()
	}
}

func TestARestoredFileFillsSeveralGapsAfterAnAppend(t *testing.T) {
	for _, suffix := range []string{"", ".returned"} {
		r := newAwayRig(t, atrest.Key{})
		path := r.path(60)
		original := r.content(path)
		r.run(20)
		damaged := slices.Clone(r.content(path))
		damaged[len(original)/5] ^= 1
		damaged[len(original)*2/3] ^= 1
		r.setContent(path, damaged)
		r.run(5)
		if missing := r.set.Missing(); len(missing) != 2 {
			t.Fatalf("the gaps are %v", missing)
		}
		r.setContent(path+suffix, original)
		r.run(0)
		r.must(r.set.Filler(r.set.Fill).FillFromUnlisted(1, nil))
		r.wantComplete()
	}
}

func TestACopyWithoutRowsFillsGapsOnlyBeforeAKnownMessage(t *testing.T) {
	for _, hasNewest := range []bool{true, false} {
		r, from := newAwayRig(t, atrest.Key{}), newAwayRig(t, atrest.Key{})
		for _, offset := range []uint64{0, 30, 60} {
			path := r.path(offset)
			r.setContent("/copy/0000000000000001/"+r.fs.PathBase(path), r.content(path))
			r.setContent(path, nil)
		}
		clear(r.rows)
		r.run(0)
		if hasNewest {
			r.readAll(from.rig, 60, r.next)
		}
		r.must(r.set.FillFromCopy("/copy"))
		if hasNewest {
			r.wantComplete()
		} else if !r.set.IsMissing(1, 0) {
			t.Error("the stream has taken messages that nothing confirms")
		}
	}
}

func TestAFileWithoutPermissionIsNotCalledDamaged(t *testing.T) {
	r := newAwayRig(t, atrest.Key{})
	r.set.fs = errorfs.Wrap(r.fs, errorfs.InjectorFunc(func(errorfs.Op) error {
		return &os.PathError{Op: "open", Err: os.ErrPermission}
	}))
	if _, err := r.set.Intact(); !errors.Is(err, os.ErrPermission) {
		t.Errorf("the error is %v", err)
	}
}
