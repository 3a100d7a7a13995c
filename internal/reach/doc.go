// Package reach writes and reads a sidecar's report of the standbys that it can reach.
//
// Guarantees: a report is never empty, and has at most MaxBytes. The empty text thus means that there is none.
//
// Not guaranteed: that two sites differ. Every connection repeats the report, so it has only the start of their ids.
//
// Concurrency: all functions are pure.
package reach
