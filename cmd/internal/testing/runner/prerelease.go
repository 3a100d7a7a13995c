package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

const (
	profileFile    = "cmd/understudy/default.pgo"
	releasesFile   = "interop/upgrade/releases.txt"
	binariesDir    = "bin/released" // where `make binaries` writes
	seedsPerCommit = 2000
)

// profileSuite precedes all others, because it changes the commit that they test.
var profileSuite = suite{name: "profile", group: "profile", make: "profile"}

// prerelease runs the suites of all targets on one commit, and keeps their results across runs.
type prerelease struct {
	batch
	keep   bool
	suites func(commit string) ([]suite, error)

	record        *record
	commit        string
	buildBinaries func() error
}

func newPrerelease(s *settings, flags *flag.FlagSet) *prerelease {
	p := &prerelease{batch: batch{settings: s}, suites: prereleaseSuites}
	flags.StringVar(&p.only, "only", "", "run these targets or suites, separated by commas")
	flags.BoolVar(&p.list, "list", false, "print the recorded result of every suite, and run none")
	flags.BoolVar(&p.keep, "keep", false, "also leave out the suites that have passed on another commit")
	return p
}

// prereleaseSuites returns the suites of all targets, each with its target as the group. The quick
// targets come first. The soak test runs beside the seeds, which do not depend on real time. Fuzzing
// comes last, because its findings are new files, which end the run.
func prereleaseSuites(commit string) ([]suite, error) {
	byMake := func(target, args string) []suite { return []suite{{name: target, group: target, make: args}} }
	race, raceErr := raceSuites()
	fuzz, fuzzErr := fuzzSuites(options{})
	interop := interopSuites(options{})
	i := slices.IndexFunc(interop, func(s suite) bool { return s.name == "release" })
	release := interop[i]
	firstSeed, err := strconv.ParseUint(commit[:10], 16, 64) // so that each commit gets new seeds
	return slices.Concat(
		byMake("test", "test"),
		byMake("rest", "rest"),
		byMake("lint", "lint"),
		byMake("device", "device"),
		byMake("macos", "macos"),
		byMake("cost", "cost"),
		suitesFor("release", release),
		suitesFor("race", race...),
		withBinaries(suitesFor("failover", failoverSuites(options{})...)),
		withBinaries(suitesFor("long", longSuites()...)),
		withBinaries(suitesFor("interop", slices.Delete(interop, i, i+1)...)),
		withBinaries(suitesFor("soak", soakSuite(options{}))),
		byMake("seeds", fmt.Sprintf("simulate SEED=%d SEEDS=%d RESUME=1 SHRINK=0", firstSeed, seedsPerCommit)),
		suitesFor("fuzz", fuzz...),
	), errors.Join(raceErr, fuzzErr, err)
}

// suitesFor returns a target's default suites, with the names that they have among all targets.
func suitesFor(target string, suites ...suite) (named []suite) {
	for _, s := range suites {
		if s.name != target {
			s.name = target + "/" + s.name
		}
		s.group = target
		if !s.onRequest {
			named = append(named, s)
		}
	}
	return named
}

func withBinaries(suites []suite) []suite {
	for i := range suites {
		suites[i].binaries = true
	}
	return suites
}

func (p *prerelease) run(ctx context.Context) (err error) {
	if p.record, err = openRecord(p.logs); err != nil {
		return err
	}
	if p.commit, err = head(); err != nil {
		return err
	}
	if !p.list {
		err = p.runMissing(ctx)
	}
	suites, listErr := p.suites(p.commit)
	summary := p.record.summarize(append([]suite{profileSuite}, suites...))
	summary.everySuite = p.list
	return errors.Join(err, listErr, p.print(summary))
}

// runMissing runs the chosen suites that have not passed yet. It returns an error unless they all pass.
func (p *prerelease) runMissing(ctx context.Context) error {
	unlock, err := p.record.lock()
	if err != nil {
		return err
	}
	defer unlock()
	if _, err := p.chosen(); err != nil {
		return err
	}
	if err := p.checkTree(); err != nil {
		return err
	}
	if err := p.renewProfile(ctx); err != nil {
		return err
	}
	suites, err := p.chosen()
	if err != nil {
		return err
	}
	suites = slices.DeleteFunc(suites, func(s suite) bool { return s.name == profileSuite.name || p.hasPassed(s) })
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	p.buildBinaries = sync.OnceValue(func() error {
		_, err := suite{make: "binaries"}.makeProcess().run(ctx, p.progress)
		return err
	})
	results := p.runEach(ctx, suites, func(s suite) result {
		r, err := p.attempt(ctx, s, nil)
		if err != nil {
			stop(err)
		}
		return r
	})
	if left := (report{Suites: results}).notPassed(); left != "" {
		return errors.Join(context.Cause(ctx), errors.New("not passed: "+left))
	}
	return context.Cause(ctx)
}

func (p *prerelease) chosen() ([]suite, error) {
	all, err := p.suites(p.commit)
	if err != nil {
		return nil, err
	}
	return choose(append([]suite{profileSuite}, all...), p.only)
}

func (p *prerelease) hasPassed(s suite) bool {
	e := p.record.read(s.name)
	return e.Status == passed && (p.keep || e.Commit == p.commit)
}

// renewProfile writes and commits the compiler's profile: once for each release, and on request. An
// older profile only makes the binary slower, so a later fix needs no new one.
func (p *prerelease) renewProfile(ctx context.Context) error {
	requested := slices.Contains(namesIn(p.only), profileSuite.name) && !p.hasPassed(profileSuite)
	if !requested && p.record.read(profileSuite.name).Status == passed {
		return nil
	}
	r, err := p.attempt(ctx, profileSuite, p.commitProfile)
	if err == nil && r.Status != passed {
		return errors.New("the profile was not renewed; see " + r.Log)
	}
	return err
}

func (p *prerelease) commitProfile() (err error) {
	const subject = "build: renew the profile that guides the compiler"
	if _, err := toolchain.Output("git", "commit", "-m", subject, "--", profileFile); err != nil {
		return err
	}
	p.commit, err = head()
	return err
}

// attempt runs a suite and records the result. It calls onPass, unless that is nil, before it checks the
// working tree. After an error, no further suite may run.
func (p *prerelease) attempt(ctx context.Context, s suite, onPass func() error) (result, error) {
	e, err := p.record.begin(s.name, p.commit, time.Now())
	if err != nil {
		return e.result, err
	}
	if s.binaries {
		s, err = p.addBinaries(s)
	}
	if err == nil {
		err = p.runSuite(ctx, s, &e.result)
	}
	if err == nil && onPass != nil {
		err = onPass()
	}
	checkErr := p.checkTree()
	e.conclude(ctx, errors.Join(err, checkErr))
	e.Commit = p.commit
	if e.Status == failed {
		e.Failures++
	}
	return e.result, errors.Join(checkErr, p.record.write(e))
}

// addBinaries gives a suite's tests the binaries that each would otherwise build for itself.
func (p *prerelease) addBinaries(s suite) (suite, error) {
	dir, err := filepath.Abs(binariesDir)
	s.tests = slices.Clone(s.tests)
	for i, test := range s.tests {
		s.tests[i].env = append(slices.Clip(test.env),
			"UNDERSTUDY_BINARY="+dir+"/understudy", "UNDERSTUDY_POWERCUT_BINARY="+dir+"/understudy-powercut")
	}
	if err := errors.Join(err, p.buildBinaries()); err != nil {
		return s, fmt.Errorf("make binaries: %w", err)
	}
	return s, nil
}

func head() (string, error) {
	commit, err := toolchain.Output("git", "rev-parse", "HEAD")
	return strings.TrimSpace(commit), err
}

// checkTree returns an error unless the working tree is exactly the commit under test.
func (p *prerelease) checkTree() error {
	changes, statusErr := toolchain.Output("git", "--no-optional-locks", "status", "--porcelain", "--untracked-files=normal")
	now, err := head()
	switch {
	case statusErr != nil || err != nil:
		return errors.Join(statusErr, err)
	case changes != "":
		return fmt.Errorf("the working tree differs from its commit; commit or remove these changes:\n%s", strings.TrimRight(changes, "\n"))
	case now != p.commit:
		return fmt.Errorf("the commit has changed from %s to %s during the run", short(p.commit), short(now))
	}
	return nil
}

// lastRelease returns the version of the newest release.
func lastRelease() (string, error) {
	text, err := os.ReadFile(releasesFile)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	version, _, _ := strings.Cut(lines[len(lines)-1], " ")
	return version, err
}
