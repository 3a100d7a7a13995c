// Package mutant has the functions that rewritten code calls. An overlay copies it to a place from
// which every package can import it; see package mutants.
//
// Guarantees: while no mutant is active, each function returns what the original expression would.
//
// Not guaranteed: that a mutant which changes an expression's value also changes any behaviour.
//
// Concurrency: safe, except that Active and Report may only be set while no rewritten code runs.
package mutant
