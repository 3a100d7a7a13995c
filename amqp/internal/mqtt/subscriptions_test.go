package mqtt

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/topic"
)

func TestTheSortedListsMatchAsEachFilterDoes(t *testing.T) {
	levels := func(words ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(words), 1, 4), func(l []string) string { return strings.Join(l, "/") })
	}
	rapid.Check(t, func(t *rapid.T) {
		name := levels("a", "ab", "a!", "a.a", "*a", "*", "+", "#", "$", "").Draw(t, "topic")
		key := strings.ReplaceAll(name, "/", ".")
		var list subscriptions
		byTopic, byKey := map[string]bool{}, map[string]bool{}
		filters := rapid.SliceOfN(levels("a", "ab", "a!", "a.a", "*a", "*", "$", "", "+", "+", "#"), 30, 60)
		for _, filter := range filters.Draw(t, "filters") {
			if _, _, err := parseFilter(filter); err == nil {
				list.put(entry.Subscription{Name: filter, Key: topic.Key(filter)})
				byTopic[filter] = topic.Filter{Text: filter}.Matches(name)
				byKey[filter] = topic.KeyMatches(topic.Key(filter), key)
			}
		}
		wantMatches(t, list.matchTopic(nil, name), byTopic)
		wantMatches(t, list.matchKey(nil, key), byKey)
	})
}

func wantMatches(t *rapid.T, found []*entry.Subscription, matches map[string]bool) {
	var got, want []string
	for _, x := range found {
		got = append(got, x.Name)
	}
	for filter, ok := range matches {
		if ok {
			want = append(want, filter)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("%q match, want %q", got, want)
	}
}
