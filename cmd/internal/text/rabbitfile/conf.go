package rabbitfile

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// inclusionsMax limits how often one file is included, because files can include each other.
const inclusionsMax = 16

var (
	settingLine  = regexp.MustCompile(`^((?:\\\.|[\w.-])+)[\s\x{a0}]*=[\s\x{a0}]*(.*)$`)
	includeLine  = regexp.MustCompile(`^include\s+([^\s#=]+)\s*(#.*)?$`)
	doubleQuoted = regexp.MustCompile(`^"([^"]*)"[\s\x{a0}]*(?:#.*)?$`)
)

// Skim returns the well-formed settings of a text in the format of rabbitmq.conf. It reads no
// included file, and replaces no variable.
func Skim(text string) Entries {
	r := newReader(Places{ReadFile: func(string) (string, error) { return "", nil }})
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
			r.fail(origin, notUTF8)
		case includeLine.MatchString(line):
			r.include(path, includeLine.FindStringSubmatch(line)[1], origin)
		case m == nil:
			r.fail(origin, "expected KEY = VALUE, or a comment that begins with #")
		default:
			e := Entry{Key: m[1], Origin: origin}
			i += r.value(&e, lines[i][strings.LastIndex(lines[i], m[2]):], lines[i+1:])
			if file := fileReference.FindStringSubmatch(e.Value); file != nil {
				e.Value = "$(<" + relativeTo(path, strings.TrimSpace(file[1])) + ")"
			}
			r.entries[e.Key] = e
		}
	}
}

const notUTF8 = "the line is not UTF-8: save the file with that encoding"

func uncommented(text string) string {
	text, _, _ = strings.Cut(text, "#")
	return strings.TrimSpace(text)
}

// relativeTo returns the path of a file that the file at from names.
func relativeTo(from, name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(filepath.Dir(from), name)
}

// value sets an entry's value from the text after the equals sign. It returns how many of the
// following lines belong to the value.
func (r *reader) value(e *Entry, text string, following []string) int {
	for _, mark := range []string{"'''", "'"} {
		if value, more, ok := enclosed(text, following, mark); ok {
			if e.Value = value; mark != "'" {
				e.Value = strings.Trim(value, "'\n")
			}
			if !utf8.ValidString(value) {
				r.fail(e.Origin, notUTF8)
			}
			return more
		}
	}
	if strings.TrimSpace(text) == "<<" { // RabbitMQ does not have this form, but released versions do
		if i := slices.IndexFunc(following, func(line string) bool { return strings.HasSuffix(uncommented(line), ">>") }); i >= 0 {
			block := strings.Join(following[:i+1], "\n")
			e.Value = strings.TrimSpace(block[:strings.LastIndex(block, ">>")])
			return i + 1
		}
	}
	if e.Value = uncommented(text); e.Value == "" {
		r.fail(e.Origin, "%s has no value: a value that is empty or has a # belongs in single quotes", e.Key)
	} else if m := doubleQuoted.FindStringSubmatch(strings.TrimSpace(text)); m != nil {
		e.Value = m[1]
		e.Quoted = true
	}
	return 0
}

// enclosed returns the text between two marks, and the number of following lines that it takes. Only a
// comment may follow the second mark.
func enclosed(text string, following []string, mark string) (value string, more int, ok bool) {
	line, ok := strings.CutPrefix(text, mark)
	if !ok {
		return "", 0, false
	}
	var lines []string
	for ; !strings.Contains(line, mark); more++ {
		if more == len(following) {
			return "", 0, false
		}
		lines = append(lines, line)
		line = following[more]
	}
	last, rest, _ := strings.Cut(line, mark)
	return strings.Join(append(lines, last), "\n"), more, uncommented(rest) == ""
}

// include parses the files that match a pattern, which may be none. A file that includes itself is
// skipped there.
func (r *reader) include(from, pattern, origin string) {
	paths, err := filepath.Glob(relativeTo(from, pattern))
	if err != nil {
		r.fail(origin, "expected a file or a pattern, such as conf.d/*.conf")
	}
	r.including[from] = true
	defer delete(r.including, from)
	for _, path := range paths {
		if !r.including[path] && r.included[path] < inclusionsMax {
			r.included[path]++
			r.file(path, r.conf)
		}
	}
}
