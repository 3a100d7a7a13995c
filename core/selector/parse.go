package selector

import (
	"slices"
	"unicode/utf8"
)

// Argument is the name of the binding argument that holds a selector.
const Argument = "x-selector"

// Bounds of a selector.
const (
	LengthMax = 4096 // octets
	depthMax  = 100
)

// Selector is a parsed condition on a message's fields.
type Selector struct {
	root   node
	length int // length of the source text

	onlyHeaders bool
}

// parser is a recursive descent parser. Each method parses the construct that it is named after,
// starting at the current token.
type parser struct {
	text  string
	token token
	next  int
	depth int
	err   error
}

// Parse reads a selector. The error says what is wrong with it, and where.
func Parse(text string) (*Selector, error) {
	if len(text) > LengthMax {
		return nil, fault(LengthMax, "it has %d bytes, and the limit is %d", len(text), LengthMax)
	}
	if !utf8.ValidString(text) {
		return nil, fault(0, "it is not UTF-8")
	}
	p := &parser{text: text}
	p.step()
	root := p.condition()
	if p.err == nil && p.token.kind != end {
		p.wants("AND, OR or the end")
	}
	if p.err != nil {
		return nil, p.err
	}
	return &Selector{root: root, length: len(text)}, nil
}

func (p *parser) step() {
	if p.err == nil {
		p.token, p.next, p.err = scan(p.text, p.next)
	}
	if p.err != nil {
		p.token = token{kind: end}
	}
}

func (p *parser) wants(what string) {
	if p.err == nil {
		p.err = fault(p.token.at, "expected %s, found %v", what, p.token)
	}
}

// take consumes and returns the current token if it is one of the given keywords or symbols, and
// otherwise returns "".
func (p *parser) take(texts ...string) string {
	if t := p.token; (t.kind == keyword || t.kind == symbol) && slices.Contains(texts, t.text) {
		p.step()
		return t.text
	}
	return ""
}

func (p *parser) need(text string) {
	if p.take(text) == "" {
		p.wants(text)
	}
}

// list parses operands joined by left-associative operators of equal precedence.
func (p *parser) list(operand func() node, operators ...string) node {
	x := operand()
	for {
		operator := p.take(operators...)
		if operator == "" {
			return x
		}
		x = binary{operations[operator], x, operand()}
	}
}

func (p *parser) condition() node {
	p.depth++
	if p.depth > depthMax {
		p.wants("less depth")
		return literal{}
	}
	defer func() { p.depth-- }()
	return p.list(func() node { return p.list(p.negation, "AND") }, "OR")
}

func (p *parser) negation() node {
	negated := false
	for p.take("NOT") != "" {
		negated = !negated
	}
	x := p.comparison()
	if negated {
		return not{x}
	}
	return x
}

func (p *parser) sum() node {
	return p.list(func() node { return p.list(p.factor, "*", "/") }, "+", "-")
}

func (p *parser) comparison() node {
	x := p.sum()
	if operator := p.take("=", "<>", "<=", ">=", "<", ">"); operator != "" {
		return binary{operations[operator], x, p.sum()}
	}
	if p.take("IS") != "" {
		negated := p.take("NOT") != ""
		p.need("NULL")
		return isNull{x, negated}
	}
	negated := p.take("NOT") != ""
	var test node
	switch p.take("BETWEEN", "IN", "LIKE") {
	case "BETWEEN":
		low := p.sum()
		p.need("AND")
		test = between{x, low, p.sum()}
	case "IN":
		test = p.in(x)
	case "LIKE":
		test = p.like(x)
	default:
		if negated {
			p.wants("BETWEEN, IN or LIKE")
		}
		return x
	}
	if negated {
		return not{test}
	}
	return test
}

func (p *parser) in(x node) node {
	y := in{of: x}
	p.need("(")
	for {
		y.list = append(y.list, p.literal("a value"))
		if p.take(",") == "" {
			break
		}
	}
	p.need(")")
	return y
}

func (p *parser) like(x node) node {
	pattern, ok := p.literal("a pattern in quotes").(string)
	if !ok {
		p.wants("a pattern in quotes after LIKE")
	}
	escape := utf8.RuneError
	if p.take("ESCAPE") != "" {
		at := p.token.at
		text, _ := p.literal("a character in quotes").(string)
		if utf8.RuneCountInString(text) != 1 && p.err == nil {
			p.err = fault(at, "ESCAPE takes one character in quotes")
		}
		escape, _ = utf8.DecodeRuneInString(text)
	}
	return like{x, patternOf(pattern, escape)}
}

func (p *parser) literal(what string) any {
	t := p.token
	if t.kind != value {
		p.wants(what)
		return nil
	}
	p.step()
	return t.value
}

func (p *parser) factor() node {
	negative := false
	for {
		sign := p.take("+", "-")
		if sign == "" {
			break
		}
		negative = negative != (sign == "-")
	}
	x := p.primary()
	if negative {
		return binary{operations["-"], literal{int64(0)}, x}
	}
	return x
}

func (p *parser) primary() node {
	t := p.token
	switch {
	case t.kind == value:
		p.step()
		return literal{t.value}
	case t.kind == name:
		p.step()
		return field(t.text)
	case p.take("TRUE") != "":
		return literal{true}
	case p.take("FALSE") != "":
		return literal{false}
	case p.take("(") != "":
		x := p.condition()
		p.need(")")
		return x
	}
	p.wants("a value or a field's name")
	return literal{}
}
