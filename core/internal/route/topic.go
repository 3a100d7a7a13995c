package route

import (
	"bytes"
	"strings"
)

// node is a node in the trie of a topic exchange's binding patterns, with one edge per word. '*'
// matches one word, and '#' any number. Words are separated by dots and may be empty; the empty key
// has no words.
type node struct {
	bucket bucket // bindings whose pattern ends here
	words  map[string]*node
	star   *node
	hash   *node
	isHash bool // a '#' node, which stays active after any word
	parent *node
	word   string // the label of the edge from parent
	step   uint64 // identifies the last word of a key at which routing visited the node
}

// insert returns the trie node for a pattern, and creates it if necessary.
func (n *node) insert(pattern string) *node {
	for _, w := range normal(pattern) {
		n = n.child(w)
	}
	return n
}

func (n *node) child(word string) *node {
	at := &n.star
	switch word {
	case "*":
	case "#":
		at = &n.hash
	default:
		c := n.words[word]
		if c == nil {
			if n.words == nil {
				n.words = make(map[string]*node)
			}
			c = &node{parent: n, word: word}
			n.words[word] = c
		}
		return c
	}
	if *at == nil {
		*at = &node{parent: n, word: word, isHash: word == "#"}
	}
	return *at
}

// prune removes n and its ancestors for as long as they have no bindings and no children.
func (n *node) prune() {
	for n.parent != nil && len(n.bucket.list) == 0 && len(n.words) == 0 && n.star == nil && n.hash == nil {
		up := n.parent
		switch n {
		case up.star:
			up.star = nil
		case up.hash:
			up.hash = nil
		default:
			delete(up.words, n.word)
		}
		n = up
	}
}

// normal splits a pattern into words, and rewrites each run of wildcards that contains '#' as its
// stars followed by one '#'. The meaning is unchanged, but "#.#.#" becomes one trie node instead of
// many that must all be tried.
func normal(pattern string) []string {
	if pattern == "" {
		return nil
	}
	words := strings.Split(pattern, ".")
	out, hash := words[:0], false
	for _, w := range words {
		if w == "#" {
			hash = true
			continue
		}
		if hash && w != "*" {
			out, hash = append(out, "#"), false
		}
		out = append(out, w)
	}
	if hash {
		out = append(out, "#")
	}
	return out
}

// topicWalk matches all patterns at once, word by word. For each word it visits only the nodes that
// match the key so far. Its slices are reused.
type topicWalk struct {
	here, next []*node
	before     []*node // the nodes that matched before the current level of a topic
	step       uint64
}

// match returns the nodes whose patterns match key, and the steps that it took. It stops beyond
// limit. The slice is good until the next call.
func (t *topicWalk) match(root *node, key []byte, limit int) (nodes []*node, steps int) {
	t.next = t.next[:0]
	t.step++
	t.enter(root)
	t.here, t.next = t.next, t.here[:0]
	steps = stepsLookup + len(key)/bytesPerStep
	for more := len(key) > 0; more && len(t.here) > 0; {
		var word []byte
		word, key, more = bytes.Cut(key, dot)
		steps += len(t.here) * (stepsNode + len(word)/bytesPerStep)
		if steps > limit {
			return nil, steps
		}
		t.step++
		for _, n := range t.here {
			t.advance(n, word)
		}
		t.here, t.next = t.next, t.here[:0]
	}
	return t.here, steps
}

var dot = []byte{'.'}

func (t *topicWalk) advance(n *node, word []byte) {
	if n.isHash {
		t.enter(n)
	}
	t.enter(n.star)
	t.enter(n.words[string(word)])
}

// enter adds the trie node n to those that match the key so far, with the '#' nodes reachable from
// it without consuming a word.
func (t *topicWalk) enter(n *node) {
	for ; n != nil && n.step != t.step; n = n.hash {
		n.step = t.step
		t.next = append(t.next, n)
	}
}
