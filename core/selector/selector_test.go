package selector

import (
	"strings"
	"testing"
	"time"
)

var fields = map[string]any{"n": int64(5), "f": 2.5, "s": "red", "t": true, "my.key": "dotted", "with space": int64(1), "JMSType": "car"}

func lookUp(name string) any { return fields[name] }

func TestSelectorsMatchAsJMSHasIt(t *testing.T) {
	for _, text := range []string{
		"n = 5", "n <> 4", "n >= 5 AND n <= 5", "n = 5.0", "f > 2", "f * 2 = n", "n / 2 = 2",
		"n - 2 * 2 = 1", "(n - 2) * 2 = 6", "-n = -5", "- - n = +5",
		"s = 'red'", "s <> 'it''s'", "t", "t = TRUE", "not (t = false)", "my.key = 'dotted'", `"with space" = 1`, "JMSType = 'car'",
		"n BETWEEN 1 AND 5", "n not between 6 and 7", "s IN ('blue', 'red')", "s NOT IN ('blue')",
		"s LIKE 'r%'", "s like '_e_'", "s NOT LIKE 'r'", "s LIKE '%r%e%d%'",
		"'a_b' LIKE 'a!_b' ESCAPE '!'", "'a%' LIKE 'a!%' ESCAPE '!'", "missing IS NULL", "n IS NOT NULL",
		"missing = 1 OR n = 5", "n = 0x5", "n = 5L", "f = 25e-1", "f = .25E+1",
		"NOT n = 4 AND NOT NOT s = 'red'", "n = 4 OR n = 3 AND t OR s = 'red'", "n=5 AND(t)",
	} {
		s, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if !s.Matches(lookUp) {
			t.Errorf("%s does not match", text)
		}
	}
}

func TestUnknownValuesAndMismatchedTypesDoNotMatch(t *testing.T) {
	for _, text := range []string{
		"missing = 1", "NOT missing = 1", "missing <> 1", "missing AND t", "missing NOT IN ('a')",
		"missing NOT LIKE 'a'", "missing + 1 = 1", "missing NOT BETWEEN 1 AND 2",
		"n = '5'", "n <> '5'", "s > 'a'", "t = 1", "s", "n", "n / 0 = 0", "s + 1 = 1",
		"n LIKE '5'", "'a%b' LIKE 'a!%' ESCAPE '!'", "t AND missing",
	} {
		s, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if s.Matches(lookUp) {
			t.Errorf("%s matches", text)
		}
	}
}

func TestAnInvalidSelectorIsRefusedWithItsPosition(t *testing.T) {
	for text, want := range map[string]string{
		"":                                   `character 1: expected a value or a field's name, found the end`,
		"n = ":                               `character 5: expected a value or a field's name, found the end`,
		"n == 5":                             `character 4: expected a value or a field's name, found "="`,
		"n = 5 t":                            `character 7: expected AND, OR or the end, found "t"`,
		"s = 'red":                           `character 5: the quote ' is not closed`,
		"n ! 5":                              `character 3: unexpected character '!'`,
		"n = 5.5.5":                          `character 5: 5.5.5 is not a number`,
		"n = 99999999999e999":                `out of range`,
		"n NOT 5":                            `expected BETWEEN, IN or LIKE`,
		"s IN 'a'":                           `expected (, found "a"`,
		"s LIKE 5":                           `expected a pattern in quotes`,
		"s LIKE 'a' ESCAPE 'ab'":             `ESCAPE takes one character`,
		"(n = 5":                             `expected ), found the end`,
		"\xff":                               `not UTF-8`,
		strings.Repeat("(", 200) + "t":       `less depth`,
		strings.Repeat("t AND ", 1000) + "t": `the limit is 4096`,
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: %v, want %s", text, err, want)
		}
	}
}

func TestAMatchEndsForEveryPattern(t *testing.T) {
	s, err := Parse("s LIKE '" + strings.Repeat("%a", 2000) + "b'")
	if err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("a", 1<<20)
	began := time.Now()
	if s.Matches(func(string) any { return long }) {
		t.Error("it matches")
	}
	if d := time.Since(began); d > 10*time.Second {
		t.Errorf("it took %v", d)
	}
}

func TestAFieldIsAskedForOnceForEachTimeThatItIsNamed(t *testing.T) {
	const depth = 20
	s, err := Parse(strings.Repeat("(", depth) + "n" + strings.Repeat(" BETWEEN 1 AND 9)", depth))
	if err != nil {
		t.Fatal(err)
	}
	asked := 0
	s.Matches(func(string) any {
		asked++
		return int64(5)
	})
	if asked != 1 {
		t.Errorf("it was asked for %d times", asked)
	}
}

func TestTheLikesOfASelectorShareTheirSteps(t *testing.T) {
	long := strings.Repeat("a", 1<<20)
	for text, want := range map[string]bool{"s LIKE 'a%'": true, "s LIKE '" + strings.Repeat("%a", 1000) + "b' OR s LIKE 'a%'": false} {
		s, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if s.Matches(func(string) any { return long }) != want {
			t.Errorf("%.20s: %v, want %v", text, !want, want)
		}
	}
}

func TestIdentifiersDoNotDependOnTheUnicodeVersion(t *testing.T) {
	for _, name := range []string{"größe", "\U000E0FFF", "a\u0660"} { // the second is unassigned in Unicode
		s, err := Parse(name + " = 1")
		if err != nil {
			t.Error(err)
		} else if !s.Matches(func(asked string) any { return map[string]any{name: int64(1)}[asked] }) {
			t.Errorf("%q is not asked for", name)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"n = 5 AND s LIKE 'a%' ESCAPE '!'", "a IN ('b') OR NOT c BETWEEN -1 AND 0x5", `"q" IS NULL`} {
		f.Add(text)
	}
	f.Fuzz(func(_ *testing.T, text string) {
		if s, err := Parse(text); err == nil {
			s.Matches(lookUp)
		}
	})
}
