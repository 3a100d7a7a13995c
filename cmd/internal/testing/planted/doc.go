// Command planted checks that the tests find bugs that are planted in the product. Run it from the
// repository's root; its arguments select bugs by name, and the default is all of them.
//
// bugs.yaml lists the bugs, with these keys:
//
//	name    the bug's name
//	breaks  the guarantee that the bug breaks
//	file    the file to edit, relative to the repository's root
//	old     a text that occurs exactly once in that file
//	new     its replacement, in which planted() reports whether this bug is switched on
//	more    further edits of the same bug, each with file, old and new
//	test    the package and the test that find the bug, followed by any flags of that test
//
// If the flags have the word SEED, one of the first 400 seeds must find the bug, and then fail in
// the same way in 10 of 10 replays.
//
// One overlay (go test -overlay) has exact replay and all edits, so each test binary is compiled once, into
// bin/planted. The environment variable UNDERSTUDY_PLANTED names the bug that is switched on. The
// output of each run is kept in bin/logs/planted.
//
// Guarantees: it exits with 0 only if each selected bug's test passes without a bug and fails with
// that bug. A test that times out has not found the bug. No source file is changed.
//
// Not guaranteed: that a test fails for the right reason; read its output when you add a bug.
//
// Concurrency: one run per checkout.
package main
