// Package alarm decides whether a node is low on memory or disk, so that publishers can be blocked
// in time.
//
// Guarantees: Evaluate is a pure function of the readings, the limits and the previous alarms. An
// alarm clears only when its reading is some way below the limit, so it does not flap. A gauge that
// cannot be read raises no alarm.
//
// Not guaranteed: that memory or disk lasts until the publishers have stopped. The limits must
// leave room for that.
//
// Concurrency: pure functions; a Gauges may be called from any goroutine.
package alarm
