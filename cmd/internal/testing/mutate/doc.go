// Command mutate checks that each safety condition fails a test beside its code. It makes the mutants of
// the code that targets.txt lists, and runs the tests that reach them, those of their own package and the
// quickest first. Run it from the repository's root; -help lists its flags.
//
// Guarantees: it prints each chosen mutant that no test has noticed. A test notices a mutant if it passes
// without it, and fails or hangs with it. No source file is changed.
//
// Not guaranteed: that a surviving mutant changes any behaviour, so survivors do not change the exit status.
//
// Concurrency: it runs one test at a time.
package main
