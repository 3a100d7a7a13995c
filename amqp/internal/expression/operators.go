package expression

import (
	"cmp"
	"math"
)

// operator is a binary SQL operator on int64, float64, bool or string values. Nil is SQL's unknown.
type operator func(a, b any) any

var operators = map[string]operator{
	"AND": logical(false), "OR": logical(true),
	"=":  known(func(a, b any) any { return equal(a, b) }),
	"<>": known(func(a, b any) any { return !equal(a, b) }),
	"!=": known(func(a, b any) any { return !equal(a, b) }),
	"<":  ordered(-1, -1), "<=": ordered(-1, 0), ">": ordered(1, 1), ">=": ordered(0, 1),
	"+": arithmetic(func(a, b int64) int64 { return a + b }, func(a, b float64) float64 { return a + b }),
	"-": arithmetic(func(a, b int64) int64 { return a - b }, func(a, b float64) float64 { return a - b }),
	"*": arithmetic(func(a, b int64) int64 { return a * b }, func(a, b float64) float64 { return a * b }),
	"/": func(a, b any) any {
		if x, y, ok := both(a, b, float); ok && y != 0 {
			return x / y
		}
		return nil
	},
	"%": func(a, b any) any {
		if x, y, ok := both(a, b, as[int64]); ok && y != 0 {
			return x % y
		}
		return nil
	},
}

func as[T any](v any) (T, bool) {
	x, ok := v.(T)
	return x, ok
}

func float(v any) (float64, bool) {
	if n, ok := v.(int64); ok {
		return float64(n), true
	}
	return as[float64](v)
}

func both[T any](a, b any, convert func(any) (T, bool)) (x, y T, ok bool) {
	x, isX := convert(a)
	y, isY := convert(b)
	return x, y, isX && isY
}

// logical returns SQL's three-valued OR if decisive is true, and AND if it is false.
func logical(decisive bool) operator {
	return func(a, b any) any {
		switch {
		case a == decisive || b == decisive:
			return decisive
		case a == !decisive && b == !decisive:
			return !decisive
		}
		return nil
	}
}

func not(v any) any {
	if is, ok := v.(bool); ok {
		return !is
	}
	return nil
}

func known(op operator) operator {
	return func(a, b any) any {
		if a == nil || b == nil {
			return nil
		}
		return op(a, b)
	}
}

// compare orders two numbers or two strings.
func compare(a, b any) (order int, ok bool) {
	if x, y, ok := both(a, b, as[int64]); ok {
		return cmp.Compare(x, y), true
	}
	if x, y, ok := both(a, b, float); ok {
		return cmp.Compare(x, y), !math.IsNaN(x) && !math.IsNaN(y)
	}
	x, y, ok := both(a, b, as[string])
	return cmp.Compare(x, y), ok
}

func equal(a, b any) bool {
	order, ok := compare(a, b)
	return (ok && order == 0) || a == b
}

func ordered(low, high int) operator {
	return known(func(a, b any) any {
		order, ok := compare(a, b)
		return ok && low <= order && order <= high
	})
}

func arithmetic(whole func(a, b int64) int64, inexact func(a, b float64) float64) operator {
	return func(a, b any) any {
		f, g, ok := both(a, b, float)
		if !ok {
			return nil
		}
		if x, y, ok := both(a, b, as[int64]); ok && math.Abs(inexact(f, g)) < 1<<62 {
			return whole(x, y)
		}
		return inexact(f, g)
	}
}
