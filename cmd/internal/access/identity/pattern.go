package identity

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"regexp/syntax"
	"strings"
)

// instructionsMax bounds the compiled size of all regular expressions of one login.
const instructionsMax = 100_000

// matcher matches names against a scope's pattern, in which all variables have been replaced by
// their values.
type matcher struct {
	parts []string       // the texts between the stars of a wildcard pattern
	re    *regexp.Regexp // in place of parts
}

func (m matcher) matches(text string) bool {
	switch {
	case m.re != nil:
		return m.re.MatchString(text)
	case len(m.parts) == 0:
		return false
	case len(m.parts) == 1:
		return text == m.parts[0]
	}
	last := len(m.parts) - 1
	text, ok := strings.CutPrefix(text, m.parts[0])
	for i := 1; ok && i < last; i++ {
		_, text, ok = strings.Cut(text, m.parts[i])
	}
	return ok && strings.HasSuffix(text, m.parts[last])
}

// matchesAll reports whether the pattern is nothing but stars.
func (m matcher) matchesAll() bool {
	return len(m.parts) > 1 && strings.Join(m.parts, "") == ""
}

// pattern is the part of a permission scope that matches the vhost, the resource name or the
// routing key.
type pattern struct {
	pieces  []piece
	regexp  bool
	fixed   matcher // valid unless byVhost
	byVhost bool
}

type piece struct {
	kind pieceKind
	text string
}

type pieceKind uint8

const (
	pieceLiteral pieceKind = iota
	pieceStar
	pieceSyntax // regular expression syntax
	pieceVhost
)

// variable matches {NAME} in a scope. NAME cannot start with a digit or a comma, so that a regular
// expression's repetition such as {2,3} is not taken for a variable.
var variable = regexp.MustCompile(`\{([^{}0-9,][^{}]*)\}`)

// parser parses the scopes of one login, and tracks how much of their size limits is left.
type parser struct {
	ScopeOptions
	anyVariable  bool // every variable counts as set
	instructions int  // compiled so far
	expanded     int  // bytes of variables so far
}

// expandedBytesMax bounds the values that are substituted into the scopes of one login.
const expandedBytesMax = 1 << 20

func (p *parser) pattern(text string) (pattern, error) {
	out := pattern{regexp: p.Regexp}
	for {
		at := variable.FindStringSubmatchIndex(text)
		if at == nil {
			break
		}
		if err := out.addText(text[:at[0]]); err != nil {
			return out, err
		}
		if err := p.addVariable(&out, text[at[2]:at[3]]); err != nil {
			return out, err
		}
		text = text[at[1]:]
	}
	if err := out.addText(text); err != nil {
		return out, err
	}
	if out.regexp {
		if err := p.checkRegexp(out.expression("/")); err != nil {
			return out, err
		}
	}
	if out.fixed = out.bind("/"); out.regexp && out.fixed.re == nil {
		return out, errors.New("the regular expression is incomplete")
	}
	return out, nil
}

func (p *parser) addVariable(to *pattern, name string) error {
	if name == "vhost" {
		to.pieces = append(to.pieces, piece{kind: pieceVhost})
		to.byVhost = true
		p.expanded += nameBytesMax
	} else if value, ok := p.Variables[name]; ok || p.anyVariable {
		to.pieces = append(to.pieces, piece{pieceLiteral, value})
		p.expanded += len(value)
	} else {
		return fmt.Errorf("there is no text claim %.64q", name)
	}
	if p.expanded > expandedBytesMax {
		return fmt.Errorf("the variables of all scopes exceed %d bytes", expandedBytesMax)
	}
	return nil
}

func (x *pattern) addText(text string) error {
	if x.regexp {
		x.pieces = append(x.pieces, piece{pieceSyntax, text})
		return nil
	}
	if strings.Contains(text, "{") {
		return errors.New("a { starts no variable: write it as %7B")
	}
	for i, encoded := range strings.Split(text, "*") {
		literal, err := url.QueryUnescape(encoded)
		if err != nil {
			return errors.New("invalid percent-encoding: write % as %25")
		}
		if i > 0 {
			x.pieces = append(x.pieces, piece{kind: pieceStar})
		}
		x.pieces = append(x.pieces, piece{pieceLiteral, literal})
	}
	return nil
}

// checkRegexp parses an expression by itself, so that it cannot escape from its anchors, and counts
// its size before it is compiled.
func (p *parser) checkRegexp(expression string) error {
	tooLarge := fmt.Errorf("the regular expressions of all scopes exceed %d instructions", instructionsMax)
	if p.instructions > instructionsMax {
		return tooLarge
	}
	re, err := syntax.Parse(expression, syntax.Perl)
	if e := (*syntax.Error)(nil); errors.As(err, &e) {
		return fmt.Errorf("not a regular expression in RE2 syntax: %s", e.Code)
	}
	p.instructions += sizeOf(re)
	if p.instructions > instructionsMax {
		return tooLarge
	}
	return nil
}

// sizeOf estimates the instructions of an expression. The parser has bounded its repetitions.
func sizeOf(re *syntax.Regexp) int {
	size := 1 + len(re.Rune)
	for _, sub := range re.Sub {
		size += sizeOf(sub)
	}
	if re.Op == syntax.OpRepeat {
		size *= max(re.Min, re.Max, 1)
	}
	return size
}

func (x *pattern) expression(vhost string) string {
	var b strings.Builder
	for _, p := range x.pieces {
		switch p.kind {
		case pieceSyntax:
			b.WriteString(p.text)
		case pieceVhost:
			b.WriteString(quoted(vhost))
		default:
			b.WriteString(quoted(p.text))
		}
	}
	return b.String()
}

// quoted returns an expression for a literal text, which has no operator even within a class.
func quoted(text string) string {
	var b strings.Builder
	b.WriteString("(?:")
	for _, r := range text {
		fmt.Fprintf(&b, `\x{%x}`, r)
	}
	return b.String() + ")"
}

// in returns the pattern's matcher, with {vhost} replaced by the given vhost.
func (x *pattern) in(vhost string) matcher {
	if x.byVhost {
		return x.bind(vhost)
	}
	return x.fixed
}

func (x *pattern) bind(vhost string) matcher {
	if x.regexp {
		re, _ := regexp.Compile(`\A(?:` + x.expression(vhost) + `)\z`) // nil matches nothing
		return matcher{re: re}
	}
	var parts []string
	var b strings.Builder
	for _, p := range x.pieces {
		switch p.kind {
		case pieceStar:
			parts = append(parts, b.String())
			b.Reset()
		case pieceVhost:
			b.WriteString(vhost)
		default:
			b.WriteString(p.text)
		}
	}
	return matcher{parts: append(parts, b.String())}
}
