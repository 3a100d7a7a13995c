// Command runtests runs one tier of the given packages' tests through gotestsum, and counts a
// skipped test as a failure. Run it from the repository's root:
//
//	runtests short|rest|all [FLAGS OF GO TEST] -- PACKAGES
//
// The tier "rest" has the tests that rest.txt lists, and "short" has all others. `runtests list` prints
// the names of the short tier's tests as JSON, by directory.
//
// Guarantees: it exits with 0 only if every test of the tier ran and passed, and no line of rest.txt is stale.
//
// Not guaranteed: live output; a test's output is printed at the end if it has failed.
//
// Concurrency: one run per process.
package main
