package limits

import (
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEveryReportIsCountedAndFewAreLogged(t *testing.T) {
	for level, lines := range map[slog.Level]int{slog.LevelInfo: 3, slog.LevelError: 0} {
		var text strings.Builder
		var tally Tally
		log := tally.Recording(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: level})))
		Holds.Report(log, "first")
		Holds.ReportIn(log.With("group", 1).WithGroup("link"), "v", "second")
		Logins.Report(log, "third")
		log.Warn("something else", "limit", Traces)
		got := tally.Reached()
		if s := got[Holds]; len(got) != 2 || s.Count != 2 || s.Subject != "second" || s.Vhost != "v" || s.Last.IsZero() {
			t.Errorf("level %v: the tally has %+v", level, got)
		}
		if strings.Count(text.String(), "\n") != lines {
			t.Errorf("level %v: the log has %q, want %d lines", level, text.String(), lines)
		}
		if !tally.add(Holds, "", "later", got[Holds].Last.Add(logEvery)) {
			t.Error("a later report is not logged")
		}
	}
}

// Package tidy compares the values in the manual with the constants.
func TestTheManualHasEveryLimitWithItsValueAndItsProblem(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	manual := read("../../docs/limits.md")
	declared := regexp.MustCompile(`Name: "(.+?)", Value: "(.+?)"`)
	all := declared.FindAllStringSubmatch(read("limits.go"), -1)
	for _, l := range all {
		if !regexp.MustCompile(regexp.QuoteMeta("| "+l[1]+" | "+l[2]+" |") + ".*`limit-reached`").MatchString(manual) {
			t.Errorf("docs/limits.md has no row for %q with the value %s and the problem", l[1], l[2])
		}
	}
	for _, l := range declared.FindAllStringSubmatch(read("waits.go"), -1) {
		if !regexp.MustCompile(regexp.QuoteMeta("| "+l[1]+" | "+l[2]+" |") + ".*`waiting`").MatchString(manual) {
			t.Errorf("docs/limits.md has no row for %q with the value %s and the status", l[1], l[2])
		}
	}
	if rows := regexp.MustCompile("(?m)^\\|.*`limit-reached`").FindAllString(manual, -1); len(rows) != len(all) || len(all) == 0 {
		t.Errorf("%d rows promise the problem, and %d limits raise it", len(rows), len(all))
	}
}
