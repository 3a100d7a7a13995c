package store

import (
	"math"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/testing/pagecache"
)

func TestACompactionWithoutRoomLeavesTheDiskToCheckpoints(t *testing.T) {
	disk := pagecache.New(1)
	disk.Limit(3<<20, false)
	r := newRig(t, disk, 1)
	for key := range uint16(100) {
		r.apply(put(r.content(20<<10), key))
	}
	r.evacuate(r.log.last + 1)
	compacted := make(chan error, 1)
	go func() { compacted <- r.db.compact(t.Context(), keyRange{dataKey(rigGroup, 0), dataEnd(rigGroup)}) }()
	for disk.Refusals() == 0 && len(compacted) == 0 {
		time.Sleep(time.Millisecond)
	}
	if len(compacted) > 0 {
		t.Fatal("the compaction had room")
	}
	r.apply(put(r.content(100<<10), 100))
	r.evacuate(r.log.last + 1)
	disk.Limit(0, false)
	r.must(wait(t, compacted))
	r.readable()
}

func TestASampleEstimatesTheSharingOfContentsByTheirSize(t *testing.T) {
	s := contentSample{contents: map[message.Loc]sampledContent{}, spacing: 1}
	for i := range uint64(200_000) {
		s.add(message.NewLoc(i, 0), 100)
	}
	if got := s.sharing(); got != 1 {
		t.Errorf("without shared contents: %v", got)
	}
	for i := range uint64(9 * 200) { // as many bytes again, in nine queues
		s.add(message.NewLoc(i%200, 100), 100_000)
	}
	if got := s.sharing(); math.Abs(got-5) > 0.1 || len(s.contents) > sampleMax {
		t.Errorf("%v from %d contents, want 5", got, len(s.contents))
	}
}
