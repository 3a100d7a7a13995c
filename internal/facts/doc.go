// Package facts runs the decision tables of tests. A row describes a situation in words, such as
// "standby silent=3s", and the expected result as a text. Each package's test rig defines its words.
//
// Guarantees: rows run in sorted order, and a row's words from left to right. The whole result must
// match, and "..." in the expected text stands for any text.
//
// Not guaranteed: that a value is well-formed; a malformed one panics.
//
// Concurrency: a Record is safe from any goroutine.
package facts
