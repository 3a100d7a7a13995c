package pattern

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Constructs that regexp/syntax cannot parse are rewritten as capturing groups. A mark for each
// group number records the original construct:
//
//	(?=X)  becomes  ((?:X)()|)   the outer group is the assertion, the empty one is where X has matched
//	\1     becomes  ()
//
// The empty alternative is never taken: it leads from the assertion to what follows it, whatever X
// is.

// kind identifies the PCRE construct that a group of the rewritten pattern stands for.
type kind uint8

const (
	none kind = iota
	ahead
	notAhead
	behind
	notBehind
	atomic
	matched   // the end of an assertion
	reference // a back reference
)

// openings are the prefixes of the PCRE groups that regexp/syntax cannot parse.
var openings = []struct {
	text string
	kind kind
}{{"(?=", ahead}, {"(?!", notAhead}, {"(?<=", behind}, {"(?<!", notBehind}, {"(?>", atomic}}

type mark struct {
	kind  kind
	group int    // the group that a back reference refers to
	name  string // the referenced group's name, if it has one
}

// translation is the state of rewriting a pattern for regexp/syntax.
type translation struct {
	out    strings.Builder
	rest   string
	marks  []mark         // by the number of the group
	groups []int          // the user's groups, by their own number
	names  map[string]int // the user's named groups
	open   []bool         // the groups that are not closed: whether each is an assertion
	refers bool           // there are references
}

func (t *translation) text() string { return t.out.String() }

// take copies the next n bytes of the pattern unchanged.
func (t *translation) take(n int) {
	t.out.WriteString(t.rest[:n])
	t.rest = t.rest[n:]
}

// put replaces the next n bytes of the pattern by a group in the rewritten pattern.
func (t *translation) put(n int, group string, m mark) {
	t.rest = t.rest[n:]
	t.out.WriteString(group)
	t.marks = append(t.marks, m)
}

func translate(text string) (*translation, error) {
	t := &translation{rest: text, marks: []mark{{}}, groups: []int{0}, names: map[string]int{}}
	for t.rest != "" {
		var err error
		switch t.rest[0] {
		case '\\':
			err = t.escape()
		case '[':
			t.take(classEnd(t.rest))
		case '(':
			err = t.group()
		case ')':
			t.close()
		default:
			t.take(1)
		}
		if err != nil {
			return nil, err
		}
	}
	return t, t.resolve()
}

// resolve finds the capturing group that each back reference refers to.
func (t *translation) resolve() error {
	for i := range t.marks {
		m := &t.marks[i]
		if m.kind != reference {
			continue
		}
		if number, ok := t.names[m.name]; ok {
			m.group = number
		} else if m.name != "" || m.group >= len(t.groups) {
			return fmt.Errorf("back reference to group %s, which does not exist", m.name+strings.TrimPrefix(strconv.Itoa(m.group), "0"))
		} else {
			m.group = t.groups[m.group]
		}
	}
	return nil
}

// escape copies an escape sequence of the pattern, or rewrites it if it is a back reference.
func (t *translation) escape() error {
	if len(t.rest) == 1 {
		return errors.New("trailing backslash")
	}
	digits := strings.TrimLeft(t.rest[1:], "123456789")
	switch c := t.rest[1]; {
	case c == 'Q':
		end := strings.Index(t.rest, `\E`)
		if end < 0 {
			end = len(t.rest) - 2
		}
		t.take(end + 2)
	case c >= '1' && c <= '9':
		n := len(t.rest) - len(digits)
		return t.refer(n, t.rest[1:n])
	case c == 'g' || c == 'k':
		for _, quotes := range []string{"{}", "<>", "''"} {
			if end := strings.IndexByte(t.rest[min(3, len(t.rest)):], quotes[1]); end >= 0 && t.rest[2] == quotes[0] {
				return t.refer(end+4, t.rest[3:end+3])
			}
		}
		if digits := strings.TrimLeft(t.rest[2:], "0123456789"); c == 'g' && len(digits) < len(t.rest)-2 {
			n := len(t.rest) - len(digits)
			return t.refer(n, t.rest[2:n])
		}
		return fmt.Errorf("\\%c must be followed by a group's name or number", c)
	case c == 'Z': // the end of the text, or before a final newline
		t.rest = `(?=\n?\z)` + t.rest[2:]
	case c == 'h':
		t.rest = `[ \t]` + t.rest[2:]
	case c == 'e':
		t.rest = `\x1b` + t.rest[2:]
	default:
		t.take(2)
	}
	return nil
}

// refer rewrites the next n bytes of the pattern, which are a back reference. A negative group
// number is relative to the current position.
func (t *translation) refer(n int, to string) error {
	m := mark{kind: reference}
	number, err := strconv.Atoi(to)
	switch {
	case err != nil:
		m.name = to
	case number < 0:
		m.group = len(t.groups) + number
	default:
		m.group = number
	}
	if err == nil && m.group <= 0 {
		return fmt.Errorf("back reference to group %s, which does not exist", to)
	}
	t.refers = true
	t.put(n, "()", m)
	return nil
}

// group translates an opening parenthesis.
func (t *translation) group() error {
	for _, o := range openings {
		if strings.HasPrefix(t.rest, o.text) {
			t.put(len(o.text), "((?:", mark{kind: o.kind})
			t.open = append(t.open, true)
			return nil
		}
	}
	if strings.HasPrefix(t.rest, "(?#") {
		end := strings.IndexByte(t.rest, ')')
		if end < 0 {
			return errors.New("a comment has no closing parenthesis")
		}
		t.rest = t.rest[end+1:]
		return nil
	}
	if name, ok := strings.CutPrefix(t.rest, "(?P="); ok {
		name, _, _ = strings.Cut(name, ")")
		return t.refer(min(len(name)+5, len(t.rest)), name)
	}
	for _, named := range []string{"(?P<", "(?<", "(?'"} {
		name, ok := strings.CutPrefix(t.rest, named)
		if end := strings.IndexAny(name, ">'"); ok && end >= 0 {
			t.capture(len(named)+end+1, "(?P<"+name[:end]+">")
			t.names[name[:end]] = len(t.marks) - 1
			return nil
		}
	}
	if strings.HasPrefix(t.rest, "(?") {
		t.take(2)
		if !strings.ContainsAny(t.rest[:min(1, len(t.rest))], ":imsU-") {
			return errors.New("unsupported kind of group: use lookahead, lookbehind, atomic or named groups")
		}
		t.open = append(t.open, false)
		return nil
	}
	t.capture(1, "(")
	return nil
}

// capture opens a capturing group that the user wrote.
func (t *translation) capture(n int, text string) {
	t.put(n, text, mark{})
	t.groups = append(t.groups, len(t.marks)-1)
	t.open = append(t.open, false)
}

// close ends a group.
func (t *translation) close() {
	last := len(t.open) - 1
	if last < 0 || !t.open[last] {
		t.take(1)
	} else {
		t.put(1, ")()|)", mark{kind: matched})
	}
	t.open = t.open[:max(last, 0)]
}

// classEnd is the length of the character class that s begins with.
func classEnd(s string) int {
	at := 1
	if strings.HasPrefix(s[at:], "^") {
		at++
	}
	if strings.HasPrefix(s[at:], "]") {
		at++
	}
	for at < len(s) && s[at] != ']' {
		switch {
		case s[at] == '\\':
			at++
		case strings.HasPrefix(s[at:], "[:"):
			if end := strings.Index(s[at:], ":]"); end > 0 {
				at += end + 1
			}
		}
		at++
	}
	return min(at+1, len(s))
}
