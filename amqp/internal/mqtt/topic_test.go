package mqtt

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/understudy-mq/understudy/core/entry"
)

func TestTheSortedListMatchesAsEachFilterDoes(t *testing.T) {
	levels := func(words ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(words), 1, 4), func(l []string) string { return strings.Join(l, "/") })
	}
	rapid.Check(t, func(t *rapid.T) {
		var list subscriptions
		for _, name := range rapid.SliceOfN(levels("a", "ab", "a!", "*a", "$", "", "+", "+", "#"), 30, 60).Draw(t, "filters") {
			if _, _, err := parseFilter(name); err == nil {
				list.put(entry.Subscription{Name: name, Key: string(appendKey(nil, name))})
			}
		}
		topic := levels("a", "ab", "a!", "*a", "*", "#", "$", "").Draw(t, "topic")
		want := slices.DeleteFunc(slices.Clone(list), func(x *entry.Subscription) bool {
			return !filterMatches(x.Name, topic) || (strings.HasPrefix(topic, "$") && x.Name[0] != '$')
		})
		got := list.match(nil, 0, string(appendKey(nil, topic)))
		slices.SortFunc(got, func(a, b *entry.Subscription) int { return strings.Compare(a.Key, b.Key) })
		if !slices.Equal(got, want) {
			t.Fatalf("%d subscriptions match, want %d", len(got), len(want))
		}
	})
}
