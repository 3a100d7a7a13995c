package facts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Record collects what happens in a situation.
type Record struct {
	mu               sync.Mutex
	events, returned []string
}

// Named returns a name with its values as one word, such as "end=5,10".
func Named(name string, values ...any) string {
	text := strings.Trim(Result(values...), "[]{}")
	return strings.TrimSuffix(name+"="+strings.ReplaceAll(text, " ", ","), "=")
}

// Note records an event.
func (r *Record) Note(name string, values ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, Named(name, values...))
}

// Returns records the results of a call in parentheses, or "(ok)" if they are all nil or empty.
func (r *Record) Returns(values ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.returned = append(r.returned, "("+cmp.Or(Result(values...), "ok")+")")
}

// Clear forgets everything.
func (r *Record) Clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events, r.returned = nil, nil
}

// Show returns the results of all calls, and then the distinct events and parts of a state that have one of the
// watched names. A name after a "#" stands for the number of such events.
func (r *Record) Show(watched string, state ...string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	parts := slices.Clone(r.returned)
	for word := range strings.FieldsSeq(watched) {
		name, counted := strings.CutPrefix(word, "#")
		found := slices.DeleteFunc(slices.Concat(r.events, state), func(e string) bool { return !strings.HasPrefix(e+"=", name+"=") })
		if counted {
			found = []string{fmt.Sprint(word, "=", len(found))}
		}
		slices.Sort(found)
		parts = append(parts, slices.Compact(found)...)
	}
	return strings.Join(parts, " ")
}
