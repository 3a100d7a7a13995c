package pattern

import (
	"math"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
)

func TestEvaluateAgreesWithRegexp(t *testing.T) {
	parts := []string{"a", "b", "ab", ".", "^", "$", "*", "+", "?", "|", "(", ")",
		"(?i)", "(?m)", "(?s)", "[ab]", "[^a]", `\b`, `\B`, "{2}",
		"{0,2}", "\n", "é", `\x{FFFD}`, `\pL`, "(a|b)", "(?:a?)"}
	letters := []string{"a", "b", "A", " ", "\n", "é", "\xff"}
	random := rand.New(rand.NewPCG(1, 2))
	draw := func(from []string, limit int) (text string) {
		for range random.IntN(limit) {
			text += from[random.IntN(len(from))]
		}
		return text
	}
	for range 5000 {
		text := draw(parts, 7)
		want, err := regexp.Compile(text)
		if err != nil {
			continue
		}
		p, err := Compile(text)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		for range 10 {
			name := draw(letters, 6)
			got, steps := p.Evaluate(name, math.MaxInt)
			if got != want.MatchString(name) || got != p.MatchString(name) {
				t.Fatalf("%q on %q: %v", text, name, got)
			}
			if _, again := p.Evaluate(name, math.MaxInt); again != steps || steps > stepsMatch+(p.Size()+1)*(len(name)+2) {
				t.Fatalf("%q on %q: %d steps, then %d", text, name, steps, again)
			}
		}
	}
}

// Replicas must count alike, so a Go release that compiles patterns differently must be noticed.
func TestStepCountsDoNotChange(t *testing.T) {
	for text, want := range map[string]int{
		`^orders\.`:                         20,
		`.*`:                                7,
		`^(orders|stock)\.[a-z]{2,8}\.\d+$`: 41,
		`(?i)EU|us`:                         46,
		`^(?!amq\.).*`:                      264,
	} {
		p, err := Compile(text)
		if err != nil {
			t.Fatal(err)
		}
		if matches, steps := p.Evaluate("orders.eu.17", math.MaxInt); !matches || steps != want {
			t.Errorf("%s: matches %v in %d steps, want %d", text, matches, steps, want)
		}
	}
}

func TestAnOversizedPatternIsReadButNotAccepted(t *testing.T) {
	p, err := Compile(strings.Repeat("(?:.?){1000}", 85) + "!")
	if err != nil {
		t.Fatal(err)
	}
	if err := p.CheckSize(); err == nil || !strings.Contains(err.Error(), "10000") {
		t.Errorf("CheckSize: %v", err)
	}
	if matches, steps := p.Evaluate(strings.Repeat("q", 41), math.MaxInt); matches || steps > 10 {
		t.Errorf("a name without the literal: matches %v in %d steps", matches, steps)
	}
	if matches, steps := p.Evaluate(strings.Repeat("q", 200)+"!", 1000); matches || steps > 1000+2*p.Size() {
		t.Errorf("beyond the limit: matches %v in %d steps", matches, steps)
	}
}
