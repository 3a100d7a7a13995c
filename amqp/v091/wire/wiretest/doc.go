// Package wiretest renders frames as lines of text, for comparison in tests.
//
// Guarantees: every non-zero field of a method is shown with its name.
//
// Not guaranteed: that a line can be parsed back.
//
// Concurrency: pure functions.
//
// Not a supported API: the exported names exist for Understudy's own use, and may change.
package wiretest
