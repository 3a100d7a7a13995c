package main

import (
	"regexp"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func eachFlag(cmd *cobra.Command, visit func(path string, f *pflag.Flag)) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) { visit(cmd.CommandPath()+" --"+f.Name, f) })
	for _, sub := range cmd.Commands() {
		eachFlag(sub, visit)
	}
}

func TestEveryFlagTakesDurationsAlikeAndHidesGosParsers(t *testing.T) {
	aboutTime := regexp.MustCompile(`\b(timeout|seconds|ago)$`)
	parser := regexp.MustCompile(`strconv|time: |syntax`)
	durations := 0
	eachFlag(root(), func(path string, f *pflag.Flag) {
		if err := f.Value.Set("a=much"); err != nil && parser.MatchString(err.Error()) {
			t.Errorf("%s: %v", path, err)
		}
		if f.Value.Type() != "duration" && !aboutTime.MatchString(f.Name) {
			return
		}
		durations++
		for _, text := range []string{"90", "90s", "1m30s", "1.5 minutes"} {
			if err := f.Value.Set(text); err != nil || !regexp.MustCompile(`^(90|1m30s|`+text+`)$`).MatchString(f.Value.String()) {
				t.Errorf("%s %s: %s, %v", path, text, f.Value, err)
			}
		}
	})
	if durations < 5 {
		t.Errorf("only %d flags take a duration", durations)
	}
}
