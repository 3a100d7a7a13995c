package replay

import (
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

var (
	scheduleFlag    = flag.Uint64("schedule", 1, "the seed of tests in simulated time that have no seeds of their own")
	fingerprintFlag = flag.String("fingerprint", "", "say whether a run in simulated time repeats the run with this fingerprint")
	turnsFlag       = flag.Bool("turns", false, "print every turn; the first line that differs between two runs names the cause")
)

// oneRun is held during an exact run, because the runtime has the state of only one.
var oneRun sync.Mutex

// Test is like synctest.Test. The flag -schedule is its seed.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	Run{Test: t.Name(), Seed: *scheduleFlag, Flags: fmt.Sprint("-schedule=", *scheduleFlag)}.Do(t, test)
}

// Run describes one run of a test.
type Run struct {
	Test  string // the name of the test
	Seed  uint64
	Flags string // the flags with which that test makes only this run
}

// Do is like synctest.Test.
func (r Run) Do(t *testing.T, test func(*testing.T)) {
	t.Helper()
	finished := false
	moreFlags := ""
	defer func() {
		if t.Failed() || !finished {
			t.Log(r.advice(moreFlags))
		}
	}()
	if Exact() {
		oneRun.Lock()
		defer oneRun.Unlock()
		r.begin()
		defer func() {
			scheduler().End()
			r.reportTurns()
			moreFlags = " -fingerprint=" + fingerprint()
		}()
	}
	synctest.Test(t, test)
	finished = true
}

// begin starts an exact run. It empties the pools, so that the run does not depend on earlier ones.
func (r Run) begin() {
	EmptyPools()
	s := scheduleOf(r.Seed)
	fmt.Printf("replay: %s begins, with %v: %s\n", r.Test, s, r.command("")) // a panic prints no report
	scheduler().Begin(projectDirectory(), r.Seed, s.ranked, s.demoteOneIn, s.yieldOneIn, *turnsFlag)
}

// EmptyPools drops the content of every sync.Pool. Call it before and after a run that uses Pebble.
// Pebble pools objects with channels, and the runtime ends a process that uses a channel outside the
// bubble that made it.
func EmptyPools() {
	if Exact() {
		scheduler().EmptyPools()
		return
	}
	runtime.GC() // moves each pool's content to its victim cache
	runtime.GC()
}

func (r Run) reportTurns() {
	turns, _ := scheduler().Progress()
	fmt.Printf("replay: %s took %d turns, fingerprint %s\n", r.Test, turns, fingerprint())
	switch *fingerprintFlag {
	case "":
	case fingerprint():
		fmt.Println("replay: this run has repeated the earlier one, turn for turn")
	default:
		fmt.Printf("replay: this run DID NOT REPEAT the one with fingerprint %s; see CONTRIBUTING.md\n", *fingerprintFlag)
	}
}

func fingerprint() string {
	_, hash := scheduler().Progress()
	return fmt.Sprintf("%016x", hash)
}

// Advice tells the reader of a failure how to see it again. Do prints it, unless the process ends.
func (r Run) Advice() string { return r.advice("") }

func (r Run) advice(moreFlags string) string {
	if Exact() {
		return "repeat this run exactly with\n\t" + r.command(moreFlags)
	}
	return "this run used Go's ordinary scheduler, so it cannot be repeated exactly; search for a seed that fails with\n\t" +
		"make simulate " + r.selection() + " SEEDS=100"
}

func (r Run) command(moreFlags string) string {
	return fmt.Sprintf("make replay %s FLAGS='%s%s'", r.selection(), r.Flags, moreFlags)
}

// unusual matches the characters that make, a shell or a regular expression might interpret.
var unusual = regexp.MustCompile(`[^\w/=,:-]`)

// selection returns the variables by which make selects the test.
func (r Run) selection() string {
	pattern := unusual.ReplaceAllString(r.Test, ".")
	return fmt.Sprintf("PACKAGE=%s TEST='%s'", packageDirectory, pattern)
}

// projectDirectory returns the prefix of the project's file names, as the compiler has recorded
// them.
func projectDirectory() string {
	_, file, _, _ := runtime.Caller(0)
	return path.Dir(path.Dir(path.Dir(file))) + "/"
}

// packageDirectory is the directory in which the test has started, relative to the project's.
var packageDirectory = func() string {
	directory, _ := os.Getwd() // an error leaves the directory out of the printed commands
	if relative, err := filepath.Rel(projectDirectory(), directory); err == nil {
		return "./" + relative
	}
	return directory
}()
