package topic

import "strings"

// SharePrefix starts the name of a shared subscription, which is $share/GROUP/FILTER.
const SharePrefix = "$share/"

// Filter is a topic filter.
type Filter struct {
	Text string
	// Narrow restricts the filter to the topics whose keys also match its own key. A '+' then does not
	// reach the further words of a level with dots.
	Narrow bool
}

// FilterOf returns the text of the filter in a subscription's name.
func FilterOf(name string) string {
	filter, shared := strings.CutPrefix(name, SharePrefix)
	if shared {
		_, filter, _ = strings.Cut(filter, "/")
	}
	return filter
}

// CheckWildcards returns the rule that a filter's wildcards break, or "".
func CheckWildcards(filter string) string {
	for level := range strings.SplitSeq(filter, "/") {
		if len(level) > 1 && strings.ContainsAny(level, "+#") {
			return "a wildcard must be a whole level"
		}
	}
	if strings.Contains(filter, "#/") {
		return "# must be the last level"
	}
	return ""
}

// IsPlain reports whether the words and wildcards of the filter's key are those of the filter.
func (f Filter) IsPlain() bool { return !strings.ContainsAny(f.Text, ".*") }

// WideKey returns a binding key that matches the keys of all topics that the filter matches.
func (f Filter) WideKey() string { return Key(strings.ReplaceAll(f.Text, "+", "#")) }

// Matches reports whether the filter matches a topic.
func (f Filter) Matches(topic string) bool {
	if !matches(f.Text, topic, "/", "+") {
		return false
	}
	return !f.Narrow || !strings.Contains(topic, ".") || KeyMatches(Key(f.Text), Key(topic))
}

// matches compares a pattern and a name level by level. single is the wildcard for one level.
func matches(pattern, name, separator, single string) bool {
	if hides(pattern, name) {
		return false
	}
	for pattern != "#" {
		want, patternRest, patternContinues := strings.Cut(pattern, separator)
		level, nameRest, nameContinues := strings.Cut(name, separator)
		if want != single && want != level {
			return false
		}
		if !patternContinues || !nameContinues {
			return patternContinues == nameContinues || patternRest == "#"
		}
		pattern, name = patternRest, nameRest
	}
	return true
}

// hides reports whether a name starts with '$' and the pattern does not.
func hides(pattern, name string) bool {
	return strings.HasPrefix(name, "$") && !strings.HasPrefix(pattern, "$")
}

// Sortable returns a topic with NUL between its levels. No topic has that character, so this form
// sorts level by level, and the topics below a level are adjacent.
func Sortable(topic string) string { return strings.ReplaceAll(topic, "/", "\x00") }

// OfSortable is the inverse of Sortable.
func OfSortable(sortable string) string { return strings.ReplaceAll(sortable, "\x00", "/") }

// Seek returns the place at which a search of sorted topics for the filter continues from the topic
// at, or false if no match can follow. The result is at itself if that matches. Both are in the form
// of Sortable. Seek ignores Narrow.
func (f Filter) Seek(at string) (next string, ok bool) {
	if hides(f.Text, at) {
		return "%", true // the character after '$'
	}
	start := 0        // of the current level in at
	wildcardEnd := -1 // of the level that the last '+' has matched
	skipLevel := func() (string, bool) { return at[:max(wildcardEnd, 0)] + "\x01", wildcardEnd >= 0 }
	for want := range strings.SplitSeq(f.Text, "/") {
		if want == "#" {
			return at, true
		}
		if start > len(at) { // the topic has too few levels
			return at + "\x00", true
		}
		switch level, _, _ := strings.Cut(at[start:], "\x00"); {
		case want == "+":
			wildcardEnd = start + len(level)
			start = wildcardEnd + 1
		case level == want:
			start += len(level) + 1
		case level < want:
			return at[:start] + want, true
		default:
			return skipLevel()
		}
	}
	if start <= len(at) { // the topic has too many levels
		return skipLevel()
	}
	return at, true
}
