// Package pacing decides when a client's socket is read, and when its commands are submitted.
//
// A log entry costs every node a sync and several wake-ups, whatever its size, and client libraries
// write each publish and each acknowledgement separately. A Pacer trades a little latency for
// larger batches, with four heuristics. tuning.go has all their delays and thresholds.
//
//	heuristic  delays                      by at most  gain
//	ackDelay   acknowledgements            5 ms        7 % more messages of 4 KiB with a backlog
//	linger     a busy client's publishes   2 ms        half the CPU at 8,500 messages a second
//	lowWater   waking the reader           1.75 ms     a third more messages
//	throttle   reading a fast publisher    24 ms       deliveries follow their confirms closely
//
// They interact as follows.
//
//   - ackDelay and linger share one decision, EndBurst. A burst is urgent if either says so, and an
//     urgent burst submits everything that waits. Other bursts go to the group's submitter marked
//     as deferrable; its timer is the 5 ms above, and the backstop for lingering publishes too.
//   - linger and lowWater share one read timeout, BeforeRead. When it expires the client has gone
//     quiet: the low-water mark is removed, and lingering publishes are submitted.
//   - linger widens lowWater. If commands wait 2 ms anyway, two reads in that time are enough.
//   - throttle pauses after a read and lowers the rate that linger and lowWater measure. It uses
//     linger's count of publishes to merge short pauses, so that batches stay large. A pause ends
//     no burst: lingering publishes leave by the submitter's timer.
//
// Guarantees: pacing changes timing only, never the order or the content of commands. It never
// delays a publish whose confirm the client is blocked on, a requeue, a rejection, or an
// acknowledgement that may free a message group. It never throttles a connection that consumes, and
// leaves any other a quarter of its speed.
//
// Not guaranteed: that a client whose behaviour changes abruptly sees no delay. It sees those in
// the table until the measurements have caught up.
//
// Concurrency: a Pacer belongs to the reading goroutine, except for Observe. It has no clock,
// socket or goroutine: the caller passes the time in and carries out the results.
package pacing
