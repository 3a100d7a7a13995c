package pacing

import "time"

// The delays that read pacing may add, and the periods over which it measures a client's traffic.
const (
	lingerBusyDelay  = 2 * time.Millisecond   // longest wait of a busy client's publish
	lingerBriskDelay = 700 * time.Microsecond // longest wait of a brisk client's publish
	lingerRatePeriod = 20 * time.Millisecond  // the publish rate is measured over this period
	lingerPeakPeriod = time.Second            // a peak of unconfirmed publishes counts 1 to 2 periods
	lingerWidePeriod = 10 * time.Second       // a window of lingerBriskWindow counts this long

	lowWaterSpan    = 250 * time.Microsecond // the low-water mark is the bytes that arrive in this time
	lowWaterSpanMax = time.Millisecond       // upper limit of the span, which grows while commands linger anyway
	quietTimeout    = time.Millisecond       // read timeout while bytes or publishes may be waiting

	throttlePauseMin    = 8 * time.Millisecond  // shorter pauses are merged
	throttlePauseMax    = 24 * time.Millisecond // longest pause
	throttleSpeedPeriod = 50 * time.Millisecond // the client's speed is measured over this period
)

// The thresholds that decide when a client's reads and commands are delayed.
const (
	ackCreditShare = 4 // acknowledgements wait while they hold under 1/4 of the prefetch

	lingerWindowShare = 3      // at most 1/3 of the client's window of unconfirmed publishes waits
	lingerBusyRate    = 15_000 // publishes a second that make a client busy
	lingerBriskRate   = 2000   // publishes a second that make a client brisk (moderately busy)
	lingerBriskWindow = 32     // minimum confirm window of a brisk client; a smaller one would lose too much speed

	lowWaterSpans    = 4         // spans measured before the mark moves
	lowWaterRunMin   = 8         // publishes and settlements in a row that show a pipelining client
	lowWaterBytesMin = 64        // a lower mark is not worth a timer
	lowWaterBytesMax = 64 << 10  // highest mark for small messages
	lowWaterBulk     = 256 << 10 // highest mark within a large body

	throttleBacklogMin       = 100     // ready messages that are normal while consumers keep up
	throttleBacklogIncrement = 1000    // this many further ready messages halve the speed; twice as many leave a third
	throttleBacklogMax       = 20_000  // a longer queue is meant as a buffer, and throttles nobody
	throttleFactorMax        = 4       // largest slowdown; libraries write large messages 3 times as fast as they read them
	throttleSpeedMin         = 8 << 20 // bytes a second; slower clients are never throttled

	// The minimum number of publishes between two pauses of a throttled client, so that they can still
	// share a disk sync.
	throttleBatchLong  = 8                      // publishes needed before a pause shorter than throttlePauseMax
	throttleBatchShort = 2 * throttleBacklogMin // publishes needed before a pause shorter than throttlePauseMin
)
