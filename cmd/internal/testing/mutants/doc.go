// Package mutants rewrites Go files so that one test binary contains many small bugs, called mutants,
// of which an environment variable switches one on. The usual mutation tools compile once for each
// mutant, which takes too long for this repository's packages. Kind lists the bugs.
//
// Guarantees: no source file is changed, and line numbers stay the same. Where types are known, log lines,
// the text of errors, assertions and the calls of a mutex get no mutants.
//
// Not guaranteed: that all rewritten code compiles. A goto may not skip a loop, for example.
//
// Concurrency: none.
package mutants
