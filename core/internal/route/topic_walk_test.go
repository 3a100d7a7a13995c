package route

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// wordTrie is a trie with one node for each word, as the set of the paths to its nodes. Released
// versions count their steps in such a trie, and replicas must agree on the steps.
type wordTrie map[string]bool

func (w wordTrie) enter(places []string, path string) []string {
	for ; (path == "" || w[path]) && !slices.Contains(places, path); path += ".#" {
		places = append(places, path)
	}
	return places
}

func (w wordTrie) match(key []string) (places []string, steps int) {
	places = w.enter(nil, "")
	for _, word := range key {
		steps += len(places) * (stepsNode + len(word)/bytesPerStep)
		var next []string
		for _, path := range places {
			if strings.HasSuffix(path, ".#") {
				next = w.enter(next, path)
			}
			next = w.enter(next, path+".*")
			if word != "#" {
				next = w.enter(next, path+"."+word)
			}
		}
		places = next
	}
	return places, steps
}

func (n *node) count() int {
	if n == nil {
		return 0
	}
	sum := 1 + n.star.count() + n.hash.count()
	for _, c := range n.words {
		sum += c.count()
	}
	return sum
}

func randomWords(r *rand.Rand) []string {
	all := []string{"a", "ab", "", "*", "#", "#", "#a", strings.Repeat("long", 16)}
	words := make([]string, 2+r.IntN(5))
	for i := range words {
		words[i] = all[r.IntN(len(all))]
	}
	return words
}

func TestTheTrieHasTwoNodesForAPatternAndMatchesLikeOneWithANodeForEachWord(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var root node
	var walk topicWalk
	var bound []*binding
	for range 3000 {
		b := &binding{key: strings.Join(randomWords(r), ".")}
		root.insert(b.key).bucket.add(b)
		if bound = append(bound, b); len(bound) > 30 {
			bound[0].at.remove(bound[0])
			root.insert(bound[0].key).prune()
			bound = bound[1:]
		}
		model, ends := wordTrie{}, map[string]*bucket{}
		for _, b := range bound {
			path := ""
			for _, word := range normal(b.key) {
				path += "." + word
				model[path] = true
			}
			ends[path] = b.at
		}
		words := randomWords(r)
		key := strings.Join(words, ".")
		want, wantSteps := model.match(words)
		want = slices.DeleteFunc(want, func(path string) bool { return ends[path] == nil })
		got, steps := walk.match(&root, []byte(key), 1<<30)
		got = slices.DeleteFunc(got, func(n *node) bool { return len(n.bucket.list) == 0 })
		if !slices.EqualFunc(got, want, func(n *node, path string) bool { return &n.bucket == ends[path] }) {
			t.Fatalf("%q matches %d patterns, want %q in this order", key, len(got), want)
		}
		wantSteps += stepsLookup + len(key)/bytesPerStep
		if steps != wantSteps {
			t.Fatalf("%q takes %d steps, want %d", key, steps, wantSteps)
		}
		if nodes := root.count(); nodes > 2*len(bound) {
			t.Fatalf("%d patterns have %d nodes", len(bound), nodes)
		}
	}
}
