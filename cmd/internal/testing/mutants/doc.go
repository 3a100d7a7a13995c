// Package mutants rewrites Go files so that one test binary contains many small bugs, called mutants,
// of which an environment variable switches one on. The usual mutation tools compile once for each
// mutant, which takes too long for this repository's packages.
//
// A mutant makes one operand of a condition always true or always false, moves the boundary of a
// comparison, or removes one term of a charge of steps in the state machine.
//
// Guarantees: no source file is changed, and line numbers stay the same.
//
// Not guaranteed: that rewritten code compiles, because the rewriting knows no types.
//
// Concurrency: none.
package mutants
