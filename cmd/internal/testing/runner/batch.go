package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// batch runs the test suites of one make target.
type batch struct {
	*settings
	target  string
	options options
	only    string
	list    bool
	resume  bool

	installing sync.Mutex // apt allows one caller
}

func newBatch(s *settings, flags *flag.FlagSet) *batch {
	b := &batch{settings: s, target: flags.Name()}
	flags.StringVar(&b.only, "only", "", "run these suites or groups, separated by commas")
	flags.BoolVar(&b.list, "list", false, "list the suites and run none")
	flags.BoolVar(&b.resume, "resume", false, "leave out the suites that have passed with the same files and options")
	flags.StringVar(&b.options.runs, "runs", "", "the number of rounds, for suites that have rounds")
	flags.StringVar(&b.options.seed, "seed", "", "the first seed, for suites that have seeds")
	flags.StringVar(&b.options.state, "state", "", "a regular expression for the states of the suite health")
	flags.StringVar(&b.options.duration, "for", "", "the duration of each fuzz target, or of the soak test")
	return b
}

func (b *batch) run(ctx context.Context) error {
	all, err := suitesOf(b.target, b.options)
	if err != nil {
		return err
	}
	if b.list {
		return b.print(listOf(all))
	}
	chosen, err := choose(all, b.only)
	if err != nil {
		return err
	}
	return b.runSuites(ctx, chosen)
}

// runSuites starts the suites in order, and prints the table of results.
func (b *batch) runSuites(ctx context.Context, suites []suite) error {
	source, err := fingerprint()
	if err := errors.Join(err, os.MkdirAll(b.logs, 0o755)); err != nil {
		return err
	}
	began := time.Now()
	results := b.runEach(ctx, suites, func(s suite) result { return b.runOrResume(ctx, s, source) })
	all := report{Suites: results, Seconds: time.Since(began).Seconds()}
	return errors.Join(b.print(all), all.err())
}

// runEach calls run for the suites in order, side by side as far as they allow, until ctx ends.
func (b *batch) runEach(ctx context.Context, suites []suite, run func(suite) result) []result {
	results := make([]result, len(suites))
	slots := semaphore.NewWeighted(int64(b.jobs))
	var running sync.WaitGroup
	var finished atomic.Int64
	for i, s := range suites {
		weight := int64(b.jobs)
		if s.shared {
			weight = 1
		}
		if slots.Acquire(ctx, weight) != nil {
			results[i] = result{Suite: s.name, Status: notRun}
			continue
		}
		if s.background {
			slots.Release(weight)
			weight = 0
		}
		running.Go(func() {
			defer slots.Release(weight)
			results[i] = run(s)
			b.sayf("%s: %s (%d of %d)", s.name, results[i].Status, finished.Add(1), len(suites))
		})
	}
	running.Wait()
	return results
}

func (b *batch) runOrResume(ctx context.Context, s suite, source string) result {
	base := filepath.Join(b.logs, fileName(s.name))
	pass := passRecord{path: base + ".passed", source: source, commands: s.commands()}
	r := result{Suite: s.name, Log: base + ".log"}
	if b.resume && pass.exists() {
		r.Status = passedEarlier
		return r
	}
	err := pass.remove()
	if err == nil {
		err = b.runSuite(ctx, s, &r)
	}
	r.conclude(ctx, err)
	if err == nil {
		if err := pass.write(); err != nil {
			b.sayf("%s: RESUME=1 will run it again: %v", s.name, err)
		}
	}
	return r
}

// runSuite runs every command of a suite, and adds their tests, time and CPU time to r.
func (b *batch) runSuite(ctx context.Context, s suite, r *result) error {
	b.sayf("%s: started; the log is %s", s.name, r.Log)
	began := time.Now()
	defer func() { r.Seconds = time.Since(began).Seconds() }()
	log, err := os.Create(r.Log)
	if err != nil {
		return err
	}
	if err := b.install(ctx, s.needs, log); err != nil {
		return errors.Join(fmt.Errorf("make clients FOR=%q: %w", s.needs, err), log.Close())
	}
	var errs []error
	if s.make != "" {
		used, err := s.makeProcess().run(ctx, log)
		r.CPUSeconds += used.Seconds()
		if err != nil {
			errs = append(errs, fmt.Errorf("make %s: %w", s.make, err))
		}
	}
	for _, test := range s.tests {
		fmt.Fprintln(log, "$", test.process())
		events := &tally{log: log}
		ctx, cancel := context.WithCancel(ctx)
		go periodically(ctx, func() { b.sayf("%s: %v", s.name, events) })
		used, err := test.process().run(ctx, events)
		cancel()
		r.CPUSeconds += used.Seconds()
		r.Passed += events.passed
		errs = append(errs, events.verdict(err))
	}
	return errors.Join(append(errs, log.Close())...)
}

// install installs the tests' prerequisites. Its child stays in the terminal's process group, where
// sudo can ask for a password.
func (b *batch) install(ctx context.Context, needs string, log io.Writer) error {
	if needs == "" {
		return nil
	}
	b.installing.Lock()
	defer b.installing.Unlock()
	cmd := exec.CommandContext(ctx, "make", "--no-print-directory", "clients", "FOR="+needs)
	cmd.Stdout = log
	cmd.Stderr = log
	return cmd.Run()
}
