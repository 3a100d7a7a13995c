package suite

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

// TB is a testing.TB that lasts for all tests of a package.
type TB struct {
	testing.TB
	failed  bool
	cleanup []func()
}

// End runs the cleanup functions. code is the result of testing.M.Run.
func (s *TB) End(code int) {
	s.failed = code != 0
	for _, f := range slices.Backward(s.cleanup) {
		f()
	}
}

// Helper does nothing.
func (s *TB) Helper() {}

// Failed reports whether End was called with a failure.
func (s *TB) Failed() bool { return s.failed }

// Cleanup registers a function for End to call.
func (s *TB) Cleanup(f func()) { s.cleanup = append(s.cleanup, f) }

// Logf prints a line to standard error.
func (s *TB) Logf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

// Fatal panics, because there is no single test to fail.
func (s *TB) Fatal(args ...any) { panic(fmt.Sprint(args...)) }

// Fatalf is like Fatal, with a format.
func (s *TB) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
