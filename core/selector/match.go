package selector

import "unicode/utf8"

// Fields answers a message's field by its name: a bool, int64, float64 or string, or nil where it
// has none of a type that can be compared.
type Fields func(name string) any

// Matches says whether a message is one of those that the selector asks for.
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

// Decide is Evaluate, and also reports whether a LIKE reached its limit and counted as false.
func (s *Selector) Decide(of Fields) (matches bool, steps int, gaveUp bool) {
	x := &subject{field: of, steps: likeStepsMax}
	matches = s.root.value(x) == true
	return matches, stepsBase + 2*s.length + likeStepsMax - x.steps + x.textBytes/textBytesPerStep, x.steps == 0
}

const (
	stepsBase        = 10
	textBytesPerStep = 256
)

// subject is a message that a selector looks at, and how many steps all its LIKEs may still take.
type subject struct {
	field     Fields
	steps     int
	textBytes int // of the fields that were read: two long ones take time to compare
}

// node is a part of a selector. Its value is one of Fields; nil is what SQL calls unknown.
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

// value asks once what x is: nested ones would otherwise take twice the time for each level.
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

// operation makes one value of two.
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
	"+":  reckoned(func(a, b int64) any { return a + b }, func(a, b float64) float64 { return a + b }),
	"-":  reckoned(func(a, b int64) any { return a - b }, func(a, b float64) float64 { return a - b }),
	"*":  reckoned(func(a, b int64) any { return a * b }, func(a, b float64) float64 { return a * b }),
	"/":  reckoned(quotient, func(a, b float64) float64 { return a / b }),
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
	case isX && !x || isY && !y:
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

// compare orders two numbers; ok is false where one is none, or not a number at all.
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

// equals is false for values of types that cannot be equal.
func equals(a, b any) any {
	if a == nil || b == nil {
		return nil
	}
	order, ok := compare(a, b)
	return ok && order == 0 || !ok && isComparable(a, b) && a == b
}

// differs is false, too, for values of types that cannot be equal: JMS has it so.
func differs(a, b any) any {
	if a == nil || b == nil {
		return nil
	}
	order, ok := compare(a, b)
	return ok && order != 0 || !ok && isComparable(a, b) && a != b
}

// isComparable says whether both are texts, or both truths.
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

func reckoned(whole func(a, b int64) any, broken func(a, b float64) float64) operation {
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

// likeStepsMax bounds what all LIKEs of a selector do for a message.
const likeStepsMax = 50_000

// sign is one of a pattern of LIKE: a character, any one, or any number of any.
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

// matches goes back to the last % alone: what is between two of them is best found as early as it
// comes.
func (of *subject) matches(pattern []sign, text string) bool {
	at, from := 0, -1 // in the pattern, and behind its last %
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
			if at++; at == len(pattern) {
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
