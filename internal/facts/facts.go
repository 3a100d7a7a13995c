package facts

import (
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Table has the expected result of each situation.
type Table map[string]string

// Reporter is the part of a test that reports failures.
type Reporter interface {
	Helper()
	Errorf(format string, args ...any)
}

// Check reports each row for which try returns another result.
func (table Table) Check(t Reporter, try func(situation string) string) {
	t.Helper()
	for _, situation := range slices.Sorted(maps.Keys(table)) {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(table[situation]), `\.\.\.`, ".*")
		if got := try(situation); !regexp.MustCompile("(?s)^" + pattern + "$").MatchString(got) {
			t.Errorf("given %q: want %q, got %q", situation, table[situation], got)
		}
	}
}

// Result joins the parts of a result with spaces. It leaves out nil and empty parts.
func Result(parts ...any) string {
	var texts []string
	for _, part := range parts {
		if text := fmt.Sprint(part); part != nil && text != "" {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, " ")
}

// If returns the Result of the parts if a condition holds, and "" otherwise.
func If(holds bool, parts ...any) string {
	if !holds {
		return ""
	}
	return Result(parts...)
}

// Words returns the words of a situation, each with the value after its "=", if any.
func Words(situation string) iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for field := range strings.FieldsSeq(situation) {
			if word, value, _ := strings.Cut(field, "="); !yield(word, Value(value)) {
				return
			}
		}
	}
}

// Value is the value of a word.
type Value string

// Number parses a number.
func (v Value) Number() uint64 { return must(strconv.ParseUint(string(v), 10, 64)) }

// Numbers parses numbers with commas between them.
func (v Value) Numbers() (list []uint64) {
	for part := range strings.FieldsFuncSeq(string(v), func(r rune) bool { return r == ',' }) {
		list = append(list, Value(part).Number())
	}
	return list
}

// Duration parses a duration.
func (v Value) Duration() time.Duration { return must(time.ParseDuration(string(v))) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
