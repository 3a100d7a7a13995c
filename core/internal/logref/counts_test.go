package logref

import (
	"testing"

	"github.com/understudy-mq/understudy/core/message"
)

func TestLivenessMovesWithTheLog(t *testing.T) {
	var l Counts
	loc := func(index uint64) uint64 { return uint64(message.NewLoc(index, 9)) }
	for i := uint64(1); i < 5_000_000; i += 50 {
		l.Add(loc(i), 100)
		if i > 2000 {
			l.Remove(loc(i-2000), 100)
		}
	}
	if cap(l.buckets) > 512 {
		t.Errorf("%d buckets are held for 2000 entries", cap(l.buckets))
	}
}
