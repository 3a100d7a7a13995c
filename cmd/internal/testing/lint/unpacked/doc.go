// Package unpacked is an analyzer that rejects two ways of packing too much into one line of Go:
// a side effect in the header of an if or switch, and && within || without parentheses.
//
// Guarantees: a header's first statement may only declare or assign. Every && that is an operand
// of || is reported, wherever the expression is.
//
// Not guaranteed: that a condition or an assigned value has no side effects. The analyzer reads
// only the syntax, and sets no limit on the size of anything.
//
// Concurrency: the analyzer has no state, so packages may be analyzed concurrently.
package unpacked
