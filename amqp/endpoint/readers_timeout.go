package endpoint

import (
	"errors"
	"time"
)

var errTimeout = errors.New("it has not acknowledged a message within the consumer timeout, so the next reader of its name continues")

// timesOut reports whether a reader has held a delivery for too long. A hung reader would otherwise keep its turn for ever.
// It arranges the next check.
func (r *Readers) timesOut(x *reader) bool {
	if x.timeout == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if x.batches.Len() == 0 || x.stage != delivering {
		return false
	}
	b := x.batches.Front().Value.(*batch)
	if b.sent.IsZero() { // it is from before a resume
		b.sent = time.Now()
	}
	left := x.timeout - time.Since(b.sent)
	if x.timer != nil {
		x.timer.Reset(left)
	} else {
		x.timer = time.AfterFunc(left, func() {
			r.turns.add(x)
			r.wake()
		})
	}
	return left <= 0
}

func (x *reader) close() {
	_ = x.from.Close()
	if x.timer != nil {
		x.timer.Stop()
	}
}
