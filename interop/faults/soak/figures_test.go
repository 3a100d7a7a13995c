//go:build interop

package soak

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/liveheap"
)

const mebibyte = 1 << 20

// A figure is a quantity that must stay level. Its allowance is the growth that needs no leak.
type figure struct {
	name      string
	unit      float64
	allowance float64 // in units
}

var (
	// The processes' figures depend on the Raft groups that a node leads, and on whether it takes the backups.
	// After a rejoin, the store's buffers grow again by 32 MiB. The number of objects shows smaller leaks.
	liveBytes     = figure{"live heap, MiB", mebibyte, 48}
	liveObjects   = figure{"live objects, thousands", 1000, 20}
	metricFigures = map[string]figure{
		"process_resident_memory_bytes": {"resident memory, MiB", mebibyte, 96},
		"go_goroutines":                 {"goroutines", 1, 20},
		"process_open_fds":              {"open files", 1, 15},
	}
	// A log has two to five files of 64 MiB.
	logFiles   = figure{"log without the history, MiB", mebibyte, 256}
	otherFiles = figure{"other files, MiB", mebibyte, 32}
)

type seriesKey struct {
	subject string
	figure
}

// samples has one value of each series for each round of a phase.
type samples map[seriesKey][]float64

func (s samples) add(subject string, f figure, value float64) {
	key := seriesKey{subject, f}
	s[key] = append(s[key], math.Round(value/f.unit))
}

// sample adds the figures of the lasting processes, and those of all nodes' files.
func (r *rig) sample(into samples) {
	for _, s := range r.sites() {
		for _, n := range s.Members() {
			subject := fmt.Sprintf("%s %d", s.name, n.ID)
			r.sampleFiles(n, subject, into)
			if n == s.lasting() {
				r.sampleProcess(n, subject, into)
			}
		}
	}
}

// sampleProcess takes the lowest of several readings, because clients and requests come and go.
func (r *rig) sampleProcess(n *harness.Node, subject string, into samples) {
	readings := map[figure][]float64{}
	for range 3 {
		var heap liveheap.Heap
		r.await(func(ctx context.Context) (err error) {
			heap, err = liveheap.Measure(ctx, n)
			return err
		})
		readings[liveBytes] = append(readings[liveBytes], heap.Bytes)
		readings[liveObjects] = append(readings[liveObjects], heap.Objects)
		metrics := r.metrics(n)
		for name, f := range metricFigures {
			readings[f] = append(readings[f], metrics[name])
		}
		time.Sleep(interval)
	}
	for f, values := range readings {
		lowest := slices.Min(values)
		if lowest == 0 {
			r.t.Fatalf("%s reports no value for %q", subject, f.name)
		}
		into.add(subject, f, lowest)
	}
}

func (r *rig) sampleFiles(n *harness.Node, subject string, into samples) {
	var history float64
	r.await(func(context.Context) error {
		metrics := r.metrics(n)
		if panics := metrics["understudy_panics_total"]; panics > 0 {
			r.t.Fatalf("%s has recovered from %v panics", subject, panics)
		}
		if history = metrics["understudy_history_bytes"]; history > historyBytes {
			return fmt.Errorf("the history of %s has %v bytes", subject, history)
		}
		return nil
	})
	var log, other float64
	entries, err := filepath.Glob(filepath.Join(n.Data, "*"))
	must(r.t, err)
	for _, path := range entries {
		switch filepath.Base(path) {
		case "log", "history":
			log += r.diskUse(path)
		case "former": // the data from before the last rejoin
			r.await(func(context.Context) error { return checkEntries(path, 1) })
		default:
			other += r.diskUse(path)
		}
	}
	into.add(subject, logFiles, log-history)
	into.add(subject, otherFiles, other)
}

// checkBackups requires that old backups are removed. Up to two of each former primary stay.
func (r *rig) checkBackups() {
	r.await(func(ctx context.Context) error {
		primary, err := r.primary(ctx)
		link, linkErr := primary.lasting().LinkStatus(ctx)
		return errors.Join(err, linkErr, checkEntries(r.backups, backupsKept+2*int(link.Generation)))
	})
}

// checkEntries returns an error if a directory has more entries than the limit.
func checkEntries(dir string, limit int) error {
	entries, err := os.ReadDir(dir)
	if len(entries) > limit {
		return fmt.Errorf("%s has more than %d entries: %v", dir, limit, entries)
	}
	return err
}

func (r *rig) metrics(n *harness.Node) (metrics map[string]float64) {
	r.await(func(ctx context.Context) (err error) {
		metrics, err = n.Metrics(ctx)
		return err
	})
	return metrics
}

func (r *rig) diskUse(path string) float64 {
	bytes, err := (&harness.Node{Data: path}).DataBytes()
	must(r.t, err)
	return float64(bytes)
}

// evaluate returns a line for each series, and an error for those that are not level.
func (s samples) evaluate() (lines []string, err error) {
	for key, series := range s {
		line := fmt.Sprintf("%-8s %-30s %v", key.subject, key.name, series)
		lines = append(lines, line)
		if t := trendOf(series); !t.isLevel(key.allowance) {
			err = errors.Join(err, fmt.Errorf("%s: %s grew from %v to %v; %v more are allowed",
				key.subject, key.name, t.early, t.late, key.allowance))
		}
	}
	slices.Sort(lines)
	return lines, err
}
