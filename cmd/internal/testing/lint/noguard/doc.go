// Package noguard is an analyzer that rejects cmp.Or as a guard. Go evaluates all arguments of a
// call, so in cmp.Or(check(), remove()) the removal happens even if the check fails.
//
// Guarantees: every argument after the first is reported unless it has no effect. Code has none if
// it assigns only to its own local variables, uses no channel, and names only functions that have
// none. For the module's functions and closures that follows from their bodies, and for others from a
// list. Any other function value or a method of an interface counts as having an effect.
//
// Not guaranteed: that reported code has an effect. Filling a new map counts as one. Taking a lock,
// reading the clock, drawing a random number and a panic do not.
//
// Concurrency: the analyzer has no state, so packages may be analyzed concurrently.
package noguard
