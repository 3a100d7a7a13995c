package log

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestASoleProcessorIsHandedOverWhereSyncsTakeMuchOfItsTime(t *testing.T) {
	const us = time.Microsecond
	var d syncLoad
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		what       string
		syncs      int
		idle, took time.Duration
		handsOver  bool
	}{
		{"a trickle on a quick disk", 100, 1800 * us, 200 * us, false},
		{"one sync that takes longer", 1, 1000 * us, 1000 * us, false},
		{"the disk has become slow", 3, 50 * us, 5000 * us, true},
		{"it is quick again", 40, 1800 * us, 200 * us, false},
		{"a message a day", 10, 24 * time.Hour, 200 * us, false},
		{"one sync after the other", 15, 50 * us, 200 * us, true},
	} {
		for range c.syncs {
			d.synced(now.Add(c.idle), c.took)
			now = now.Add(c.idle + c.took)
		}
		if got := d.handsOver(500, true); got != c.handsOver {
			t.Errorf("%s: hands over: %v", c.what, got)
		}
		if d.handsOver(busySyncBytes-1, false) != (c.took > slowSync) || !d.handsOver(busySyncBytes, false) {
			t.Errorf("%s: beside other processors, only the size and a slow disk count", c.what)
		}
	}
}

func TestOnASoleProcessorRunnableGoroutinesPrecedeASync(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const rounds = 200
	var sent, ahead atomic.Uint64
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	defer mustClose(t, l)
	for index := uint64(1); index <= rounds; index++ {
		done := make(chan struct{})
		var wg sync.WaitGroup
		wg.Go(func() { sent.Store(index) }) // like a leader's senders, woken before the writer; Go prefers the goroutine woken last
		l.Group(1).Append(Write{Entries: testEntries(1, index, index, 1, 10), Sync: true}, func() {
			if sent.Load() == index {
				ahead.Add(1)
			}
			close(done)
		})
		<-done
		wg.Wait()
	}
	if ahead.Load() < rounds*7/8 { // the scheduler occasionally picks another order
		t.Errorf("%d of %d went ahead", ahead.Load(), rounds)
	}
}
