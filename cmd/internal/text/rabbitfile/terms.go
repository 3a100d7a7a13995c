package rabbitfile

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// nestingMax bounds the depth of an Erlang term.
const nestingMax = 64

type termKind int

const (
	scalar termKind = iota // an atom, a number, a string or a binary
	tuple
	list // also a map, as a list of pairs
)

// term is an Erlang term.
type term struct {
	kind  termKind
	text  string
	items []term
	line  int
}

// isPair reports whether a term has the form {Name, Value}.
func (t term) isPair() bool { return t.kind == tuple && len(t.items) == 2 && t.items[0].kind == scalar }

// parser reads Erlang terms. After an error it consumes nothing more.
type parser struct {
	rest     string
	line     int
	expected string // describes the text that was expected at the first error
}

var (
	bareToken   = regexp.MustCompile(`^(?:fun\s+\w+:\w+/\d+|[a-z][\w@]*|\d+#\w+|[-+]?\d[\d_]*(?:\.\d+(?:[eE][-+]?\d+)?)?)`)
	quotedToken = regexp.MustCompile(`^(?s:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')`)
	escape      = regexp.MustCompile(`\\(?s:[0-7]{3}|x[[:xdigit:]]{2}|.)`)
)

func (p *parser) advance(n int) {
	p.line += strings.Count(p.rest[:n], "\n")
	p.rest = p.rest[n:]
}

// atEnd skips spaces and comments, and reports whether nothing else is left.
func (p *parser) atEnd() bool {
	for {
		trimmed := strings.TrimLeftFunc(p.rest, unicode.IsSpace)
		if trimmed == "" {
			return true
		}
		p.advance(len(p.rest) - len(trimmed))
		if p.rest[0] != '%' {
			return false
		}
		comment, _, _ := strings.Cut(p.rest, "\n")
		p.advance(len(comment))
	}
}

func (p *parser) accept(token string) bool {
	if p.atEnd() || !strings.HasPrefix(p.rest, token) {
		return false
	}
	p.advance(len(token))
	return true
}

func (p *parser) require(ok bool, expected string) {
	if !ok && p.expected == "" {
		p.expected = expected
		p.rest = ""
	}
}

func (p *parser) term(depth int) term {
	p.require(!p.atEnd(), "a value")
	p.require(depth < nestingMax, "fewer nested brackets")
	t := term{line: p.line}
	switch {
	case p.accept("["):
		t.kind = list
		t.items = p.items("]", depth)
	case p.accept("#{"):
		t.kind = list
		t.items = p.items("}", depth)
	case p.accept("{"):
		t.kind = tuple
		t.items = p.items("}", depth)
	case p.accept("<<"):
		t.text = p.quoted()
		p.accept("/utf8")
		p.require(p.accept(">>"), `a binary such as <<"text">>`)
	case quotedToken.MatchString(p.rest):
		t.text = p.quoted()
	default:
		t.text = bareToken.FindString(p.rest)
		p.advance(len(t.text))
		p.require(t.text != "", `an Erlang term, such as 60, true, "text" or [a, b]`)
	}
	return t
}

func (p *parser) items(end string, depth int) (items []term) {
	if p.accept(end) {
		return nil
	}
	for more := true; more; more = p.accept(",") {
		item := p.term(depth + 1)
		if p.accept("=>") {
			item = term{kind: tuple, items: []term{item, p.term(depth + 1)}, line: item.line}
		}
		items = append(items, item)
	}
	p.require(p.accept(end), "a comma or "+end)
	return items
}

// quoted reads adjacent strings as one.
func (p *parser) quoted() string {
	var text strings.Builder
	for !p.atEnd() && quotedToken.MatchString(p.rest) {
		token := quotedToken.FindString(p.rest)
		p.advance(len(token))
		text.WriteString(escape.ReplaceAllStringFunc(token[1:len(token)-1], unescape))
	}
	return text.String()
}

func unescape(sequence string) string {
	if text, special := map[string]string{`\a`: "a", `\d`: "\x7f", `\e`: "\x1b", `\s`: " "}[sequence]; special {
		return text
	}
	if text, err := strconv.Unquote(`"` + sequence + `"`); err == nil {
		return text
	}
	return sequence[1:]
}

// list returns the items of a file that has one Erlang list, or nothing.
func (r *reader) list(path, text string) []term {
	p := parser{rest: text, line: 1}
	if p.atEnd() {
		return nil
	}
	p.require(p.accept("["), "a list that begins with [, or a comment that begins with %")
	items := p.items("]", 0)
	p.accept(".")
	p.require(p.atEnd(), "nothing after the list")
	if p.expected != "" {
		r.fail(lineOf(path, p.line), "expected %s", p.expected)
		return nil
	}
	return items
}
