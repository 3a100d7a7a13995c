package route

import (
	"bytes"
	"strings"
)

// place is a position in the trie after some word of a node's edge. The zero value is no place.
type place struct {
	node *node
	left int // bytes of the edge after the place; 0 at the node itself
}

// after returns the place after the next word of the edge, if that is the given word.
func (p place) after(word []byte) place {
	rest := p.node.edge[len(p.node.edge)-p.left+1:]
	if len(rest) < len(word) || !endsWord(rest, len(word)) || rest[:len(word)] != string(word) {
		return place{}
	}
	return place{p.node, len(rest) - len(word)}
}

// toward returns the place after a word. If p is a node, child is its child for that word, or nil.
func (p place) toward(child *node, word []byte) place {
	switch {
	case p.left > 0:
		return p.after(word)
	case child == nil:
		return place{}
	}
	return place{child, len(child.edge) - 1 - len(word)}
}

var dot, star, hash = []byte{'.'}, []byte{'*'}, []byte{'#'}

func (p place) afterStar() place { return p.toward(p.node.star, star) }

// afterLiteral returns the place after a word of a pattern that is not a wildcard.
func (p place) afterLiteral(word []byte) place {
	switch {
	case p.left == 0:
		return p.toward(p.node.words[string(word)], word)
	case string(word) == "*" || string(word) == "#":
		return place{}
	}
	return p.after(word)
}

// followsHash reports whether the place follows a '#', and so still matches after any word.
func (p place) followsHash() bool {
	return strings.HasSuffix(p.node.edge[:len(p.node.edge)-p.left], ".#")
}

// topicWalk matches all patterns at once, word by word. For each word it visits only the places that
// match the key so far. Its slices are reused.
type topicWalk struct {
	here, next []place
	before     []place // the places that matched before the current level of a topic
	nodes      []*node
	far        map[place]bool // the places of next that node.seen has no bit for
	step       uint64
}

// match returns the nodes whose patterns match key, and the steps that it took. It stops beyond
// limit. The slice is good until the next call.
func (t *topicWalk) match(root *node, key []byte, limit int) (nodes []*node, steps int) {
	t.nextWord()
	t.enter(place{node: root})
	steps = stepsLookup + len(key)/bytesPerStep
	for more := len(key) > 0; more && len(t.next) > 0; {
		var word []byte
		word, key, more = bytes.Cut(key, dot)
		steps += len(t.next) * (stepsNode + len(word)/bytesPerStep)
		if steps > limit {
			return nil, steps
		}
		t.advance(word)
	}
	return t.matched(), steps
}

func (t *topicWalk) nextWord() {
	if len(t.far) > 0 {
		for _, p := range t.next { // clearing would take time for the largest size that the map ever had
			delete(t.far, p)
		}
	}
	t.here, t.next = t.next, t.here[:0]
	t.step++
}

// advance moves all matching places on by a word of the key.
func (t *topicWalk) advance(word []byte) {
	t.nextWord()
	for _, p := range t.here {
		if p.followsHash() {
			t.enter(p)
		}
		t.enter(p.afterStar())
		t.enter(p.afterLiteral(word))
	}
}

// enter adds a place to those that match the key so far, with those that a '#' reaches from there
// without consuming a word.
func (t *topicWalk) enter(p place) {
	for ; p.node != nil && t.mark(p); p = p.toward(p.node.hash, hash) {
		t.next = append(t.next, p)
	}
}

// mark reports whether a place is entered for the first time in this step.
func (t *topicWalk) mark(p place) (first bool) {
	if p.left >= 64 {
		if t.far == nil {
			t.far = map[place]bool{}
		}
		first = !t.far[p]
		t.far[p] = true
		return first
	}
	n := p.node
	if n.step != t.step {
		n.step = t.step
		n.seen = 0
	}
	first = n.seen&(1<<p.left) == 0
	n.seen |= 1 << p.left
	return first
}

// matched returns the nodes among the matching places.
func (t *topicWalk) matched() []*node {
	t.nodes = t.nodes[:0]
	for _, p := range t.next {
		if p.left == 0 {
			t.nodes = append(t.nodes, p.node)
		}
	}
	return t.nodes
}
