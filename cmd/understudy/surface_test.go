package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

func TestSurfaceOfCommands(t *testing.T) {
	surface.Check(t, "commands.txt", commandLines(root(), "understudy"))
}

// commandLines returns a line for the command at a path and for each flag, and the lines of its
// subcommands under each of their names.
func commandLines(cmd *cobra.Command, path string) []string {
	lines := []string{path}
	add := func(f *pflag.Flag) {
		if f.Name == "context" { // it accompanies the recorded URL flags, which a test of the contexts checks
			return
		}
		lines = append(lines, path+" --"+f.Name+" "+f.Value.Type())
		if f.Shorthand != "" {
			lines = append(lines, path+" --"+f.Name+" alias -"+f.Shorthand)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	for _, sub := range cmd.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			lines = append(lines, commandLines(sub, path+" "+name)...)
		}
	}
	return lines
}

// Each setting has three public names: a key in the configuration file, a flag of serve and an
// environment variable.
func TestSurfaceOfSettings(t *testing.T) {
	var lines []string
	flags := serveCommand().Flags()
	for _, field := range reflect.VisibleFields(reflect.TypeFor[config.Config]()) {
		key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if key == "-" {
			continue
		}
		if f := flags.Lookup(key); f != nil {
			lines = append(lines, key+" "+config.Variable(key)+" "+f.Value.Type())
		}
	}
	surface.Check(t, "settings.txt", lines)
}
