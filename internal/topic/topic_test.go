package topic

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// model matches as section 4.7 of the standard says, with a regular expression.
func model(filter string) func(topic string) bool {
	pattern := strings.NewReplacer(`/#`, `(/.*)?`, `#`, `.*`, `\+`, `[^/]*`).Replace(regexp.QuoteMeta(filter))
	expression := regexp.MustCompile("(?s)^" + pattern + "$")
	wild := strings.HasPrefix(filter, "+") || filter == "#"
	return func(topic string) bool {
		return expression.MatchString(topic) && (!wild || !strings.HasPrefix(topic, "$"))
	}
}

func randomTopic(r *rand.Rand, more ...string) string {
	choices := append([]string{"a", "a!", "ab", "a.b", ".", "*", "", "$", "\x01", "é"}, more...)
	levels := make([]string, 1+r.IntN(4))
	for i := range levels {
		levels[i] = choices[r.IntN(len(choices))]
	}
	return strings.Join(levels, "/")
}

func TestMatchingAndSeekingAgreeWithTheModel(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var sorted []string
	for range 600 {
		sorted = append(sorted, Sortable(randomTopic(r)))
	}
	slices.Sort(sorted)
	sorted = slices.Compact(sorted)
	for range 400 {
		text, _, _ := strings.Cut(randomTopic(r, "+", "+", "+", "+", "#", "#"), "#/")
		f, matches := Filter{Text: text}, model(text)
		var want []string
		for _, at := range sorted {
			name := OfSortable(at)
			if f.Matches(name) != matches(name) {
				t.Fatalf("that %q matches %q is said to be %t", text, name, !matches(name))
			}
			if matches(name) {
				want = append(want, at)
			}
		}
		if got := seekAll(f, sorted); !slices.Equal(got, want) {
			t.Fatalf("a search for %q finds %q, want %q", text, got, want)
		}
	}
}

func seekAll(f Filter, sorted []string) (found []string) {
	for len(sorted) > 0 {
		next, more := f.Seek(sorted[0])
		if !more {
			break
		}
		if next == sorted[0] {
			found = append(found, next)
		}
		skipped, _ := slices.BinarySearch(sorted, next)
		sorted = sorted[max(skipped, 1):]
	}
	return found
}

func TestANarrowFilterMatchesOnlyTopicsThatItsKeyMatchesToo(t *testing.T) {
	for text, want := range map[string]bool{"a/+/c": false, "+/b.b/+": true, "a/+/#": true, "a/b/b/c": false} {
		if got := (Filter{Text: text, Narrow: true}).Matches("a/b.b/c"); got != want {
			t.Errorf("%q: %t, want %t", text, got, want)
		}
	}
}

func TestAShortenedKeyIsTextOfTheLongestLength(t *testing.T) {
	seen := map[string]bool{}
	for n := range 8 {
		for _, middle := range []string{"a", "b"} {
			half := strings.Repeat("\U0001f600", 50)
			key := RoutingKey("site/" + strings.Repeat("x", n) + half + middle + half + strings.Repeat("y", n) + "/state")
			kept := strings.HasPrefix(key, "site.") && strings.HasSuffix(key, ".state")
			if len(key) != KeyBytesMax || !utf8.ValidString(key) || !kept || seen[key] {
				t.Errorf("the key is %q", key)
			}
			seen[key] = true
		}
	}
}

func TestAnAnnotatedTopicMustBelongToTheRoutingKey(t *testing.T) {
	const head = "\x01\x00arrival!"
	for value, want := range map[string]string{
		head + "\x00\x05a/b.c\x00": "a/b.c",
		head + "\x00\x05a/x.c\x00": "a/b/c",
		head + "\x00\x00\x00":      "a/b/c",
		head + "\xff\xffa":         "a/b/c",
		"":                         "a/b/c",
	} {
		if got := Annotated("a.b.c", []byte(value)); got != want {
			t.Errorf("%q has the topic %q, want %q", value, got, want)
		}
	}
}
