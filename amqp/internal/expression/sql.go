package expression

import (
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/core/selector"
)

// The limits of an SQL filter, as in RabbitMQ. The limit on tokens also bounds its nesting depth.
const (
	charactersMax = 4096
	tokensMax     = 200
)

var token = regexp.MustCompile(`^(?:` + strings.Join([]string{
	`'(?:[^']|'')*'`, `"(?:[^"]|"")*"`, `\[(?:[^\[\]]|\[\[|\]\])*\]`, // strings and delimited names
	`0x(?:[0-9A-F]{2})+`, `\d+(?:\.\d+(?:E[-+]?\d+)?)?`, `[A-Za-z]\w*(?:\.[A-Za-z]\w*)?`, `<>|!=|<=|>=|[-+*/%=<>(),]`,
}, "|") + `)`)

// reserved are the words that are not names, in any case.
var reserved = strings.Fields("AND OR NOT LIKE IN IS NULL ESCAPE TRUE FALSE EXISTS NAN INF LOWER UPPER LEFT RIGHT SUBSTRING UTC DATE")

// term evaluates a part of an SQL expression to an int64, float64, bool, string or nil.
type term func(*Message) any

// SQL returns the filter of an amqp:sql-filter.
func SQL(value any) (Filter, error) {
	text, ok := value.(string)
	if !ok || utf8.RuneCountInString(text) > charactersMax {
		return nil, fmt.Errorf("its value must be a string of at most %d characters", charactersMax)
	}
	p := &parser{}
	for text = strings.TrimSpace(text); text != ""; {
		t := token.FindString(text)
		if t == "" {
			return nil, fmt.Errorf("invalid SQL at %.20q", text)
		}
		p.tokens = append(p.tokens, t)
		text = strings.TrimSpace(text[len(t):])
	}
	if len(p.tokens) > tokensMax {
		return nil, fmt.Errorf("the SQL has %d tokens, and the limit is %d: shorten it", len(p.tokens), tokensMax)
	}
	root := p.condition()
	if len(p.tokens) > 0 {
		p.expected("AND, OR or the end")
	}
	if p.err != nil {
		return nil, p.err
	}
	return func(m *Message) bool { return root(m) == true }, nil
}

// parser reads tokens by recursive descent. After an error it has no tokens left.
type parser struct {
	tokens []string
	err    error
}

func (p *parser) fail(err error) {
	if p.tokens = nil; p.err == nil {
		p.err = err
	}
}

func (p *parser) peek() string {
	if len(p.tokens) == 0 {
		return ""
	}
	return p.tokens[0]
}

func (p *parser) expected(what string) {
	if len(p.tokens) == 0 {
		p.fail(fmt.Errorf("invalid SQL: expected %s at its end", what))
	}
	p.fail(fmt.Errorf("invalid SQL: expected %s, found %.20q (keywords are upper case)", what, p.peek()))
}

// take consumes the next token and returns it, if it is one of the given ones.
func (p *parser) take(tokens ...string) string {
	t := p.peek()
	if t == "" || !slices.Contains(tokens, t) {
		return ""
	}
	p.tokens = p.tokens[1:]
	return t
}

func (p *parser) need(t string) {
	if p.take(t) == "" {
		p.expected(t)
	}
}

func combine(op string, a, b term) term {
	f := operators[op]
	return func(m *Message) any { return f(a(m), b(m)) }
}

func constant(v any) term { return func(*Message) any { return v } }

func negateIf(negated bool, x term) term {
	if !negated {
		return x
	}
	return func(m *Message) any { return not(x(m)) }
}

// chain reads operands with operators of equal precedence between them.
func (p *parser) chain(operand func() term, ops ...string) term {
	x := operand()
	for op := p.take(ops...); op != ""; op = p.take(ops...) {
		x = combine(op, x, operand())
	}
	return x
}

func (p *parser) condition() term {
	return p.chain(func() term { return p.chain(p.comparison, "AND") }, "OR")
}

func (p *parser) sum() term {
	return p.chain(func() term { return p.chain(p.factor, "*", "/", "%") }, "+", "-")
}

func (p *parser) comparison() term {
	if p.take("NOT") != "" {
		return negateIf(true, p.comparison())
	}
	x := p.sum()
	if op := p.take("=", "<>", "!=", "<", "<=", ">", ">="); op != "" {
		return combine(op, x, p.sum())
	}
	is := p.take("IS") != ""
	negated := p.take("NOT") != ""
	switch {
	case is:
		p.need("NULL")
		return func(m *Message) any { return (x(m) == nil) != negated }
	case p.take("IN") != "":
		return negateIf(negated, p.in(x))
	case p.take("LIKE") != "":
		return negateIf(negated, p.like(x))
	case negated:
		p.expected("IN or LIKE")
	}
	return x
}

func (p *parser) in(x term) term {
	p.need("(")
	list := []term{p.sum()}
	for p.take(",") != "" {
		list = append(list, p.sum())
	}
	p.need(")")
	return func(m *Message) any {
		v := x(m)
		if v == nil {
			return nil
		}
		return slices.ContainsFunc(list, func(item term) bool { return equal(v, item(m)) })
	}
}

// like parses an SQL LIKE. The matching is done by core/selector, which limits its work.
func (p *parser) like(x term) term {
	quoted := func() string { return "'" + strings.ReplaceAll(p.text(), "'", "''") + "'" }
	text := "x LIKE " + quoted()
	if p.take("ESCAPE") != "" {
		text += " ESCAPE " + quoted()
	}
	pattern, err := selector.Parse(text)
	if err != nil {
		p.fail(errors.New("invalid SQL: the pattern of a LIKE is too long, or its ESCAPE is not one character"))
	}
	return func(m *Message) any {
		v, ok := x(m).(string)
		if !ok {
			return nil
		}
		matches, _, gaveUp := pattern.Decide(func(string) any { return v })
		m.GaveUp = m.GaveUp || gaveUp
		return matches
	}
}

func isString(t string) bool { return strings.HasPrefix(t, "'") || strings.HasPrefix(t, `"`) }

func (p *parser) text() string {
	t := p.peek()
	if !isString(t) {
		p.expected("a string in quotes")
		return ""
	}
	p.take(t)
	return strings.ReplaceAll(t[1:len(t)-1], t[:1]+t[:1], t[:1])
}

func (p *parser) factor() term {
	if sign := p.take("+", "-"); sign != "" {
		return combine(sign, constant(int64(0)), p.primary())
	}
	return p.primary()
}

func (p *parser) primary() term {
	switch t := p.peek(); {
	case p.take("(") != "":
		defer p.need(")")
		return p.condition()
	case p.take("TRUE", "FALSE") != "":
		return constant(t == "TRUE")
	case p.take("UTC") != "":
		p.need("(")
		p.need(")")
		return func(*Message) any { return time.Now().UnixMilli() }
	case isString(t):
		return constant(p.text())
	case t != "" && t[0] >= '0' && t[0] <= '9':
		return constant(p.number(p.take(t)))
	case t != "" && t[0] >= 'A' && !slices.Contains(reserved, strings.ToUpper(t)):
		return p.name(p.take(t))
	}
	p.expected("a value or a name")
	return constant(nil)
}

// number parses a numeric literal. A hexadecimal literal yields its bytes.
func (p *parser) number(t string) any {
	if digits, ok := strings.CutPrefix(t, "0x"); ok {
		b, _ := hex.DecodeString(digits) // the tokenizer has validated the digits
		return string(b)
	}
	if n, err := strconv.ParseInt(t, 10, 64); err == nil {
		return n
	}
	f, err := strconv.ParseFloat(t, 64)
	if err != nil {
		p.fail(fmt.Errorf("invalid SQL: the number %.20s is out of range", t))
	}
	return f
}

// name resolves an SQL identifier to a field of the message. An unqualified identifier means an
// application property.
func (p *parser) name(t string) term {
	section, key, qualified := strings.Cut(t, ".")
	switch index := slices.Index(propertyNames, strings.ReplaceAll(key, "_", "-")); {
	case t[0] == '[':
		key = strings.NewReplacer("[[", "[", "]]", "]").Replace(t[1 : len(t)-1])
	case !qualified:
		key = t
	case (section == "h" || section == "header") && key == "priority":
		return (*Message).priority
	case (section == "p" || section == "properties") && index >= 0:
		return func(m *Message) any { return field(m.Properties, index) }
	case section != "a" && section != "application_properties":
		p.fail(fmt.Errorf("invalid SQL: no field is named %.64q: use header.priority, properties.NAME or an application property", t))
	}
	return func(m *Message) any {
		v, _ := m.applicationProperty(key)
		return v
	}
}
