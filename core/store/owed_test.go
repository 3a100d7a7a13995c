package store

import (
	"os"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// deadLetters queues three messages. It returns the entry of the second, and a function that sends all to the stream.
func (b *broker) deadLetters() (second uint64, reject func()) {
	var tag uint64
	for _, body := range []string{"a", "b", "c"} {
		second = b.log.last - 1
		b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "one", nil, body)})
		tag = b.do(&entry.Get{Ref: channelOne, Queue: "one"})[0].Tag
	}
	b.checkpoint()
	return second, func() { b.do(&entry.Settle{Ref: channelOne, Outcome: entry.Rejected, First: tag - 2, Last: tag}) }
}

// loseEntry makes an entry unreadable until the next start.
func (b *broker) loseEntry(lost uint64) {
	b.g.o.ReadEntry = func(index uint64, offset, size int) ([]byte, error) {
		if index == lost {
			return nil, os.ErrNotExist
		}
		return b.log.read(index, offset, size)
	}
}

func (b *broker) wantFilled(want ...string) {
	b.t.Helper()
	if gaps := b.g.Files().Missing(); len(gaps) != 1 || gaps[0].To != gaps[0].From+1 {
		b.t.Fatalf("the stream lacks %v, want one message", gaps)
	}
	b.must(b.g.FillOwnGaps(b.g.Files().Fill))
	b.checkpoint()
	b.restart()
	if got, owed := b.bodies(), b.g.kept.owed.all(); !slices.Equal(got, want) || len(owed) > 0 {
		b.t.Errorf("the stream has %v, and %v is owed", got, owed)
	}
}

func TestAnUnreadableDeadLetterReachesItsStreamLater(t *testing.T) {
	for seed := range uint64(10) {
		b, random := newStreams(t, vfs.NewMem()), newRNG(seed)
		second, reject := b.deadLetters()
		b.loseEntry(second)
		reject()
		b.checkpoint()
		b.letGo()
		b.restart()
		steps := []func(){b.checkpoint, b.letGo, b.restart, func() { b.evacuate(b.log.last + 1) }}
		for range 8 {
			steps[random.IntN(len(steps))]()
		}
		b.wantFilled("a", "b", "c")
	}
}

func TestAReplayKeepsTheStreamsCopyOfAnUnreadableDeadLetter(t *testing.T) {
	for _, earlier := range [][]string{nil, {"first"}} {
		b := newStreams(t, vfs.NewMem())
		for _, body := range earlier {
			b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, body)})
		}
		second, reject := b.deadLetters()
		reject()
		b.close()
		b.open()
		b.loseEntry(second)
		b.must(b.g.Apply(b.log.last, 1, b.log.entries[b.log.last]))
		b.g.Round()
		b.checkpoint()
		b.wantFilled(append(earlier, "a", "b", "c")...)
	}
}

func TestAPlaceholderNeverReachesAStream(t *testing.T) {
	b := newStreams(t, vfs.NewMem())
	_, reject := b.deadLetters()
	b.g.o.IsPlaceholder = func([]byte) bool { return true }
	reject()
	b.must(b.g.FillOwnGaps(b.g.Files().Fill))
	if gaps := b.g.Files().Missing(); len(gaps) != 1 || gaps[0].To != 3 {
		t.Errorf("the stream lacks %v", gaps)
	}
}
