package streams

import (
	"bytes"
	"testing"
)

func TestCapturedMessagesOutlastRetentionAndDeletion(t *testing.T) {
	r := newRig(t)
	for i := range uint64(20) {
		r.add(1, i, 1, i%5 == 0)
	}
	r.save()
	captured, other := r.set.Capture(), r.set.Capture()
	export := func() (all []byte) {
		r.must(captured.Whole(1, 0, 20, func(blocks []byte, _ bool) error {
			all = append(all, blocks...)
			return nil
		}))
		return all
	}
	want := export()
	for i, change := range []func(){
		func() { r.add(1, 20, 1, false) },
		func() { r.must(r.set.Stream(1).KeepFrom(10)) },
		func() { r.set.End(1) },
		other.Close,
	} {
		change()
		r.save()
		if got := export(); !bytes.Equal(got, want) || (captured.Retained() > 0) != (i > 0) {
			t.Fatalf("after change %d: %d of %d bytes, %d retained", i, len(got), len(want), captured.Retained())
		}
	}
	captured.Close()
	if left, err := r.fs.List(r.set.dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestAPostponedRemovalSparesAFileWhoseNameIsUsedAgain(t *testing.T) {
	r := newRig(t)
	r.add(1, 0, 1, true)
	r.save()
	captured := r.set.Capture()
	r.set.End(1)
	r.save()
	r.add(1, 0, 1, true)
	r.save()
	captured.Close()
	if _, next := r.read(1, 0, 0, 10); next != 1 {
		t.Error("the message is lost")
	}
}

func TestTheCheckpointAfterASnapshotRemovesFilesWithoutAnotherChange(t *testing.T) {
	r := newRig(t)
	r.add(1, 0, 1, true)
	r.save()
	r.set.End(1)
	u, err := r.set.Collect(func(_, _ []byte) {}, func([]byte) {})
	r.must(err)
	u.RemoveLater()
	r.save()
	if left, err := r.fs.List(r.set.dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
