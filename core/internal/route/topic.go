package route

import (
	"strings"
)

// node is a node in the trie of a topic exchange's binding patterns. '*' matches one word, and '#'
// any number. Words are separated by dots and may be empty; the empty key has no words.
//
// An edge has all the words up to the next branch or binding, so a pattern takes at most two nodes,
// however many words it has.
type node struct {
	bucket   bucket           // bindings whose pattern ends here
	words    map[string]*node // by the first word of the edge
	star     *node
	hash     *node
	parent   *node
	children []*node // all of them, in no particular order
	slot     int     // in parent.children
	edge     string  // the words from parent to here, each after a dot
	step     uint64  // identifies the last word of a key at which routing visited the edge
	seen     uint64  // a bit for each place near the edge's end that was entered in that step
}

// firstWord returns the first word of a nonempty edge, or of the rest of one.
func firstWord(edge string) string {
	word, _, _ := strings.Cut(edge[1:], ".")
	return word
}

// endsWord reports whether a word of an edge ends after n bytes.
func endsWord(edge string, n int) bool { return n == len(edge) || edge[n] == '.' }

// commonWords returns the length of the words with which two edges both begin.
func commonWords(a, b string) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	if endsWord(a, n) && endsWord(b, n) {
		return n
	}
	return strings.LastIndexByte(a[:n], '.')
}

// insert returns the trie node for a pattern, and creates it if necessary. Edges are copied, so that
// a short one does not keep the memory of a long pattern.
func (n *node) insert(pattern string) *node {
	if pattern == "" {
		return n
	}
	for rest := "." + strings.Join(normal(pattern), "."); rest != ""; rest = rest[len(n.edge):] {
		c := n.child(firstWord(rest))
		if c == nil {
			return n.attach(new(node), strings.Clone(rest))
		}
		if common := commonWords(c.edge, rest); common < len(c.edge) {
			branch := n.attach(new(node), strings.Clone(c.edge[:common]))
			branch.attach(c, strings.Clone(c.edge[common:]))
			c = branch
		}
		n = c
	}
	return n
}

func (n *node) child(word string) *node {
	switch word {
	case "*":
		return n.star
	case "#":
		return n.hash
	}
	return n.words[word]
}

// attach makes c a child of n, in place of any whose edge has the same first word. It returns c.
func (n *node) attach(c *node, edge string) *node {
	if old := n.child(firstWord(edge)); old != nil {
		old.detach()
	}
	c.parent = n
	c.edge = edge
	c.slot = len(n.children)
	n.children = append(n.children, c)
	n.setChild(firstWord(edge), c)
	return c
}

// detach removes n from its parent's children.
func (n *node) detach() {
	up := n.parent
	last := len(up.children) - 1
	up.children[n.slot] = up.children[last]
	up.children[n.slot].slot = n.slot
	up.children[last] = nil
	up.children = up.children[:last]
	up.setChild(firstWord(n.edge), nil)
}

// setChild replaces the child whose edge begins with a word. nil removes it.
func (n *node) setChild(word string, c *node) {
	switch {
	case word == "*":
		n.star = c
	case word == "#":
		n.hash = c
	case c == nil:
		delete(n.words, word)
	case n.words == nil:
		n.words = map[string]*node{word: c}
	default:
		n.words[word] = c
	}
}

// prune removes n, and then its parent, unless they have bindings or are branches.
func (n *node) prune() {
	if n.parent == nil || len(n.bucket.list) > 0 {
		return
	}
	switch len(n.children) {
	case 0:
		n.detach()
		n.parent.prune()
	case 1:
		n.parent.attach(n.children[0], n.edge+n.children[0].edge)
	}
}

// normal splits a pattern into words, and rewrites each run of wildcards that contains '#' as its
// stars followed by one '#'. The meaning is unchanged, but "#.#.#" becomes one word instead of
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
