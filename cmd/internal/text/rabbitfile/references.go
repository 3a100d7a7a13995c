package rabbitfile

import (
	"regexp"
	"strings"
)

// valueBytesMax limits a value with references, whose length can double with each key.
const valueBytesMax = 1 << 20

var (
	reference     = regexp.MustCompile(`\$\([^()]*\)`)
	plainName     = regexp.MustCompile(`^\$\([\w.-]+\)$`)
	fileReference = regexp.MustCompile(`^\$\(<(.+)\)$`)
)

// substitute replaces a value $(<FILE) with the file's content, and then each $(NAME) with the value
// of that key or environment variable.
func (r *reader) substitute() {
	var written []Entry
	for _, e := range r.entries.Below("") {
		if e.Term {
			continue
		}
		if m := fileReference.FindStringSubmatch(e.Value); m != nil {
			text, err := r.ReadFile(m[1])
			if err != nil {
				r.fail(e.Origin, "%s refers to a file that cannot be read: %v", e.Key, err)
			}
			e.Value = strings.TrimSuffix(text, "\n")
			r.entries[e.Key] = e
		}
		written = append(written, e)
	}
	x := expander{reader: r, done: map[Entry]string{}, active: map[Entry]bool{}}
	values := make([]string, len(written))
	for i, e := range written {
		values[i] = x.expand(e, true)
	}
	for i, e := range written {
		e.Value = values[i]
		r.entries[e.Key] = e
	}
}

// expander resolves the references in keys and variables.
type expander struct {
	*reader
	done   map[Entry]string
	active map[Entry]bool // the entries that are being expanded
}

// expand returns the value of a key or variable without references. RabbitMQ refuses every unknown
// name. Here only a plain name in a key is an error, because released versions kept all others.
func (x expander) expand(e Entry, isKey bool) string {
	if value, ok := x.done[e]; ok {
		return value
	}
	x.active[e] = true
	defer delete(x.active, e)
	length := len(e.Value)
	x.done[e] = reference.ReplaceAllStringFunc(e.Value, func(text string) string {
		name := strings.Trim(text[2:len(text)-1], " ")
		value, found := x.lookup(name)
		length += len(value)
		switch {
		case found && length <= valueBytesMax:
			return value
		case found:
			x.fail(e.Origin, "%s is longer than %d bytes with its references", e.Key, valueBytesMax)
			return ""
		case isKey && plainName.MatchString(text) && x.active[x.entries[name]]:
			x.fail(e.Origin, "%s refers to itself through %s", e.Key, name)
		case isKey && plainName.MatchString(text):
			x.fail(e.Origin, "%s refers to the variable %s, which is not set", e.Key, name)
		}
		return text
	})
	return x.done[e]
}

func (x expander) lookup(name string) (value string, found bool) {
	if key, ok := x.entries[name]; ok && !x.active[key] {
		return x.expand(key, true), true
	}
	if v, ok := x.variables[name]; ok && !x.active[v] {
		return x.expand(v, false), true
	}
	return "", false
}
