package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// fakeMakefile notes each target that runs in bin/ran.
const fakeMakefile = `
%:
	@echo $@ >> bin/ran
	@[ ! -e bin/broken-$@ ]
	@[ $@ != profile ] || echo renewed >> ` + profileFile + `
	@[ $@ != edits ] || echo edited > source
Makefile: ;
`

// fakeProof is a repository whose targets are made of the given suites.
type fakeProof struct {
	t      *testing.T
	suites []suite
}

func newFakeProof(t *testing.T, names ...string) *fakeProof {
	enterFakeRepository(t)
	t.Setenv("MAKEFLAGS", "")
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	writeFile(t, ".git/config", "[user]\nname = test\nemail = test@example.com\n")
	writeFile(t, "Makefile", fakeMakefile)
	writeFile(t, profileFile, "")
	writeFile(t, releasesFile, "# releases\n0.1.0 a\n")
	f := &fakeProof{t: t}
	f.commit("original")
	for _, name := range names {
		target, _, _ := strings.Cut(name, "/")
		f.suites = append(f.suites, suite{name: name, group: target, make: fileName(name)})
	}
	return f
}

func (f *fakeProof) git(args ...string) string {
	out, err := toolchain.Output("git", args...)
	must(f.t, err)
	return strings.TrimSpace(out)
}

func (f *fakeProof) commit(source string) string {
	writeFile(f.t, "source", source)
	f.git("add", ".")
	f.git("commit", "-m", source)
	return f.git("rev-parse", "HEAD")
}

// run requires that exactly the given make targets run.
func (f *fakeProof) run(want string, args ...string) (summary, error) {
	f.t.Helper()
	writeFile(f.t, "bin/ran", "")
	var out bytes.Buffer
	flags := flag.NewFlagSet("prerelease", flag.ContinueOnError)
	p := newPrerelease(jsonSettings(&out), flags)
	p.suites = func(string) ([]suite, error) { return f.suites, nil }
	must(f.t, flags.Parse(args))
	runErr := p.run(f.t.Context())
	var s summary
	must(f.t, json.Unmarshal(out.Bytes(), &s))
	ran, err := os.ReadFile("bin/ran")
	must(f.t, err)
	if got := strings.Join(strings.Fields(string(ran)), " "); got != want {
		f.t.Fatalf("%v ran %q, want %q: %v\n%v", args, got, want, runErr, s)
	}
	return s, runErr
}

func TestTheCommitWithTheNewProfileIsTestedOnce(t *testing.T) {
	f := newFakeProof(t, "a", "b/1", "b/2")
	f.suites[1].binaries = true
	f.suites[2].binaries = true
	s, err := f.run("profile a binaries b-1 b-2")
	if err != nil || s.Commit != f.git("rev-parse", "HEAD") || f.git("show", "--format=", "--name-only") != profileFile {
		t.Fatalf("%v%v", s, err)
	}
	_, err = f.run("")
	must(t, err)
	_, err = f.run("", "-only=profile")
	must(t, err)

	writeFile(t, releasesFile, "0.1.0 a\n0.2.0 b\n")
	f.commit("released")
	_, err = f.run("profile a", "-only=a")
	must(t, err)
}

func TestNothingRunsWithoutAProfileOrInAChangedTree(t *testing.T) {
	f := newFakeProof(t, "a")
	refused := func(want string, args ...string) {
		t.Helper()
		if s, err := f.run(want, args...); err == nil || s.Passed {
			t.Errorf("%v%v", s, err)
		}
	}
	refused("", "-only=unknown")
	writeFile(t, "untracked", "")
	refused("")
	must(t, os.Remove("untracked"))
	writeFile(t, "bin/broken-profile", "")
	refused("profile")
}

func TestAChangeDuringASuiteVoidsItAndEndsTheRun(t *testing.T) {
	f := newFakeProof(t, "a", "edits", "b")
	s, err := f.run("profile a edits")
	if err == nil || s.Targets[1].Status != passed || s.Targets[2].Status != failed || s.Targets[3].Status != notRun {
		t.Errorf("%v%v", s, err)
	}
}

func TestARepeatedSuiteKeepsItsFailureOnRecord(t *testing.T) {
	f := newFakeProof(t, "a/1", "a/2", "b")
	writeFile(t, "bin/broken-a-1", "")
	s, err := f.run("profile a-1 a-2 b")
	first := s.Targets[1].Suites[0]
	if err == nil || s.Passed || s.Targets[1].Status != failed {
		t.Fatalf("%v%v", s, err)
	}
	must(t, os.Remove("bin/broken-a-1"))
	s, err = f.run("a-1")
	if err != nil || s.Targets[1].Suites[0].Log == first.Log || !strings.Contains(s.String(), "a/1: passed only at attempt 2") {
		t.Errorf("%v%v", s, err)
	}
}

func TestAfterAFixTheTableNamesTheCommitOfEachPass(t *testing.T) {
	f := newFakeProof(t, "a/1", "a/2", "b", "c")
	writeFile(t, "bin/broken-a-1", "")
	_, _ = f.run("profile a-1 a-2 b c")
	before := f.git("rev-parse", "HEAD")
	must(t, os.Remove("bin/broken-a-1"))
	fix := f.commit("fixed")
	_, _ = f.run("a-1", "-keep")
	s, err := f.run("b", "-only=b")
	for i, want := range [][]string{{before}, {before, fix}, {fix}, {before}} {
		if !slices.Equal(s.Targets[i].Commits, want) {
			t.Errorf("%s has the commits %v, want %v", s.Targets[i].Target, s.Targets[i].Commits, want)
		}
	}
	if err != nil || !s.Passed || s.Commit != "" {
		t.Errorf("%v%v", s, err)
	}
	if s, err = f.run("a-2 c"); err != nil || s.Commit != fix {
		t.Errorf("%v%v", s, err)
	}
}

func TestASuiteThatWasKilledRunsAgain(t *testing.T) {
	f := newFakeProof(t, "a/1", "a/2")
	s, _ := f.run("profile a-1 a-2")
	r, err := openRecord("bin/logs")
	must(t, err)
	unlock, err := r.lock()
	must(t, err)
	_, err = r.begin("a/2", s.Commit, time.Now())
	must(t, err)
	if _, err := f.run(""); err == nil {
		t.Error("a second run has started")
	}
	if s, err := f.run("", "-list"); err != nil || s.Targets[1].Status != incomplete {
		t.Errorf("%v%v", s, err)
	}
	unlock()
	_, err = f.run("a-2")
	must(t, err)
}

func TestTheTimeOfATargetCountsOverlapsOnceAndNoPauses(t *testing.T) {
	var entries []entry
	for _, span := range [][2]int64{{100, 10}, {0, 10}, {2, 3}, {5, 10}} {
		entries = append(entries, entry{result: result{Status: passed, Seconds: float64(span[1])}, Began: time.Unix(span[0], 0)})
	}
	if got := summarizeTarget("a", entries).Seconds; got != 25 {
		t.Errorf("the target took %v s, want 25", got)
	}
}

func TestEveryTargetIsPartOfPrereleaseAndEverySuiteHasItsOwnFile(t *testing.T) {
	t.Chdir("../../../..")
	suites, err := prereleaseSuites(strings.Repeat("f", 40))
	must(t, err)
	makefile, err := os.ReadFile("Makefile")
	must(t, err)
	var targets []string
	files := map[string]bool{}
	for _, s := range suites {
		targets = append(targets, s.group)
		if files[fileName(s.name)] {
			t.Errorf("%s shares its file with another suite", s.name)
		}
		files[fileName(s.name)] = true
		if target, _, _ := strings.Cut(s.make, " "); s.make != "" && !bytes.Contains(makefile, []byte("\n"+target+":")) {
			t.Errorf("the Makefile has no target %s", target)
		}
	}
	const want = "test rest lint device macos cost release race failover long interop soak seeds fuzz"
	if got := strings.Join(slices.Compact(targets), " "); got != want {
		t.Errorf("the targets are %s, want %s", got, want)
	}
}
