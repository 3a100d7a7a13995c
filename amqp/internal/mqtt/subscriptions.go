package mqtt

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/topic"
)

// subscriptions is the sender's copy of a session's subscriptions.
type subscriptions struct{ byFilter, byKey patterns }

func (s *subscriptions) put(x entry.Subscription) {
	s.byFilter.put(pattern{topic.FilterOf(x.Name), &x})
	s.byKey.put(pattern{x.Key, &x})
}

func (s *subscriptions) remove(x *entry.Subscription) {
	s.byFilter.remove(pattern{topic.FilterOf(x.Name), x})
	s.byKey.remove(pattern{x.Key, x})
}

// matchTopic appends the subscriptions whose filters match a topic.
func (s *subscriptions) matchTopic(found []*entry.Subscription, name string) []*entry.Subscription {
	return s.byFilter.match(found, syntax{separator: "/", single: "+"}, 0, name)
}

// matchKey appends the subscriptions whose keys match a routing key.
func (s *subscriptions) matchKey(found []*entry.Subscription, key string) []*entry.Subscription {
	return s.byKey.match(found, syntax{separator: ".", single: "*"}, 0, key)
}

// pattern is the filter or the key of a subscription.
type pattern struct {
	text         string
	subscription *entry.Subscription
}

// syntax has a pattern's separator of levels, and its wildcard for a single level.
type syntax struct{ separator, single string }

// patterns is sorted by text, and then by the subscriptions' names. The patterns with a common prefix
// are adjacent, so the list serves as a trie.
type patterns []pattern

func (l patterns) search(x pattern) (at int, ok bool) {
	return slices.BinarySearchFunc(l, x, func(a, b pattern) int {
		return cmp.Or(strings.Compare(a.text, b.text), strings.Compare(a.subscription.Name, b.subscription.Name))
	})
}

func (l *patterns) put(x pattern) {
	if at, ok := l.search(x); ok {
		(*l)[at] = x
	} else {
		*l = slices.Insert(*l, at, x)
	}
}

func (l *patterns) remove(x pattern) {
	if at, ok := l.search(x); ok {
		*l = slices.Delete(*l, at, at+1)
	}
}

// continuing returns the patterns that continue with text. All patterns of l agree in their first
// offset bytes.
func (l patterns) continuing(offset int, text string) patterns {
	l = l[sort.Search(len(l), func(i int) bool { return l[i].text[offset:] >= text }):]
	return l[:sort.Search(len(l), func(i int) bool { return !strings.HasPrefix(l[i].text[offset:], text) })]
}

func (l patterns) appendTo(found []*entry.Subscription) []*entry.Subscription {
	for _, x := range l {
		found = append(found, x.subscription)
	}
	return found
}

// match appends the subscriptions whose patterns, from offset on, match the rest of a name. A leading
// wildcard does not match a name that starts with '$'.
func (l patterns) match(found []*entry.Subscription, in syntax, offset int, name string) []*entry.Subscription {
	if len(l) == 0 {
		return found
	}
	level, rest, continues := strings.Cut(name, in.separator)
	wants := make([]string, 0, 2)
	if level != in.single && level != "#" {
		wants = append(wants, level)
	}
	if offset > 0 || !strings.HasPrefix(name, "$") {
		found = l.continuing(offset, "#").appendTo(found)
		wants = append(wants, in.single)
	}
	for _, want := range wants {
		same := l.continuing(offset, want)
		end := offset + len(want)
		longer := same.continuing(end, in.separator)
		if continues {
			found = longer.match(found, in, end+1, rest)
			continue
		}
		for ; len(same) > 0 && len(same[0].text) == end; same = same[1:] {
			found = append(found, same[0].subscription)
		}
		found = longer.continuing(end+1, "#").appendTo(found)
	}
	return found
}
