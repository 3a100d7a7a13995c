package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
)

// tally receives the output of `go test -json`. It counts the results, and writes the text to log.
type tally struct {
	log io.Writer

	mu       sync.Mutex
	partial  []byte // the start of the next line
	latest   string // the test that started last
	passed   int
	problems []string
}

func (t *tally) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.partial = append(t.partial, p...)
	for {
		line, rest, complete := bytes.Cut(t.partial, []byte("\n"))
		if !complete {
			return len(p), nil
		}
		t.partial = rest
		if _, err := io.WriteString(t.log, t.count(line)); err != nil {
			return 0, err
		}
	}
}

// count records one line, and returns its text.
func (t *tally) count(line []byte) string {
	var event struct{ Action, Test, Output string }
	if json.Unmarshal(line, &event) != nil {
		return string(line) + "\n"
	}
	if event.Test == "" {
		return event.Output
	}
	switch event.Action {
	case "run", "cont":
		t.latest = event.Test
	case "pass":
		t.passed++
	case "fail":
		t.problems = append(t.problems, event.Test+" failed")
	case "skip":
		t.problems = append(t.problems, event.Test+" was skipped")
	}
	return event.Output
}

// String describes the progress.
func (t *tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.latest == "" {
		return "building"
	}
	return fmt.Sprintf("%d passed, %d failed; at %s", t.passed, len(t.problems), t.latest)
}

// verdict returns why the command does not count as passed, given the error of its process.
func (t *tally) verdict(exit error) error {
	switch {
	case len(t.problems) > 0:
		return errors.New(strings.Join(t.problems, "\n"))
	case exit != nil:
		return fmt.Errorf("go test: %w (%v)", exit, t)
	case t.passed == 0:
		return errors.New("no test ran")
	}
	return nil
}
