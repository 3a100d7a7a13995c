// Package units parses durations, times, sizes, numbers and switches as people write them. Every
// setting and flag that takes one of these uses the parser here.
//
// Guarantees: a text with two plausible meanings, such as 01/02/2027 or 1,5, is rejected. Results
// are finite. No parser panics or overflows.
//
// Not guaranteed: that a value is in range for its use. Callers check that, and write the error.
//
// Concurrency: the functions may be called from any goroutine.
package units
