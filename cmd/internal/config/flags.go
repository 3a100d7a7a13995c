package config

import (
	"errors"
	"regexp"

	"github.com/spf13/pflag"
)

// inSeconds matches the names of flags whose number is a count of seconds.
var inSeconds = regexp.MustCompile(`(^|-)(timeout|seconds)$`)

// AcceptCommonForms makes a flag of another subcommand than serve take the forms that a setting of
// its type takes, such as 2 days or yes, and replaces the message of Go's parser.
func AcceptCommonForms(f *pflag.Flag) {
	name := f.Value.Type()
	if (name == "float64" || name == "int") && inSeconds.MatchString(f.Name) {
		name = "seconds"
	}
	if _, deferred := f.Value.(*recorded); !deferred && kinds[name].canonical != nil {
		f.Value = lenient{f.Value, kinds[name]}
	}
}

type lenient struct {
	pflag.Value
	kind kind
}

func (v lenient) Set(text string) error {
	if !v.kind.set(v.Value, text, "") {
		return errors.New("expected " + v.kind.expects + ", such as " + v.kind.example)
	}
	return nil
}
