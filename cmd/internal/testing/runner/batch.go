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
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// batch runs the test suites of one make target.
type batch struct {
	*settings
	target  string
	options options
	only    string
	list    bool

	installing sync.Mutex // apt allows one caller
}

func newBatch(s *settings, flags *flag.FlagSet) *batch {
	b := &batch{settings: s, target: flags.Name()}
	flags.StringVar(&b.only, "only", "", "run these suites or groups, separated by commas")
	flags.BoolVar(&b.list, "list", false, "list the suites and run none")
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

// result is how a suite has ended.
type result struct {
	status     status
	took, used time.Duration // real time and processor time
}

type status string

const (
	passed      status = "passed"
	failed      status = "failed"
	interrupted status = "interrupted"
	notRun      status = "not run"
)

// runSuites runs the suites, and prints the table of results.
func (b *batch) runSuites(ctx context.Context, suites []suite) error {
	if err := os.MkdirAll(b.logs, 0o755); err != nil {
		return err
	}
	rows := []string{"SUITE\tRESULT\tTIME\tCPU\tLOG"}
	var left []string
	for i, r := range b.runEach(ctx, suites) {
		s := suites[i]
		took, used := r.took.Round(time.Second), r.used.Round(time.Second)
		rows = append(rows, fmt.Sprintf("%s\t%s\t%v\t%v\t%s", s.name, r.status, took, used, b.log(s)))
		if r.status != passed {
			left = append(left, s.name)
		}
	}
	if err := b.print(rows); err != nil || left == nil {
		return err
	}
	return errors.New("not every suite has passed; repeat the others with ONLY=" + strings.Join(left, ","))
}

func (b *batch) log(s suite) string {
	return filepath.Join(b.logs, strings.ReplaceAll(s.name, "/", "-")+".log")
}

// runEach starts the suites in order, side by side as far as they allow, until ctx ends.
func (b *batch) runEach(ctx context.Context, suites []suite) []result {
	results := make([]result, len(suites))
	slots := semaphore.NewWeighted(int64(b.jobs))
	var running sync.WaitGroup
	for i, s := range suites {
		weight := int64(b.jobs)
		if s.shared {
			weight = 1
		}
		if slots.Acquire(ctx, weight) != nil {
			results[i].status = notRun
			continue
		}
		running.Go(func() {
			defer slots.Release(weight)
			b.sayf("%s: started (%d of %d); the log is %s", s.name, i+1, len(suites), b.log(s))
			began := time.Now()
			used, err := b.runSuite(ctx, s)
			results[i] = result{passed, time.Since(began), used}
			switch {
			case err == nil:
				b.sayf("%s: passed", s.name)
			case ctx.Err() != nil:
				results[i].status = interrupted
			default:
				results[i].status = failed
				b.sayf("%s: failed: %v", s.name, err)
			}
		})
	}
	running.Wait()
	return results
}

// runSuite runs every command of a suite, and returns their processor time.
func (b *batch) runSuite(ctx context.Context, s suite) (used time.Duration, err error) {
	log, err := os.Create(b.log(s))
	if err != nil {
		return 0, err
	}
	if err := b.install(ctx, s.needs, log); err != nil {
		return 0, errors.Join(fmt.Errorf("make clients FOR=%q: %w", s.needs, err), log.Close())
	}
	for _, test := range s.tests {
		fmt.Fprintln(log, "$", test)
		more, failure := process{args: toolchain.Test("standard-verbose", test.arguments()...), env: test.env}.run(ctx, log)
		used += more
		err = errors.Join(err, failure)
	}
	return used, errors.Join(err, log.Close())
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
