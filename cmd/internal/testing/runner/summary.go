package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// incomplete is the status of a target that has no failure, but of which only a part has passed.
const incomplete status = "incomplete"

// summary is the table with which prerelease ends.
type summary struct {
	Passed  bool            `json:"passed"`           // every suite has passed
	Commit  string          `json:"commit,omitempty"` // set if all have passed on one commit, apart from the profile
	Targets []targetSummary `json:"targets"`

	everySuite bool // the text also has a row for each suite
}

type targetSummary struct {
	Target  string   `json:"target"`
	Status  status   `json:"status"`
	Commits []string `json:"commits"` // on which its suites last ran, the oldest first
	Seconds float64  `json:"seconds"` // in which at least one suite ran
	Log     string   `json:"log,omitempty"`
	Suites  []entry  `json:"suites"`
}

func (r *record) summarize(suites []suite) summary {
	var targets []string
	entries := map[string][]entry{}
	for _, s := range suites {
		if entries[s.group] == nil {
			targets = append(targets, s.group)
		}
		entries[s.group] = append(entries[s.group], r.read(s.name))
	}
	all := summary{Passed: true}
	commits := map[string]bool{}
	for _, name := range targets {
		t := summarizeTarget(name, entries[name])
		all.Targets = append(all.Targets, t)
		all.Passed = all.Passed && t.Status == passed
		for _, commit := range t.Commits {
			if name != profileSuite.group {
				commits[commit] = true
				all.Commit = commit
			}
		}
	}
	if !all.Passed || len(commits) != 1 {
		all.Commit = ""
	}
	return all
}

func summarizeTarget(name string, entries []entry) targetSummary {
	t := targetSummary{Target: name, Status: incomplete, Commits: []string{}, Suites: entries}
	var until time.Time
	for _, e := range slices.SortedFunc(slices.Values(entries), func(a, b entry) int { return a.Began.Compare(b.Began) }) {
		if e.Status == notRun {
			continue
		}
		if !slices.Contains(t.Commits, e.Commit) {
			t.Commits = append(t.Commits, e.Commit)
		}
		if end := e.Began.Add(time.Duration(e.Seconds * float64(time.Second))); end.After(until) {
			t.Seconds += min(e.Seconds, end.Sub(until).Seconds())
			until = end
		}
		t.Log = e.Log
	}
	if len(entries) > 1 && t.Log != "" {
		t.Log = filepath.Join(filepath.Dir(t.Log), name+"-*.log")
	}
	switch {
	case t.count(failed) > 0:
		t.Status = failed
	case t.count(entries[0].Status) == len(entries):
		t.Status = entries[0].Status
	}
	return t
}

func (t targetSummary) count(s status) (n int) {
	for _, e := range t.Suites {
		if e.Status == s {
			n++
		}
	}
	return n
}

func (s summary) String() string {
	var notes strings.Builder
	rows := []string{"TARGET\tRESULT\tSUITES PASSED\tCOMMIT\tTIME\tLOG"}
	for _, t := range s.Targets {
		var commits []string
		for _, commit := range t.Commits {
			commits = append(commits, short(commit))
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\t%d of %d\t%s\t%v\t%s",
			t.Target, t.Status, t.count(passed), len(t.Suites), cmp.Or(strings.Join(commits, " "), "-"), rounded(t.Seconds), t.Log))
		for _, e := range t.Suites {
			if s.everySuite && len(t.Suites) > 1 {
				rows = append(rows, fmt.Sprintf("  %s\t%s\t\t%s\t%v\t%s", e.Suite, e.Status, short(e.Commit), rounded(e.Seconds), e.Log))
			}
			for line := range strings.Lines(e.Error) {
				fmt.Fprintf(&notes, "%s: %s\n", e.Suite, strings.TrimSpace(line))
			}
			if e.Status == passed && e.Failures > 0 {
				fmt.Fprintf(&notes, "%s: passed only at attempt %d on its commit\n", e.Suite, e.Failures+1)
			}
		}
	}
	return notes.String() + aligned(rows) + s.verdict() + "\n"
}

func (s summary) verdict() string {
	switch {
	case s.Commit != "":
		return "Every target has passed on " + s.Commit + "."
	case s.Passed:
		return "Every target has passed, but not all on the same commit."
	}
	return "Not every target has passed yet."
}
