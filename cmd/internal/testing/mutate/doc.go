// Command mutate checks that a bug in changed safety code fails a test beside it. It makes the mutants
// of the lines that differ from a commit, and runs those tests of their own package that reach them and
// belong to make test. Run it from the repository's root; -help lists its flags. Arguments limit it to
// the files whose paths begin with one of them.
//
// Guarantees: it prints each chosen mutant that no test has noticed. A test notices a mutant if it passes
// without it, and fails or hangs with it. No source file is changed.
//
// Not guaranteed: that a surviving mutant changes any behaviour, so survivors do not change the exit status.
//
// Concurrency: it runs one test process at a time, on one processor.
package main
