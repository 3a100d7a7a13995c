package streams

import (
	"testing"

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
