package config

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

// This file lets another kind of YAML file contain settings.

// ParseYAML returns the map that is a file's only document. An error names its line and its likely cause.
func ParseYAML(text string) (*yaml.Node, error) {
	root, more, ok := parseMap(text)
	if more {
		return nil, errors.New(`it has a second document: remove the line "---"`)
	}
	if !ok {
		at, line := faultyLine(text)
		return nil, fmt.Errorf("line %d %s", at, cause(line, line[len(leadingKey.FindString(line)):]))
	}
	return root, nil
}

// Compose validates a node's settings: base, overridden by maps from the file at path. It returns the texts that those maps give.
func Compose(base map[string]any, path string, maps ...*yaml.Node) (texts map[string]string, err error) {
	c := Default()
	l := loader{known: pflag.NewFlagSet("", pflag.ContinueOnError), given: map[string]given{}}
	c.bind(l.known)
	for name, value := range base {
		l.given[name] = given{text: fmt.Sprint(value)}
	}
	for _, m := range maps {
		l.entries(path, m)
	}
	texts = map[string]string{}
	for name, value := range l.given {
		if value.origin != "" {
			texts[name] = value.text
		}
	}
	l.known.VisitAll(func(f *pflag.Flag) {
		l.apply(f)
		if isPassword(f.Name) && texts[f.Name] != "" {
			l.fail(f, l.given[f.Name].origin, "is a secret, which does not belong in this file: use the variable %s", Variable(f.Name))
		}
	})
	if len(l.faults) > 0 {
		return nil, l.faults
	}
	l.adaptDefaults(&c)
	return texts, Settings{Config: c, given: l.given}.Validate()
}
