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
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	simulationDir = "cmd/internal/testing/simulation"
	searchDefault = 10 * time.Minute
)

// simulatedLine matches the line with which a scenario of the simulation ends.
var simulatedLine = regexp.MustCompile(`1 seeds: (\d+) simulated seconds`)

// search runs successive seeds of the simulation. Each has a process of its own, so a seed that
// ends its process affects no other.
type search struct {
	*settings
	duration time.Duration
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
	s := &search{settings: common, found: findings{Failed: []failedSeed{}}, coverage: coverage{}}
	flags.DurationVar(&s.duration, "for", 0, "start seeds for this long; "+searchDefault.String()+" if -seeds is not given either")
	flags.Uint64Var(&s.found.FirstSeed, "seed", 1, "the first seed")
	flags.Uint64Var(&s.seeds, "seeds", 0, "stop after this number of seeds")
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
	if err := errors.Join(os.MkdirAll(s.logs, 0o755), s.build(ctx)); err != nil {
		return err
	}
	err = s.runSeeds(ctx)
	if s.cover {
		s.found.Coverage = s.coverage.byPackage()
		err = errors.Join(err, s.coverage.write(filepath.Join(s.logs, "coverage.out")))
	}
	if s.shrink && len(s.found.Failed) > 0 && ctx.Err() == nil {
		err = errors.Join(err, s.shrinkSeed(ctx, &s.found.Failed[0]))
	}
	return errors.Join(err, s.print(s.found), s.found.err(), context.Cause(ctx))
}

func (s *search) binary() string { return filepath.Join(s.scratch, "simulation.test") }

func (s *search) build(ctx context.Context) error {
	p := process{args: []string{goTool(), "test", "./" + simulationDir, "-c", "-vet=off", "-o", s.binary()}}
	if s.race {
		p.args = append(p.args, "-race")
		p.env = []string{"CGO_ENABLED=1"}
	}
	if s.cover {
		p.args = append(p.args, "-coverpkg="+coveredPackages)
	}
	s.sayf("building the simulation")
	_, err := p.run(ctx, s.progress)
	return err
}

func (s *search) child(seed uint64, args ...string) process {
	return process{
		args: append([]string{s.binary(), "-test.run=^TestEverything$", fmt.Sprint("-seed=", seed)}, args...),
		env:  []string{"GOMAXPROCS=1"},
		dir:  simulationDir,
	}
}

func (s *search) runSeeds(ctx context.Context) error {
	began := time.Now()
	workers, ctx := errgroup.WithContext(ctx)
	var reporter sync.WaitGroup
	defer reporter.Wait()
	reporter.Go(func() { periodically(ctx, s.sayProgress) })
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

func (s *search) sayProgress() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sayf("%s", s.found.summary())
}

func (s *search) nextSeed() (seed uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seed = s.found.FirstSeed + s.started
	s.started++
	return seed, s.seeds == 0 || s.started <= s.seeds
}

// runSeed records the result of one seed. It returns an error only if it cannot do that.
func (s *search) runSeed(ctx context.Context, seed uint64) error {
	child := s.child(seed, "-seeds=1", "-test.v", "-test.timeout=1h")
	profile := filepath.Join(s.scratch, fmt.Sprint(seed))
	if s.cover {
		child.args = append(child.args, "-test.coverprofile="+profile)
	}
	var output bytes.Buffer
	used, err := child.run(ctx, &output)
	if ctx.Err() != nil {
		return nil
	}
	simulated := 0
	if match := simulatedLine.FindStringSubmatch(output.String()); match != nil {
		simulated, _ = strconv.Atoi(match[1]) // the pattern matches only digits
	} else if err == nil {
		return fmt.Errorf("seed %d has simulated nothing:\n%s", seed, &output)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found.SimulatedHours += (time.Duration(simulated) * time.Second).Hours()
	s.found.CPUHours += used.Hours()
	if err != nil {
		log := filepath.Join(s.logs, fmt.Sprintf("seed-%d.log", seed))
		s.found.Failed = append(s.found.Failed, failedSeed{Seed: seed, Log: log})
		s.sayf("seed %d failed (%v); the log is %s", seed, err, log)
		return os.WriteFile(log, output.Bytes(), 0o644)
	}
	s.found.Passed++
	if s.cover {
		return errors.Join(s.coverage.add(profile), os.Remove(profile))
	}
	return nil
}

func (s *search) shrinkSeed(ctx context.Context, f *failedSeed) error {
	s.sayf("%s; shrinking seed %d", s.found.summary(), f.Seed)
	f.ShrunkLog = filepath.Join(s.logs, fmt.Sprintf("seed-%d-shrunk.log", f.Seed))
	log, err := os.Create(f.ShrunkLog)
	if err != nil {
		return err
	}
	// Ignore the result of shrinking the schedule: the seed has already been recorded as failed.
	_, _ = s.child(f.Seed, "-shrink").run(ctx, io.MultiWriter(log, s.progress))
	return log.Close()
}
