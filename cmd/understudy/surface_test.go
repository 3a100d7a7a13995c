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
	surface.Check(t, "commands.txt", commandLines(root()))
}

// commandLines returns a line for the command, for each alias and flag, and for those of its
// subcommands.
func commandLines(cmd *cobra.Command) []string {
	path := cmd.CommandPath()
	lines := []string{path}
	for _, alias := range cmd.Aliases {
		lines = append(lines, path+" alias "+alias)
	}
	add := func(f *pflag.Flag) {
		lines = append(lines, path+" --"+f.Name+" "+f.Value.Type())
		if f.Shorthand != "" {
			lines = append(lines, path+" --"+f.Name+" alias -"+f.Shorthand)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	for _, sub := range cmd.Commands() {
		lines = append(lines, commandLines(sub)...)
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
