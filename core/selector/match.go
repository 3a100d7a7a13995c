package selector

import "unicode/utf8"

// Fields returns a message's field by name, as a bool, int64, float64 or string. It returns nil if
// the field is missing or has another type.
type Fields func(name string) any

// Matches reports whether a message satisfies the selector.
func (s *Selector) Matches(of Fields) bool {
	matches, _ := s.Evaluate(of)
	return matches
}

// Evaluate is Matches, and also returns the work done, in steps of about 10 ns. The count depends
// on the selector and the fields alone.
func (s *Selector) Evaluate(of Fields) (matches bool, steps int) {
	matches, steps, _ = s.Decide(of)
	return matches, steps
}

// Decide evaluates the selector for a message like Evaluate, and also reports whether a LIKE
// reached its work limit and was taken as false.
func (s *Selector) Decide(of Fields) (matches bool, steps int, gaveUp bool) {
	x := &subject{field: of, steps: likeStepsMax}
	matches = s.root.value(x) == true
	return matches, stepsBase + 2*s.length + likeStepsMax - x.steps + x.textBytes/textBytesPerStep, x.steps == 0
}

const (
	stepsBase        = 10
	textBytesPerStep = 256
)

// subject is the message being evaluated, and the steps that remain for the selector's LIKE
// operators.
type subject struct {
	field     Fields
	steps     int
	textBytes int // total length of the strings read, which is charged because comparing them takes time
}

// node is a subexpression of a selector. Its value has one of the types of Fields; nil is SQL's
// unknown.
type node interface{ value(of *subject) any }

type (
	literal struct{ is any }
	field   string
	not     struct{ x node }
	isNull  struct {
		x       node
		negated bool
	}
	in struct {
		of   node
		list []any
	}
	like struct {
		x       node
		pattern []sign
	}
	binary struct {
		operation
		a, b node
	}
	between struct{ x, low, high node }
)

func (x literal) value(*subject) any   { return x.is }
func (x isNull) value(of *subject) any { return (x.x.value(of) == nil) != x.negated }
func (x binary) value(of *subject) any { return x.operation(x.a.value(of), x.b.value(of)) }

func (x field) value(of *subject) any {
	value := of.field(string(x))
	if text, ok := value.(string); ok {
		of.textBytes += len(text)
	}
	return value
}

// value evaluates the operand only once, or nested BETWEENs would take exponential time.
func (x between) value(of *subject) any {
	value := x.x.value(of)
	return and(notLess(value, x.low.value(of)), notMore(value, x.high.value(of)))
}

func (x not) value(of *subject) any {
	if is, ok := x.x.value(of).(bool); ok {
		return !is
	}
	return nil
}

func (x in) value(of *subject) any {
	value := x.of.value(of)
	if value == nil {
		return nil
	}
	for _, y := range x.list {
		if equals(value, y) == true {
			return true
		}
	}
	return false
}

// operation is a binary operator.
type operation func(a, b any) any

var (
	notLess = ordered(func(order int) bool { return order >= 0 })
	notMore = ordered(func(order int) bool { return order <= 0 })
)

var operations = map[string]operation{
	"AND": and, "OR": or, "=": equals, "<>": differs,
	"<":  ordered(func(order int) bool { return order < 0 }),
	"<=": notMore,
	">":  ordered(func(order int) bool { return order > 0 }),
	">=": notLess,
	"+":  arithmetic(func(a, b int64) any { return a + b }, func(a, b float64) float64 { return a + b }),
	"-":  arithmetic(func(a, b int64) any { return a - b }, func(a, b float64) float64 { return a - b }),
	"*":  arithmetic(func(a, b int64) any { return a * b }, func(a, b float64) float64 { return a * b }),
	"/":  arithmetic(quotient, func(a, b float64) float64 { return a / b }),
}

func quotient(a, b int64) any {
	if b == 0 {
		return nil
	}
	return a / b
}

func and(a, b any) any {
	x, isX := a.(bool)
	y, isY := b.(bool)
	switch {
	case (isX && !x) || (isY && !y):
		return false
	case isX && isY:
		return true
	}
	return nil
}

func or(a, b any) any {
	x, isX := a.(bool)
	y, isY := b.(bool)
	switch {
	case x || y:
		return true
	case isX && isY:
		return false
	}
	return nil
}

// compare orders two numbers. ok is false if either is not numeric, or is NaN.
func compare(a, b any) (order int, ok bool) {
	x, isX := a.(int64)
	y, isY := b.(int64)
	if isX && isY {
		return orderOf(x, y)
	}
	f, isF := float(a)
	g, isG := float(b)
	if !isF || !isG {
		return 0, false
	}
	return orderOf(f, g)
}

func orderOf[T int64 | float64](a, b T) (order int, ok bool) {
	switch {
	case a < b:
		return -1, true
	case a > b:
		return 1, true
	}
	return 0, a == b
}

func float(a any) (float64, bool) {
	switch x := a.(type) {
	case int64:
		return float64(x), true
	case float64:
		return x, true
	}
	return 0, false
}

// equals implements =, which is false for values of incompatible types.
func equals(a, b any) any {
	if a == nil || b == nil {
		return nil
	}
	order, ok := compare(a, b)
	return (ok && order == 0) || (!ok && isComparable(a, b) && a == b)
}

// differs implements <>. As JMS requires, it is also false for values of incompatible types.
func differs(a, b any) any {
	if a == nil || b == nil {
		return nil
	}
	order, ok := compare(a, b)
	return (ok && order != 0) || (!ok && isComparable(a, b) && a != b)
}

// isComparable reports whether both values are strings, or both are booleans.
func isComparable(a, b any) bool {
	switch a.(type) {
	case string:
		_, ok := b.(string)
		return ok
	case bool:
		_, ok := b.(bool)
		return ok
	}
	return false
}

func ordered(is func(order int) bool) operation {
	return func(a, b any) any {
		if a == nil || b == nil {
			return nil
		}
		order, ok := compare(a, b)
		return ok && is(order)
	}
}

func arithmetic(whole func(a, b int64) any, broken func(a, b float64) float64) operation {
	return func(a, b any) any {
		x, isX := a.(int64)
		y, isY := b.(int64)
		if isX && isY {
			return whole(x, y)
		}
		f, isF := float(a)
		g, isG := float(b)
		if !isF || !isG {
			return nil
		}
		return broken(f, g)
	}
}

// likeStepsMax limits the total work of a selector's LIKE operators on one message.
const likeStepsMax = 50_000

// sign is an element of a LIKE pattern: a literal character, _ or %.
type sign struct {
	is   rune
	what uint8
}

const (
	exactly uint8 = iota
	anyOne
	anyMany
)

func patternOf(text string, escape rune) (pattern []sign) {
	escaped := false
	for _, r := range text {
		switch {
		case escaped:
			escaped = false
			pattern = append(pattern, sign{is: r})
		case r == escape && escape != utf8.RuneError:
			escaped = true
		case r == '%':
			pattern = append(pattern, sign{what: anyMany})
		case r == '_':
			pattern = append(pattern, sign{what: anyOne})
		default:
			pattern = append(pattern, sign{is: r})
		}
	}
	return pattern
}

func (x like) value(of *subject) any {
	value := x.x.value(of)
	text, ok := value.(string)
	if value == nil {
		return nil
	}
	return ok && of.matches(x.pattern, text)
}

// matches evaluates a LIKE pattern. It backtracks only to the last %, because the earliest match of
// the text between two is always sufficient.
func (of *subject) matches(pattern []sign, text string) bool {
	at, from := 0, -1 // positions in the pattern: the current one, and the one after the last %
	back := ""
	for ; of.steps > 0; of.steps-- {
		if text == "" {
			for at < len(pattern) && pattern[at].what == anyMany {
				at++
			}
			return at == len(pattern)
		}
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case at < len(pattern) && pattern[at].what == anyMany:
			at++
			if at == len(pattern) {
				return true
			}
			from, back = at, text
		case at < len(pattern) && (pattern[at].what == anyOne || pattern[at].is == r):
			at++
			text = text[size:]
		case from < 0:
			return false
		default:
			_, size = utf8.DecodeRuneInString(back)
			back = back[size:]
			at, text = from, back
		}
	}
	return false
}
