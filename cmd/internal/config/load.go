package config

import (
	"fmt"
	"maps"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

// envPrefix begins the environment variables that are settings.
const envPrefix = "UNDERSTUDY_"

// Variable returns the environment variable of a flag: UNDERSTUDY_NODE_ID for node-id.
func Variable(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Flags declares the flags of `serve`. They only record their text; Load parses it, so that a flag
// takes the same forms as the file and the environment.
func Flags(f *pflag.FlagSet) {
	c := Default()
	typed := pflag.NewFlagSet("", pflag.ContinueOnError)
	typed.SortFlags = false
	c.bind(typed)
	typed.VisitAll(func(flag *pflag.Flag) {
		flag.Value = &recorded{flag.Value.Type(), flag.DefValue}
		f.AddFlag(flag)
	})
}

// recorded is a flag value that accepts any text.
type recorded struct{ typeName, text string }

func (r *recorded) Type() string   { return r.typeName }
func (r *recorded) String() string { return r.text }

func (r *recorded) Set(text string) error {
	r.text = text
	return nil
}

// Settings is a Config with the origin of each value.
type Settings struct {
	Config
	given    map[string]given
	warnings []string

	overridden []string // notes on the values in files that have no effect
}

// given holds a setting's text exactly as it was written. The text is kept because a value that
// YAML would read as a number may be a password.
type given struct {
	text   string
	origin string // "FILE, line N", a variable's name, or empty for a flag
}

// Load gathers the settings: the defaults, then RabbitMQ's configuration, then the YAML file at
// path (none if it is empty), then environ (as from os.Environ), then the flags that were given. It
// returns an error for a file that cannot be parsed, or Faults with every unknown key and every
// value of the wrong type. Validate checks the rest.
func Load(flags *pflag.FlagSet, path string, environ []string) (Settings, error) {
	c := Default()
	l := loader{known: pflag.NewFlagSet("", pflag.ContinueOnError), given: map[string]given{}}
	c.bind(l.known)
	if path != "" {
		if err := l.file(path); err != nil {
			return Settings{}, err
		}
	}
	inFile := maps.Clone(l.given)
	l.environment(environ)
	flags.Visit(l.flag)
	var err error
	if c.RabbitMQ, err = l.rabbitMQ(environ); err != nil {
		return Settings{}, append(l.faults, err)
	}
	l.known.VisitAll(l.apply)
	if len(l.faults) > 0 {
		return Settings{}, l.faults
	}
	l.adaptDefaults(&c)
	return Settings{c, l.given, l.warnings, append(l.overridden(inFile), l.overriddenInRabbitMQ(c.RabbitMQ)...)}, nil
}

// adaptDefaults sets the defaults that depend on other settings. RabbitMQ's configuration brings RabbitMQ's defaults,
// which are less safe.
func (l *loader) adaptDefaults(c *Config) {
	set := func(name string, field *string, value string) {
		if _, isGiven := l.given[name]; !isGiven {
			*field = value
		}
	}
	c.KeepsDefault = l.given["backup-keep"].text != "" && c.BackupKeep == Default().BackupKeep
	switch {
	case c.RabbitMQ.Translated != nil:
		set("auth-http-method", &c.AuthHTTPMethod, "get")
		set("report-readers", &c.ReportReaders, ReadersAuto)
		// The stored rules of OAuth 2 and LDAP outlive their keys, and would go on admitting users whom RabbitMQ refuses.
		backends := "local"
		if c.AuthHTTPUserPath != "" {
			backends += ",http"
		}
		set("auth-backends", &c.AuthBackends, backends)
	case c.AMQPS != "":
		set("amqp", &c.AMQP, "")
	}
}

// Validate is Config.Validate with the file and line, or the variable, of each faulty value.
func (s Settings) Validate() error {
	faults := s.faults()
	for i, err := range faults {
		if x, ok := err.(fault); ok {
			value := s.given[x.key]
			x.text = withHint(x.text, value.text)
			x.origin = value.origin
			faults[i] = x
		}
	}
	return faults.orNil()
}

// withHint adds to an error that its value holds an unexpanded variable, if it does.
func withHint(text, value string) string {
	if note := unexpanded(value, strings.Contains(value, "@")); note != "" {
		return text + "; " + note
	}
	return text
}

// loader collects the text of each setting from all sources. A later source replaces an earlier
// one.
type loader struct {
	known    *pflag.FlagSet // bound to the result
	given    map[string]given
	theirs   *rabbitfile.Places // RabbitMQ's configuration; nil if it is not read
	faults   Faults
	warnings []string
}

// lookup returns the setting of a key such as node-id or NODE_ID, or nil.
func (l *loader) lookup(key string) *pflag.Flag { return l.known.Lookup(normalized(key)) }

func normalized(key string) string { return strings.ReplaceAll(strings.ToLower(key), "_", "-") }

func (l *loader) fail(f *pflag.Flag, origin, format string, args ...any) {
	l.faults = append(l.faults, fault{f.Name, fmt.Sprintf(format, args...), origin})
}

// measured reports whether a setting is a number, a size or a switch.
func measured(f *pflag.Flag) bool { return f.Value.Type() != "string" || kindName(f) == "floors" }

// put records the text of a setting. An empty text is ignored for a number, a size or a switch; it
// turns many other settings off. A setting with several values also takes YAML's [a, b] and {1: a}.
func (l *loader) put(f *pflag.Flag, text, origin string) {
	trimmed := strings.TrimSpace(text)
	if trimmed == "" && measured(f) {
		return
	}
	var doc yaml.Node
	flow := strings.IndexAny(trimmed, "[{") == 0 && strings.LastIndexAny(trimmed, "]}") == len(trimmed)-1
	if flow && kindOf(f).shape != single && !strings.Contains(trimmed, "],") && yaml.Unmarshal([]byte(trimmed), &doc) == nil {
		l.putNode(f, doc.Content[0], origin)
		return
	}
	l.given[f.Name] = given{text, origin}
}

// environment takes the variables that are settings. It ignores other UNDERSTUDY_ variables,
// because orchestrators derive some from the name of a service.
func (l *loader) environment(environ []string) {
	for _, v := range environ {
		name, text, _ := strings.Cut(v, "=")
		if key, ours := strings.CutPrefix(name, envPrefix); ours && l.lookup(key) != nil {
			l.put(l.lookup(key), text, name)
		}
	}
}

func (l *loader) flag(flag *pflag.Flag) {
	switch f, text := l.known.Lookup(flag.Name), flag.Value.String(); {
	case f == nil:
	case f.Value.Type() != "string": // an empty one, as from --node-id=$UNSET, is a fault
		l.given[f.Name] = given{text: text}
	default:
		l.put(f, text, "")
	}
}

// apply parses the text of a setting, if it has one.
func (l *loader) apply(f *pflag.Flag) {
	switch value, ok := l.given[f.Name]; {
	case !ok:
	case value.text == "" && isPassword(f.Name): // such as from a variable that was not set
		l.fail(f, value.origin, "must not be empty")
	case !kindOf(f).set(f.Value, usualAddress(f.Name, value.text), f.DefValue):
		l.fail(f, value.origin, "%s", withHint(fmt.Sprintf("%q is not %s", value.text, expected(f)), value.text))
	default:
		for _, note := range doubtsOf(f, value.text) {
			l.warnings = append(l.warnings, safetext.Redact(fault{f.Name, note, value.origin}.Error()))
		}
	}
}
