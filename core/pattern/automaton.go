package pattern

import (
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// automaton matches what Go's regexp does, and counts its steps, which regexp cannot. It follows
// all alternatives at once, so a match takes at most one step per instruction and character.
type automaton struct {
	*syntax.Prog
	literal  string // every match contains it
	anchored bool   // a match begins at the beginning of the name
}

// stepsMatch is the cost of a match before its first instruction.
const stepsMatch = 3

func newAutomaton(text string) (*automaton, error) {
	re, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	prog, err := syntax.Compile(re.Simplify())
	if err != nil {
		return nil, err
	}
	return &automaton{Prog: prog, literal: requiredLiteral(re), anchored: prog.StartCond()&syntax.EmptyBeginText != 0}, nil
}

// requiredLiteral returns the longest text that the outermost sequence of an expression spells out.
func requiredLiteral(re *syntax.Regexp) (longest string) {
	switch re.Op {
	case syntax.OpLiteral:
		// U+FFFD also matches bytes that are not UTF-8.
		if text := string(re.Rune); re.Flags&syntax.FoldCase == 0 && !strings.Contains(text, "\uFFFD") {
			return text
		}
	case syntax.OpConcat, syntax.OpCapture:
		for _, sub := range re.Sub {
			if text := requiredLiteral(sub); len(text) > len(longest) {
				longest = text
			}
		}
	}
	return longest
}

// run is the memory of one match.
type run struct {
	*syntax.Prog
	seen     []uint32 // by instruction: the last position at which it was reached
	position uint32   // in the name, from 1
	todo     []uint32 // instructions to follow at this position
	waiting  []uint32 // instructions that wait for the next character
	steps    int
}

func (a *automaton) match(name string, limit int) (matches bool, steps int) {
	steps = stepsMatch + len(name)/32
	if !strings.Contains(name, a.literal) {
		return false, steps
	}
	r := &run{Prog: a.Prog, seen: make([]uint32, len(a.Inst)), steps: steps + len(a.Inst)/64}
	for at, before := 0, rune(-1); r.steps <= limit; {
		next, size := utf8.DecodeRuneInString(name[at:])
		if size == 0 {
			next = -1
		}
		if at == 0 || !a.anchored {
			r.todo = append(r.todo, uint32(a.Start))
		}
		if r.follow(syntax.EmptyOpContext(before, next)) {
			return true, r.steps
		}
		if size == 0 || (a.anchored && len(r.waiting) == 0) {
			break
		}
		r.consume(next)
		at, before = at+size, next
	}
	return false, r.steps
}

// follow carries out the instructions that consume nothing, and reports whether they reach a match.
func (r *run) follow(context syntax.EmptyOp) bool {
	r.position++
	r.steps++
	r.waiting = r.waiting[:0]
	for len(r.todo) > 0 {
		pc := r.todo[len(r.todo)-1]
		r.todo = r.todo[:len(r.todo)-1]
		if r.seen[pc] == r.position {
			continue
		}
		r.seen[pc] = r.position
		r.steps++
		switch i := &r.Inst[pc]; i.Op {
		case syntax.InstMatch:
			return true
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			r.todo = append(r.todo, i.Arg, i.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(i.Arg)&^context == 0 {
				r.todo = append(r.todo, i.Out)
			}
		case syntax.InstCapture, syntax.InstNop:
			r.todo = append(r.todo, i.Out)
		default:
			r.waiting = append(r.waiting, pc)
		}
	}
	return false
}

// consume advances each alternative of the match that accepts the name's next character.
func (r *run) consume(next rune) {
	for _, pc := range r.waiting {
		if i := &r.Inst[pc]; i.MatchRune(next) {
			r.todo = append(r.todo, i.Out)
		}
	}
}
