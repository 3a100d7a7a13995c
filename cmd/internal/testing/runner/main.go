package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/understudy-mq/understudy/internal/task"
)

const (
	usage            = "usage: runner failover|fuzz|interop|long|race|simulate|soak [flags]"
	progressInterval = 30 * time.Second
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}

// settings are the options that all make targets share.
type settings struct {
	jobs     int
	logs     string
	out      io.Writer
	progress io.Writer
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	target := args[0]
	s := &settings{out: os.Stdout, progress: os.Stderr}
	flags := flag.NewFlagSet(target, flag.ExitOnError)
	flags.IntVar(&s.jobs, "jobs", runtime.GOMAXPROCS(0), "the number of suites or seeds that may run side by side")
	flags.StringVar(&s.logs, "logs", filepath.Join("bin", "logs", target), "the directory for logs")
	var action func(context.Context) error
	if target == "simulate" {
		action = newSearch(s, flags).run
	} else {
		action = newBatch(s, flags).run
	}
	_ = flags.Parse(args[1:]) // Parse exits on an error
	if flags.NArg() > 0 {
		return errors.New(usage)
	}
	if s.jobs < 1 {
		return errors.New("-jobs must be at least 1")
	}
	return action(ctx)
}

// print writes a table of rows whose cells are separated by tabs.
func (s *settings) print(rows []string) error {
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(rows, "\n"))
	return table.Flush()
}

// sayf prints a line of progress.
func (s *settings) sayf(format string, args ...any) {
	fmt.Fprintln(s.progress, time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// periodically calls report at every progressInterval, until ctx ends.
func periodically(ctx context.Context, report func()) {
	for task.Sleep(ctx, progressInterval) {
		report()
	}
}
