package replication

import "testing"

func TestFeedFramesThatWaitToBeAppliedAreBounded(t *testing.T) {
	const want = queuedFeedBytesMax / feedBytes
	g := &Group{apply: &applier{}}
	for range 2 { // the second round checks that processed frames free their space
		for range 10 * want {
			g.queueFeed(&feedFrame{}, feedBytes)
		}
		if got := len(g.apply.queue); got != want {
			t.Fatalf("%d frames wait, want %d", got, want)
		}
		for _, w := range g.apply.queue {
			if err := w.feed(); err != nil {
				t.Fatal(err)
			}
		}
		g.apply.queue = nil
	}
}
