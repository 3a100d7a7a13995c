package replication

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// A client floods a group that applies a fixed number of bytes per second, each batch no sooner
// than latency after its submit. The flood must fill the group, yet delay others only briefly.
func TestLargeSubmitsSaturateTheGroupButDelayOthersOnlyBriefly(t *testing.T) {
	for _, c := range []struct {
		rate    int
		latency time.Duration
	}{
		{20 << 20, time.Millisecond}, {100 << 20, time.Millisecond}, {1000 << 20, time.Millisecond},
		{20 << 20, 40 * time.Millisecond}, {100 << 20, 40 * time.Millisecond},
	} {
		replay.Test(t, func(t *testing.T) {
			s := newSubmitter(func() {}, noTime)
			s.register(0)
			go func() {
				for body := make([]byte, batchBytes); s.submit(body, 1, false) == nil; {
				}
			}()
			defer s.close(ErrUnregistered)
			var flying []batch
			var longest time.Duration
			const batches = 200
			var half time.Time
			service := time.Second * batchBytes / time.Duration(c.rate)
			for i := range 2 * batches {
				synctest.Wait()
				flying = s.take(flying)
				time.Sleep(max(service, time.Until(flying[0].sealed.Add(c.latency))))
				longest = max(longest, time.Since(flying[0].sealed))
				s.applied(flying[:1])
				if flying = flying[1:]; i == batches-1 {
					half = time.Now()
				}
			}
			if bound := c.latency + 3*bulkHorizon; longest > bound {
				t.Errorf("%+v: a batch waited %v, more than %v", c, longest, bound)
			}
			if took, ideal := time.Since(half), batches*service; took > ideal*105/100 {
				t.Errorf("%+v: %d batches took %v, but the group needs only %v", c, batches, took, ideal)
			}
		})
	}
}

func TestSmallSubmitsOvertakeBlockedLargeOnes(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		s := newSubmitter(func() {}, noTime)
		s.register(0)
		_ = s.submitJoined([][]byte{make([]byte, bulkFloorBytes)}, 1)
		time.AfterFunc(laterDelay/2, func() { s.close(ErrUnregistered) })
		go func() {
			if s.submitJoined([][]byte{make([]byte, bulkSubmitBytes)}, 1) == nil {
				t.Error("bulk passed a full window")
			}
		}()
		synctest.Wait()
		if len(s.take(nil)) != 1 {
			t.Error("a batch is held for more bulk, which cannot come")
		}
		if err := s.submit([]byte("x"), 1, false); err != nil {
			t.Errorf("a small submit waited: %v", err)
		}
		time.Sleep(laterDelay)
	})
}
