package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const searchDefault = 10 * time.Minute

// simulatedLine matches the line with which a scenario of the simulation ends.
var simulatedLine = regexp.MustCompile(`1 seeds: (\d+) simulated seconds`)

// search runs tests in simulated time with successive seeds. Each seed has a process of its own, so
// a seed that ends its process affects no other.
type search struct {
	*settings
	subject  subject
	duration time.Duration
	twice    bool
	seeds    uint64
	race     bool
	cover    bool
	shrink   bool
	scratch  string // holds the test binary and the seeds' coverage profiles

	mu       sync.Mutex
	started  uint64
	found    findings
	coverage coverage
}

func newSearch(common *settings, flags *flag.FlagSet) *search {
	s := &search{settings: common, coverage: coverage{}}
	flags.DurationVar(&s.duration, "for", 0, "start seeds for this long; "+searchDefault.String()+" if -seeds is not given either")
	flags.Uint64Var(&s.found.FirstSeed, "seed", 1, "the first seed")
	flags.Uint64Var(&s.seeds, "seeds", 0, "stop after this number of seeds")
	flags.StringVar(&s.subject.dir, "package", simulationDir, "the directory of the tests")
	flags.StringVar(&s.subject.tests, "test", "", "the tests; TestEverything, or all that another package runs in simulated time")
	flags.StringVar(&s.subject.flags, "flags", "", "more flags for the tests")
	flags.BoolVar(&s.twice, "twice", false, "run every seed twice beside a busy loop, and require that 99 % repeat exactly")
	flags.BoolVar(&s.race, "race", false, "use the race detector")
	flags.BoolVar(&s.cover, "cover", false, "report the statement coverage of growth and failover")
	flags.BoolVar(&s.shrink, "shrink", true, "reduce the first failure to the fewest faults")
	return s
}

func (s *search) run(ctx context.Context) (err error) {
	if s.duration == 0 && s.seeds == 0 {
		s.duration = searchDefault
	}
	if s.scratch, err = os.MkdirTemp("", "understudy-simulate-"); err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(s.scratch) }()
	if err := errors.Join(os.MkdirAll(s.logs, 0o755), s.subject.build(ctx, s.settings, s.scratch, s.race, s.cover)); err != nil {
		return err
	}
	if err := s.subject.chooseTests(ctx, s.settings); err != nil {
		return err
	}
	err = s.runSeeds(ctx)
	if s.cover {
		s.found.Coverage = s.coverage.byPackage()
		err = errors.Join(err, s.coverage.write(filepath.Join(s.logs, "coverage.out")))
	}
	if s.shrink && slices.Contains(shrinkable, s.subject.tests) && len(s.found.Failed) > 0 && ctx.Err() == nil {
		err = errors.Join(err, s.shrinkSeed(ctx, &s.found.Failed[0]))
	}
	return errors.Join(err, s.print(s.found.rows()), s.found.err(), context.Cause(ctx))
}

// shrinkable are the tests that accept the flag -shrink.
var shrinkable = []string{"TestEverything", "TestAnyOperator"}

func (s *search) runSeeds(ctx context.Context) error {
	began := time.Now()
	workers, ctx := errgroup.WithContext(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { periodically(ctx, s.sayProgress) })
	if s.twice {
		background.Go(func() { spin(ctx) })
	}
	for range s.jobs {
		workers.Go(func() error {
			for ctx.Err() == nil && (s.duration == 0 || time.Since(began) < s.duration) {
				seed, ok := s.nextSeed()
				if !ok {
					break
				}
				if err := s.runSeed(ctx, seed); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return workers.Wait()
}

// spin keeps one processor busy until ctx ends.
func spin(ctx context.Context) {
	for ctx.Err() == nil {
		runtime.Gosched()
	}
}

func (s *search) sayProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sayf("%s", s.found.summary())
}

func (s *search) nextSeed() (seed uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started++
	return s.found.FirstSeed + s.started - 1, s.seeds == 0 || s.started <= s.seeds
}

// attempt is the result of one process with a seed.
type attempt struct {
	output string
	used   time.Duration // processor time
	err    error
}

func (s *search) try(ctx context.Context, seed uint64) attempt {
	child := s.subject.process(seed, "-test.v", "-test.timeout=1h")
	if s.cover {
		child.args = append(child.args, "-test.coverprofile="+s.profile(seed))
	}
	var output bytes.Buffer
	used, err := child.run(ctx, &output)
	return attempt{output.String(), used, err}
}

func (a attempt) repeats(first attempt) bool {
	return (a.err == nil) == (first.err == nil) && slices.Equal(fingerprints(a.output), fingerprints(first.output))
}

func (s *search) profile(seed uint64) string { return filepath.Join(s.scratch, fmt.Sprint(seed)) }

// runSeed records the result of one seed. It returns an error only if it cannot do that. A seed
// that fails always runs twice, so that its report can say whether it repeats.
func (s *search) runSeed(ctx context.Context, seed uint64) error {
	attempts := []attempt{s.try(ctx, seed)}
	if s.twice || attempts[0].err != nil {
		attempts = append(attempts, s.try(ctx, seed))
	}
	if ctx.Err() != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count(attempts)
	if len(attempts) == 2 {
		if err := s.compare(seed, attempts[0], attempts[1]); err != nil {
			return err
		}
	}
	if i := slices.IndexFunc(attempts, func(a attempt) bool { return a.err != nil }); i >= 0 {
		log := filepath.Join(s.logs, fmt.Sprintf("seed-%d.log", seed))
		s.found.Failed = append(s.found.Failed, failedSeed{Seed: seed, Log: log, Replay: replayCommand(attempts[i].output)})
		s.sayf("seed %d failed (%v); the log is %s", seed, attempts[i].err, log)
		return os.WriteFile(log, []byte(attempts[i].output), 0o644)
	}
	if len(fingerprints(attempts[0].output)) == 0 {
		return fmt.Errorf("seed %d has simulated nothing:\n%s", seed, attempts[0].output)
	}
	s.found.Passed++
	if s.cover {
		return errors.Join(s.coverage.add(s.profile(seed)), os.Remove(s.profile(seed)))
	}
	return nil
}

// count adds the simulated time and the processor time of a seed. s.mu is held.
func (s *search) count(attempts []attempt) {
	for _, a := range attempts {
		s.found.CPUHours += a.used.Hours()
		for _, match := range simulatedLine.FindAllStringSubmatch(a.output, -1) {
			seconds, _ := strconv.Atoi(match[1]) // the pattern matches only digits
			s.found.SimulatedHours += (time.Duration(seconds) * time.Second).Hours()
		}
	}
}

// compare records whether a seed has repeated, and otherwise keeps both outputs. s.mu is held.
func (s *search) compare(seed uint64, first, second attempt) error {
	if second.repeats(first) {
		s.found.Repeated++
		return nil
	}
	s.found.NotRepeated = append(s.found.NotRepeated, seed)
	log := filepath.Join(s.logs, fmt.Sprintf("seed-%d-twice.log", seed))
	s.sayf("seed %d did not repeat; both runs are in %s", seed, log)
	return os.WriteFile(log, []byte(first.output+"\nThe second run:\n\n"+second.output), 0o644)
}

func (s *search) shrinkSeed(ctx context.Context, f *failedSeed) error {
	s.sayf("%s; shrinking seed %d", s.found.summary(), f.Seed)
	f.ShrunkLog = filepath.Join(s.logs, fmt.Sprintf("seed-%d-shrunk.log", f.Seed))
	log, err := os.Create(f.ShrunkLog)
	if err != nil {
		return err
	}
	// Ignore the result of shrinking the schedule: the seed has already been recorded as failed.
	_, _ = s.subject.process(f.Seed, "-shrink").run(ctx, io.MultiWriter(log, s.progress))
	return log.Close()
}
