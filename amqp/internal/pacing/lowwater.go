package pacing

import "time"

// lowWater computes the socket's low-water mark (SO_RCVLOWAT, see socket(7)), so that a busy client
// wakes the reader once per short interval (the span) and not once per write. A wake-up costs both
// sides more than a small message does.
//
// The mark follows the byte rate. It therefore stays below a client's window of unconfirmed
// publishes, and below one message for a client that waits for each reply. Bytes under the mark
// wake nobody, so every read needs a timeout while there is a mark.
type lowWater struct {
	mark  int  // bytes; 0 for none
	bulk  bool // the mark was set for a large body
	bytes int  // read in the current measurement
	since time.Time
	extra time.Duration // added to lowWaterSpan and quietTimeout

	run      int  // publishes and settlements since the last command for which the client waited
	stepwise bool // the previous run was shorter than lowWaterRunMin
}

// endRun records a command for which the client waits. A client that sends little between such
// commands gets no mark, because its next small frame would lie below the mark until the timeout.
func (l *lowWater) endRun() {
	l.stepwise = l.run < lowWaterRunMin
	l.run = 0
}

// widen lengthens the intended time between socket reads to half the interval at which commands are
// submitted, since more frequent reads gain nothing.
func (l *lowWater) widen(interval time.Duration) {
	l.extra = max(min(interval/2, lowWaterSpanMax)-lowWaterSpan, 0)
}

// record counts a read. The mark falls with the rate at once, but rises only when the rate has
// doubled, because each change is a system call.
func (l *lowWater) record(bytes int, now time.Time) {
	if l.stepwise && l.run < lowWaterRunMin {
		l.mark = 0
		l.bytes = 0
		l.since = now
		return
	}
	l.bytes += bytes
	took := now.Sub(l.since)
	span := lowWaterSpan + l.extra
	if took < lowWaterSpans*span {
		return
	}
	mark := int(min(int64(l.bytes)*int64(span)/int64(took), lowWaterBytesMax))
	l.bytes = 0
	l.since = now
	switch {
	case mark < lowWaterBytesMin:
		l.mark = 0
	case mark < l.mark || mark > 2*l.mark:
		l.mark = mark
	}
}

// expect raises the socket's low-water mark while much of a message body has yet to arrive, but
// never above the missing bytes.
func (l *lowWater) expect(missing int) {
	l.bulk = missing > lowWaterBytesMax
	switch {
	case l.bulk:
		l.mark = min(missing, lowWaterBulk)
	case l.mark > lowWaterBytesMax:
		l.mark = 0
	}
}
