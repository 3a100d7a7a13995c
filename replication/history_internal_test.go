package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

func TestTheHistorysLimitFollowsItsSettingAndTheDisk(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct {
		bytes, room, want int64
		cause             HistoryCause
	}{
		{HistorySpareDisk, 40 * gib, 20 * gib, HistoryDisk},
		{HistorySpareDisk, 100 << 20, 96 << 20, HistoryDisk},
		{HistorySpareDisk, 10 << 20, 10 << 20, HistoryDisk},
		{HistorySpareDisk, -gib, 0, HistoryDisk},
		{HistorySpareDisk, 1 << 62, 1 << 40, HistoryDisk},
		{30 * gib, 40 * gib, 30 * gib, HistoryBytes},
		{50 * gib, 40 * gib, 40 * gib, HistoryDisk},
		{0, 40 * gib, 0, HistoryOff},
	} {
		if got := limitOf(time.Hour, c.bytes, c.room); got.bytes != c.want || got.cause != c.cause {
			t.Errorf("%+v gives %+v", c, got)
		}
	}
}

func TestTheHistorysSpaceDoesNotEndALogRetention(t *testing.T) {
	for borrowed, want := range map[int64]bool{0: false, 200: true} {
		h := newHolds(&Options{FS: vfs.NewMem(), Wall: func() time.Time { return time.Unix(1, 0) }, HoldDiskPercent: 80})
		h.usage = func() (vfs.DiskUsage, error) { return vfs.DiskUsage{UsedBytes: 900, AvailBytes: 100}, nil }
		h.borrowed.Store(borrowed)
		h.note("standby", 1, 1, 5)
		if got := h.needs(1, 6); got != want {
			t.Errorf("with a history of %d bytes, the retention is in effect: %v", borrowed, got)
		}
	}
}

func TestAFailedWriteOfTheHistorysRecordIsRepeated(t *testing.T) {
	disk := vfs.NewMem()
	failing := &errorfs.Toggle{Injector: errorfs.ErrInjected}
	h := &history{changed: true}
	h.init(&Node{opts: Options{
		FS: errorfs.Wrap(disk, failing), ClusterID: func() string { return "cluster" }, History: HistoryOptions{Dir: "/history"},
	}})
	failing.On()
	if h.saveRecord() == nil {
		t.Fatal("the write does not fail")
	}
	failing.Off()
	err := h.saveRecord()
	if _, ok := readHistoryRecord(disk, h.Dir); err != nil || !ok {
		t.Errorf("the second attempt has written no record (error: %v)", err)
	}
}

func TestSavedStatesAreThinnedEvenly(t *testing.T) {
	var states []savedState
	for i := range 1000 {
		states = append(states, savedState{Made: time.Unix(int64(60*i), 0), Written: uint64(i)})
		if len(states) > 20 {
			at := densest(states)
			states = slices.Delete(states, at, at+1)
		}
	}
	before := uint64(0)
	for _, s := range states {
		if s.Written-before > 110 {
			t.Errorf("there is no state between %d and %d", before, s.Written)
		}
		before = s.Written
	}
}

func TestALongHistoryExceedsItsWindowByAQuarterOfAnHour(t *testing.T) {
	for age, want := range map[time.Duration]time.Duration{8 * time.Minute: time.Minute, 24 * time.Hour: 15 * time.Minute} {
		if limit := limitOf(age, 1, 1); limit.step() != want {
			t.Errorf("a window of %v has the step %v, want %v", age, limit.step(), want)
		}
	}
}
