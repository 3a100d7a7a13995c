package config

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"
)

// envPrefix begins the variables that are settings: UNDERSTUDY_NODE_ID is node-id.
const envPrefix = "UNDERSTUDY_"

// Variable is the environment variable of a flag: UNDERSTUDY_NODE_ID of node-id.
func Variable(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// Load gathers the settings: defaults, then the YAML file at path (none if ""), then environ (KEY=VALUE, as
// os.Environ), then the flags that were given. It does not validate; Validate does. Errors: a file that cannot be read,
// and every key of it that nobody knows or value of a wrong type, in one error.
func Load(flags *pflag.FlagSet, path string, environ []string) (Config, error) {
	c := Default()
	own := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.bind(own)
	given := texts{known: own, of: map[string]string{}}
	if path != "" {
		if err := given.file(path); err != nil {
			return Config{}, err
		}
	}
	given.environment(environ)
	flags.Visit(func(f *pflag.Flag) { given.put(f.Name, f.Value.String()) })
	if f := given.apply(); len(f) > 0 {
		return Config{}, f
	}
	return c, nil
}

// texts are the settings that were given, as they were written: what YAML takes for a number may be a password.
type texts struct {
	known  *pflag.FlagSet
	of     map[string]string
	faults Faults
}

// measured says whether a setting is a number, a size or a switch.
func measured(f *pflag.Flag) bool { return f.Value.Type() != "string" || f.Name == "disk-free-min" }

// put takes a setting from the next source. Where something is to be measured, an empty text says nothing: the source
// before it counts. Else it is a text like others: "" is off for many.
func (t *texts) put(key, text string) {
	f := t.known.Lookup(key)
	if f == nil || text == "" && measured(f) {
		return
	}
	t.of[f.Name] = text
}

// yamlSetting is a line of a file that is meant for us.
var yamlSetting = regexp.MustCompile(`(?m)^[a-z-]+:(\s|$)`)

// file takes what a YAML file says. A key without a value is not set; of a text that has a default that is a fault.
func (t *texts) file(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("settings file: %w", err)
	}
	if theirs := ofRabbitMQ(string(b)); theirs != "" && !yamlSetting.Match(b) {
		return fmt.Errorf("settings file %s: %s", path, theirs)
	}
	var values map[string]*string
	err = yaml.Unmarshal(b, &values)
	if wrong := (*yaml.TypeError)(nil); errors.As(err, &wrong) {
		for _, text := range wrong.Errors {
			t.faults = append(t.faults, fmt.Errorf("settings file %s: %s (each setting is KEY: VALUE)", path, text))
		}
	} else if err != nil {
		return fmt.Errorf("settings file %s: %s%w", path, unseen(b), err)
	}
	var nodes map[string]yaml.Node
	_ = yaml.Unmarshal(b, &nodes) // for their lines; its faults are told above
	for _, key := range slices.Sorted(maps.Keys(values)) {
		f, text := t.known.Lookup(key), values[key]
		switch {
		case f == nil:
			t.faults = append(t.faults, fmt.Errorf("no such setting: %s, in %s, line %d (understudy help serve lists them)", key, path, nodes[key].Line))
		case text != nil:
			t.put(key, *text)
		case !measured(f) && f.DefValue != "", key == passKey: // a text such as #secret is a comment to YAML
			t.faults.add(key, "has no value in %s, line %d: a text that is empty, or begins with #, belongs in quotes", path, nodes[key].Line)
		}
	}
	return nil
}

// unseen names what YAML stumbles over and nobody sees, or its errors do not place; "" for nothing.
func unseen(text []byte) string {
	for i, line := range bytes.Split(text, []byte("\n")) {
		switch {
		case !utf8.Valid(line):
			return fmt.Sprintf("line %d is not UTF-8: save the file with that encoding: ", i+1)
		case bytes.Contains(line, []byte("\u00a0")):
			return fmt.Sprintf("line %d has a no-break space: ", i+1)
		case bytes.HasPrefix(line, []byte("```")):
			return fmt.Sprintf("line %d (```) is no setting: ", i+1)
		}
	}
	return ""
}

// environment takes UNDERSTUDY_NODE_ID for node-id. Variables that are no settings are left alone: orchestrators set some of
// their own by the name of a service.
func (t *texts) environment(environ []string) {
	for _, v := range environ {
		name, text, _ := strings.Cut(v, "=")
		if name, ours := strings.CutPrefix(name, envPrefix); ours {
			t.put(strings.ReplaceAll(strings.ToLower(name), "_", "-"), text)
		}
	}
}

// apply sets what was given, and answers all faults.
func (t *texts) apply() Faults {
	t.known.VisitAll(func(f *pflag.Flag) {
		text, given := t.of[f.Name]
		switch {
		case !given:
		case text == "" && f.Name == passKey: // of a variable that was forgotten, say
			t.faults.add(f.Name, "must not be empty")
		case f.Value.Set(text) != nil && f.Value.Set(plain(text)) != nil:
			t.faults.add(f.Name, "%q is not %s", text, kinds[f.Value.Type()])
		}
	})
	return t.faults
}

// plain is a number as Go's parsers take it: YAML allows 1_000 and, for whole numbers too, 1e6.
func plain(text string) string {
	text = strings.ReplaceAll(text, "_", "")
	if x, err := strconv.ParseFloat(text, 64); err == nil && x == math.Trunc(x) && math.Abs(x) < 1<<53 {
		return strconv.FormatFloat(x, 'f', 0, 64)
	}
	return text
}

// kinds say what settings take, by the type of their flags.
var kinds = map[string]string{
	"string": "text", "bool": "true or false", "float64": "a number", "int": "a whole number", "int64": "a whole number", "uint64": "a whole number",
}
