package rabbitfile

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

var (
	settingLine = regexp.MustCompile(`^((?:\\\.|[\w.-])+)[\s\x{a0}]*=[\s\x{a0}]*(.*)$`)
	includeLine = regexp.MustCompile(`^include\s+([^\s#=]+)\s*(#.*)?$`)
	quotedValue = regexp.MustCompile(`^(?:'([^']*)'|"([^"]*)")[\s\x{a0}]*(?:#.*)?$`)
	reference   = regexp.MustCompile(`\$\(([\w.-]+)\)`)
)

// Skim returns the well-formed settings of a text in the format of rabbitmq.conf. It reads no
// included file, and replaces no variable.
func Skim(text string) Entries {
	r := &reader{entries: Entries{}, included: map[string]bool{}}
	r.ReadFile = func(string) (string, error) { return "", nil }
	r.conf("rabbitmq.conf", text)
	return r.entries
}

// conf parses a file in the format of rabbitmq.conf. The last line with a key counts.
func (r *reader) conf(path, text string) {
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(strings.TrimPrefix(lines[i], "\ufeff")) // concatenated files have several marks
		origin := lineOf(path, i+1)
		switch m := settingLine.FindStringSubmatch(line); {
		case line == "" || line[0] == '#':
		case !utf8.ValidString(uncommented(line)):
			r.fail(origin, "the line is not UTF-8: save the file with that encoding")
		case includeLine.MatchString(line):
			r.include(path, includeLine.FindStringSubmatch(line)[1], origin)
		case m == nil:
			r.fail(origin, "expected KEY = VALUE, or a comment that begins with #")
		case m[2] == "<<":
			length := slices.IndexFunc(lines[i+1:], func(line string) bool { return strings.HasSuffix(uncommented(line), ">>") })
			if length < 0 {
				r.fail(origin, "the value of %s begins with <<, but no line ends it with >>", m[1])
				return
			}
			block := strings.Join(lines[i+1:i+2+length], "\n")
			r.entries.put(m[1], strings.TrimSpace(block[:strings.LastIndex(block, ">>")]), origin)
			i += length + 1
		default:
			r.setting(m[1], m[2], origin)
		}
	}
}

func uncommented(text string) string {
	text, _, _ = strings.Cut(text, "#")
	return strings.TrimSpace(text)
}

func (r *reader) setting(key, text, origin string) {
	switch m := quotedValue.FindStringSubmatch(text); {
	case m != nil:
		r.entries[key] = Entry{Key: key, Value: m[1] + m[2], Origin: origin, Quoted: text[0] == '"'}
	case uncommented(text) == "":
		r.fail(origin, "%s has no value: a value that is empty or has a # belongs in single quotes", key)
	default:
		r.entries.put(key, uncommented(text), origin)
	}
}

// include parses the files that match a pattern. Each is included once, which ends cycles.
func (r *reader) include(from, pattern, origin string) {
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(from), pattern)
	}
	paths, err := filepath.Glob(pattern)
	if err != nil || (len(paths) == 0 && !strings.Contains(pattern, "*")) {
		r.fail(origin, "the included file %s does not exist", pattern)
	}
	r.included[from] = true
	for _, path := range paths {
		if !r.included[path] {
			r.included[path] = true
			r.file(path, r.conf)
		}
	}
}

// substitute replaces each $(NAME) with the value of that key or environment variable.
func (r *reader) substitute() {
	written := maps.Clone(r.entries)
	for _, e := range written.Below("") {
		if !e.Term {
			e.Value = r.expanded(e, written)
			r.entries[e.Key] = e
		}
	}
}

// expanded returns the value of an entry without references. A key that is referred to may itself
// refer only to variables.
func (r *reader) expanded(e Entry, keys Entries) string {
	return reference.ReplaceAllStringFunc(e.Value, func(text string) string {
		name := text[2 : len(text)-1]
		if other, ok := keys[name]; ok {
			return r.expanded(other, nil)
		}
		v, ok := r.variables[name]
		if !ok {
			r.fail(e.Origin, "%s refers to the variable %s, which is not set", e.Key, name)
		}
		return v.Value
	})
}
