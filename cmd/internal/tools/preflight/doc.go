// Package preflight finds the rows of the manual's "Before you upgrade" table that concern a
// running cluster of the previous release.
//
// Guarantees: Check sends only GET requests. It reports every row of the table, and one more for a
// cluster of an older release. rows.txt is a copy of the table, and a test fails if the two differ
// or if a row has no rule.
//
// Not guaranteed: a verdict on scripts, proxies, files, or clients that have left nothing in the
// cluster. Such rows are undecided.
//
// Concurrency: calls of Check are independent.
package preflight
