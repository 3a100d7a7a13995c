package namefilter

import (
	"errors"
	"strings"
	"testing"
)

func TestAFilterStopsAtItsWorkLimitButNotForManyNames(t *testing.T) {
	name := strings.Repeat("q", 40)
	for text, want := range map[string]error{
		strings.Repeat("(?:.?){1000}", 4) + "[!?]": errFilterWork,
		`^(?!x)(?:q|q|(q))*\1[!?]`:                 errBacktracking,
		"^(orders|billing)[.].*":                   nil,
	} {
		f, err := New(text)
		if err != nil {
			t.Fatal(err)
		}
		for range 10_000 {
			f.Matches(name)
		}
		if !errors.Is(f.Err(), want) {
			t.Errorf("%.30q: got %v, want %v", text, f.Err(), want)
		}
	}
}
