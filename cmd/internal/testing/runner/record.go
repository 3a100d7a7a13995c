package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// record is the directory with the latest result of each suite, and the logs of all attempts.
type record struct{ dir string }

// entry is the latest attempt at a suite.
type entry struct {
	result
	Commit   string    `json:"commit,omitempty"`
	Began    time.Time `json:"began,omitzero"`
	Failures int       `json:"failures"` // of all attempts on this commit
}

// openRecord returns the record for the next release, so that each release begins with an empty one.
func openRecord(logs string) (*record, error) {
	version, err := lastRelease()
	if err != nil {
		return nil, err
	}
	r := &record{dir: filepath.Join(logs, "after-"+version)}
	return r, os.MkdirAll(r.dir, 0o755)
}

// lock keeps out a second run. The lock ends with this process.
func (r *record) lock() (unlock func(), err error) {
	dir, err := os.Open(r.dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another run uses %s: %w", r.dir, err), dir.Close())
	}
	return func() { _ = dir.Close() }, nil
}

func fileName(suite string) string { return strings.ReplaceAll(suite, "/", "-") }

func (r *record) path(suite string) string { return filepath.Join(r.dir, fileName(suite)+".json") }

func short(commit string) string { return commit[:min(8, len(commit))] }

// read treats a suite whose entry is missing or damaged as one that has not run.
func (r *record) read(suite string) entry {
	var e entry
	text, err := os.ReadFile(r.path(suite))
	if err != nil || json.Unmarshal(text, &e) != nil || e.Suite != suite {
		return entry{result: result{Suite: suite, Status: notRun}}
	}
	return e
}

func (r *record) write(e entry) error {
	text, err := json.Marshal(e)
	return errors.Join(err, os.WriteFile(r.path(e.Suite), text, 0o644))
}

// begin records an attempt as interrupted, which it stays if this process is killed. The log of an
// attempt that failed is never overwritten.
func (r *record) begin(suite, commit string, now time.Time) (entry, error) {
	e := entry{result: result{Suite: suite, Status: interrupted}, Commit: commit, Began: now}
	if last := r.read(suite); last.Commit == commit {
		e.Failures = last.Failures
	}
	e.Log = filepath.Join(r.dir, short(commit), fmt.Sprintf("%s-%d.log", fileName(suite), e.Failures+1))
	return e, errors.Join(os.MkdirAll(filepath.Dir(e.Log), 0o755), r.write(e))
}
