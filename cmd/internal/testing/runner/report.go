package main

import (
	"context"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"
)

type status string

const (
	passed        status = "passed"
	passedEarlier status = "passed earlier"
	failed        status = "failed"
	interrupted   status = "interrupted"
	notRun        status = "not run"
)

type result struct {
	Suite      string  `json:"suite"`
	Status     status  `json:"status"`
	Passed     int     `json:"tests_passed"`
	Seconds    float64 `json:"seconds"`
	CPUSeconds float64 `json:"cpu_seconds"`
	Log        string  `json:"log,omitempty"`
	Error      string  `json:"error,omitempty"`
}

// conclude sets the status, given the error with which the suite has ended.
func (r *result) conclude(ctx context.Context, err error) {
	switch {
	case err == nil:
		r.Status = passed
	case ctx.Err() != nil:
		r.Status = interrupted
	default:
		r.Status = failed
		r.Error = err.Error()
	}
}

type report struct {
	Suites  []result `json:"suites"`
	Seconds float64  `json:"seconds"`
}

func (r report) String() string {
	var problems strings.Builder
	rows := []string{"SUITE\tRESULT\tTESTS PASSED\tTIME\tCPU\tLOG"}
	for _, s := range r.Suites {
		for line := range strings.Lines(s.Error) {
			fmt.Fprintf(&problems, "%s: %s\n", s.Suite, strings.TrimSpace(line))
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%d\t%v\t%v\t%s",
			s.Suite, s.Status, s.Passed, rounded(s.Seconds), rounded(s.CPUSeconds), s.Log))
	}
	rows = append(rows, fmt.Sprintf("total\t\t\t%v", rounded(r.Seconds)))
	return problems.String() + aligned(rows)
}

// notPassed lists the suites that have not passed, with commas between them.
func (r report) notPassed() string {
	var left []string
	for _, s := range r.Suites {
		if s.Status != passed && s.Status != passedEarlier {
			left = append(left, s.Suite)
		}
	}
	return strings.Join(left, ",")
}

// err returns an error unless every suite has passed.
func (r report) err() error {
	if left := r.notPassed(); left != "" {
		return fmt.Errorf("not passed: %s; add RESUME=1 to run only those again", left)
	}
	return nil
}

type listedSuite struct {
	Suite    string   `json:"suite"`
	Group    string   `json:"group,omitempty"`
	Default  bool     `json:"default"`
	Commands []string `json:"commands"`
}

type list []listedSuite

func listOf(suites []suite) list {
	var l list
	for _, s := range suites {
		l = append(l, listedSuite{Suite: s.name, Group: s.group, Default: !s.onRequest, Commands: s.commands()})
	}
	return l
}

func (l list) String() string {
	rows := []string{"SUITE\tGROUP\tDEFAULT\tCOMMANDS"}
	for _, s := range l {
		rows = append(rows, fmt.Sprintf("%s\t%s\t%v\t%s", s.Suite, s.Group, s.Default, strings.Join(s.Commands, "\n\t\t\t")))
	}
	return aligned(rows)
}

// aligned returns a table of rows whose cells are separated by tabs.
func aligned(rows []string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, strings.Join(rows, "\n"))
	_ = table.Flush() // a Builder does not fail
	return text.String()
}

func rounded(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second)
}
