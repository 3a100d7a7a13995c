package selector

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ErlangArgument is the argument of a binding in which RabbitMQ's JMS client sends a compiled selector.
const ErlangArgument = "rjms_erlang_selector"

// erlangBytesMax limits a compiled selector, which is longer than its source.
const erlangBytesMax = 4 * LengthMax

// erlangForms has the SQL for each operator, by its name and its number of operands.
var erlangForms = map[string]string{
	"not/1": "NOT %s", "-/1": "-%s", "+/1": "+%s", "is_null/1": "%s IS NULL", "not_null/1": "%s IS NOT NULL",
	"and/2": "%s AND %s", "or/2": "%s OR %s", "in/2": "%s IN %s", "not_in/2": "%s NOT IN %s",
	"=/2": "%s=%s", "<>/2": "%s<>%s", "</2": "%s<%s", ">/2": "%s>%s", "<=/2": "%s<=%s", ">=/2": "%s>=%s",
	"+/2": "%s+%s", "-/2": "%s-%s", "*/2": "%s*%s",
	"//2":       "%s*1.0/%s", // RabbitMQ keeps the fraction when it divides integers
	"between/3": "%s BETWEEN %s AND %s", "not_between/3": "%s NOT BETWEEN %s AND %s",
	"like/2": "%s LIKE %s", "not_like/2": "%s NOT LIKE %s",
	"like/3": "%s LIKE %s ESCAPE %s", "not_like/3": "%s NOT LIKE %s ESCAPE %s",
}

var errErlang = errors.New("invalid selector: it is too deep, or is not an Erlang term from RabbitMQ's JMS client")

// ParseErlang reads a compiled selector, such as {'=',{'ident',<<"colour">>},<<"red">>}.
func ParseErlang(text string) (*Selector, error) {
	if len(text) > erlangBytesMax {
		return nil, fault(erlangBytesMax, "it has %d bytes, and the limit is %d", len(text), erlangBytesMax)
	}
	r := erlangReader{text: strings.Trim(text, erlangSpaces)}
	sql := r.term(0)
	if r.next() != "." || r.text != "" || r.failed {
		return nil, errErlang
	}
	s, err := Parse(sql)
	if err == nil {
		s.onlyHeaders = true
	}
	return s, err
}

// OnlyHeaders reports whether names such as JMSType mean headers, and not properties. RabbitMQ's JMS
// client sends them that way.
func (s *Selector) OnlyHeaders() bool { return s.onlyHeaders }

// erlangReader translates a term into SQL.
type erlangReader struct {
	text   string // the part that is not read yet
	failed bool
}

// next consumes a token. It returns "" after the last one, and after a failure.
func (r *erlangReader) next() string {
	length := erlangTokenLength(r.text)
	if length == 0 || r.failed {
		return r.fail()
	}
	token := r.text[:length]
	r.text = strings.TrimLeft(r.text[length:], erlangSpaces)
	return token
}

const erlangSpaces = " \t\r\n"

// erlangTokenLength measures the binary, atom, number or punctuation at the start of text. It returns
// 0 if there is none.
func erlangTokenLength(text string) int {
	switch {
	case text == "":
		return 0
	case strings.HasPrefix(text, `<<"`):
		return binaryLength(text)
	case text[0] == '\'':
		if atom, _, closed := strings.Cut(text[1:], "'"); closed {
			return len(atom) + len("''")
		}
		return 0
	case strings.IndexByte("{}[],.", text[0]) >= 0:
		return 1
	}
	if end := strings.IndexAny(text, ",}]"+erlangSpaces); end >= 0 {
		return end
	}
	return len(strings.TrimSuffix(text, "."))
}

// binaryLength measures the token such as <<"red">> at the start of text. It returns 0 if that is malformed.
func binaryLength(text string) int {
	for at := len(`<<"`); at < len(text); at++ {
		switch rest := text[at:]; {
		case strings.HasPrefix(rest, `">>`):
			return at + len(`">>`)
		case strings.HasPrefix(rest, `\"`), strings.HasPrefix(rest, `\\`):
			at++
		case rest[0] == '"', rest[0] == '\\':
			return 0
		}
	}
	return 0
}

func (r *erlangReader) fail() string {
	r.failed = true
	return ""
}

func (r *erlangReader) term(depth int) string {
	switch token := r.next(); {
	case token == "" || depth > depthMax:
		return r.fail()
	case token == "{":
		return r.operation(depth)
	case token == "[":
		first := r.term(depth + 1)
		return "(" + strings.Join(append([]string{first}, r.rest(depth, "]")...), ",") + ")"
	case strings.HasPrefix(token, `<<"`):
		return quoteBinary(token, "'")
	case strings.Trim(token, "'") == "true", strings.Trim(token, "'") == "false", strings.Trim(token, "'") == "no_escape":
		return strings.Trim(token, "'")
	case isDigit(rune(token[len(token)-1])):
		if _, err := strconv.ParseFloat(token, 64); err == nil {
			return token
		}
	}
	return r.fail()
}

// rest reads the terms that each follow a comma, and the closing bracket.
func (r *erlangReader) rest(depth int, bracket string) (terms []string) {
	token := r.next()
	for ; token == ","; token = r.next() {
		terms = append(terms, r.term(depth+1))
	}
	if token != bracket {
		r.fail()
	}
	return terms
}

// operation reads a tuple after its opening brace.
func (r *erlangReader) operation(depth int) string {
	operator := strings.Trim(r.next(), "'")
	if operator == "ident" {
		return r.identifier()
	}
	var operands []any
	for _, operand := range r.rest(depth, "}") {
		if operand != "no_escape" {
			operands = append(operands, operand)
		}
	}
	form, known := erlangForms[fmt.Sprintf("%s/%d", operator, len(operands))]
	if !known {
		return r.fail()
	}
	return "(" + fmt.Sprintf(form, operands...) + ")"
}

func (r *erlangReader) identifier() string {
	comma := r.next()
	name := r.next()
	if comma != "," || !strings.HasPrefix(name, `<<"`) || r.next() != "}" {
		return r.fail()
	}
	return quoteBinary(name, `"`)
}

var erlangEscapes = strings.NewReplacer(`\"`, `"`, `\\`, `\`)

// quoteBinary returns the text of a token such as <<"red">> between SQL's quotes.
func quoteBinary(token, quote string) string {
	text := erlangEscapes.Replace(token[len(`<<"`) : len(token)-len(`">>`)])
	return quote + strings.ReplaceAll(text, quote, quote+quote) + quote
}
