package selector

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// kind is the type of a token.
type kind uint8

const (
	end kind = iota
	name
	keyword // text is in capitals
	value
	symbol
)

type token struct {
	kind
	text  string
	value any // set for a literal
	at    int // byte offset in the selector
}

func (t token) String() string {
	if t.kind == end {
		return "the end"
	}
	return strconv.Quote(t.text)
}

var keywords = map[string]bool{
	"AND":     true,
	"OR":      true,
	"NOT":     true,
	"BETWEEN": true,
	"IN":      true,
	"LIKE":    true,
	"ESCAPE":  true,
	"IS":      true,
	"NULL":    true,
	"TRUE":    true,
	"FALSE":   true,
}

// symbols are the operators and punctuation of selectors, in the order in which the scanner tries
// them.
var symbols = [...]string{"<>", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "(", ")", ","}

// isWord reports whether an identifier may start with r. All non-ASCII characters are allowed,
// because the set of letters depends on the Unicode version, and all nodes must parse a selector
// identically.
func isWord(r rune) bool {
	return r == '_' || r == '$' || (r|0x20 >= 'a' && r|0x20 <= 'z') || r >= utf8.RuneSelf
}

func isDigit(r rune) bool { return r >= '0' && r <= '9' }

func fault(at int, format string, args ...any) error {
	return fmt.Errorf("invalid selector at character %d: %s", at+1, fmt.Sprintf(format, args...))
}

// scan skips white space and returns the next token of text[at:].
func scan(text string, at int) (t token, next int, err error) {
	for at < len(text) && strings.IndexByte(" \t\r\n\f", text[at]) >= 0 {
		at++
	}
	rest := text[at:]
	if rest == "" {
		return token{kind: end, at: at}, at, nil
	}
	first, _ := utf8.DecodeRuneInString(rest)
	switch {
	case rest[0] == '\'' || rest[0] == '"':
		return quoted(text, at)
	case isDigit(first) || (first == '.' && len(rest) > 1 && rest[1] >= '0' && rest[1] <= '9'):
		return number(text, at)
	case isWord(first):
		n := strings.IndexFunc(rest, func(r rune) bool { return !isWord(r) && !isDigit(r) && r != '.' })
		if n < 0 {
			n = len(rest)
		}
		t = token{kind: name, text: rest[:n], at: at}
		if upper := strings.ToUpper(t.text); keywords[upper] {
			t.kind = keyword
			t.text = upper
		}
		return t, at + n, nil
	}
	for _, s := range symbols {
		if strings.HasPrefix(rest, s) {
			return token{kind: symbol, text: s, at: at}, at + len(s), nil
		}
	}
	return t, at, fault(at, "unexpected character %q", first)
}

// quoted reads a text in single quotes, or a field's name in double ones; each quote inside is
// written twice.
func quoted(text string, at int) (t token, next int, err error) {
	quote := text[at : at+1]
	var out strings.Builder
	for from := at + 1; ; {
		n := strings.Index(text[from:], quote)
		if n < 0 {
			return t, at, fault(at, "the quote %s is not closed", quote)
		}
		out.WriteString(text[from : from+n])
		from += n + 1
		if !strings.HasPrefix(text[from:], quote) {
			t = token{kind: value, text: out.String(), value: out.String(), at: at}
			if quote == `"` {
				t.kind = name
			}
			return t, from, nil
		}
		out.WriteString(quote)
		from++
	}
}

// number reads a number as Java writes them.
func number(text string, at int) (t token, next int, err error) {
	next = at
	for next < len(text) {
		c := text[next] | 0x20
		isDigit := text[next] == '.' || (c >= '0' && c <= '9' && text[next] >= '0') || (c >= 'a' && c <= 'z')
		isSign := (text[next] == '-' || text[next] == '+') && text[next-1]|0x20 == 'e' &&
			!strings.HasPrefix(strings.ToLower(text[at:]), "0x")
		if !isDigit && !isSign {
			break
		}
		next++
	}
	t = token{kind: value, text: text[at:next], at: at}
	whole := strings.TrimRight(t.text, "lL")
	if n, err := strconv.ParseInt(whole, 0, 64); err == nil {
		t.value = n
		return t, next, nil
	}
	f, err := strconv.ParseFloat(strings.TrimRight(t.text, "fFdD"), 64)
	if err != nil {
		return t, at, fault(at, "%s is not a number, or is out of range", t.text)
	}
	t.value = f
	return t, next, nil
}
