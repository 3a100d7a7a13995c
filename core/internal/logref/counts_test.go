package logref

import (
	"fmt"
	"slices"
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

func TestReferencesAreCountedAboveTheFloorAndListedBelowIt(t *testing.T) {
	var l Counts
	expect := func(from, to uint64, want string) {
		t.Helper()
		if got := fmt.Sprint(l.Between(from, to)); got != want {
			t.Errorf("entries %d to %d have the references and bytes %s, want %s", from, to, got, want)
		}
	}
	for _, index := range []uint64{64, 16, 31, 32} {
		l.Add(uint64(message.NewLoc(index, 0)), uint32(index))
	}
	expect(0, 65, "4 143")
	expect(20, 32, "2 47") // a whole bucket
	expect(32, 64, "1 32")

	l.SetFloor(32)
	l.Remove(uint64(message.NewLoc(31, 0)), 31)
	l.Remove(uint64(message.NewLoc(32, 0)), 32)
	l.Add(uint64(message.NewLoc(16, 0)), 16)
	expect(0, 65, "1 64")
	var changes []string
	for range 2 {
		l.TakeChanges(
			func(loc message.Loc) { changes = append(changes, fmt.Sprint("+", loc.Index())) },
			func(loc message.Loc) { changes = append(changes, fmt.Sprint("-", loc.Index())) })
	}
	if !slices.Equal(changes, []string{"+16", "-31"}) {
		t.Errorf("the changes below the floor are %v", changes)
	}
}
