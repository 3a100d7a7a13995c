package pattern

import (
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// stepsMax limits the instructions that one match executes. Typical patterns take a few hundred on
// a name, which has at most 255 bytes.
const stepsMax = 50_000

// program is a compiled pattern that Go's regexp cannot match. It records which capturing groups
// stand for lookarounds, atomic groups or back references.
type program struct {
	*syntax.Prog
	marks  []mark
	refers bool
}

// exit returns the instruction after the assertion that starts at pc, by following the assertion's
// last, empty alternative.
func (p *program) exit(pc uint32) uint32 {
	last := p.Inst[pc].Arg + 1
	for {
		switch i := &p.Inst[pc]; {
		case i.Op == syntax.InstCapture && i.Arg == last:
			return i.Out
		case i.Op == syntax.InstAlt || i.Op == syntax.InstAltMatch:
			pc = i.Arg
		default:
			pc = i.Out
		}
	}
}

// state is a position in the program and in the name. It includes the captures if the pattern has
// back references.
type state struct {
	pc     uint32
	at     int
	until  int // where a look-behind has to end, -1 for anywhere
	groups string
}

// matcher looks for one match.
type matcher struct {
	*program
	name  string
	steps int
	seen  map[state]bool // states that have failed or are being tried; a revisit cannot match
	tried []state        // the keys of seen, in insertion order
}

// end is where a match ends, with the groups as they are then; at is -1 if there is none.
type end struct {
	at     int
	groups []int
}

var failed = end{at: -1}

// stepWeight is the cost of one backtracking instruction in the 10 ns steps that Evaluate reports.
// Backtracking is slow because it remembers states in a map.
const stepWeight = 8

func (p *program) match(name string) (matches bool, steps int) {
	if p.Prog == nil {
		return false, 0
	}
	m := &matcher{program: p, name: name, seen: map[state]bool{}}
	var groups []int
	if p.refers {
		groups = slices.Repeat([]int{-1}, 2*len(p.marks))
	}
	for at := 0; at <= len(name) && !matches && m.steps <= stepsMax; at++ {
		matches = m.run(uint32(p.Start), at, -1, groups).at >= 0
	}
	return matches, stepWeight * m.steps
}

// run matches from instruction pc to the end of the pattern or of the enclosing assertion.
func (m *matcher) run(pc uint32, at, until int, groups []int) end {
	for {
		m.steps += 1 + len(groups)
		if m.steps > stepsMax { // the groups may be copied
			return failed
		}
		i := &m.Inst[pc]
		switch i.Op {
		case syntax.InstMatch:
			return end{at, groups}
		case syntax.InstFail:
			return failed
		case syntax.InstAlt, syntax.InstAltMatch:
			return m.either(i, state{pc, at, until, key(groups)}, groups)
		case syntax.InstEmptyWidth:
			if !m.between(at, syntax.EmptyOp(i.Arg)) {
				return failed
			}
		case syntax.InstCapture:
			mark := m.marks[i.Arg/2]
			switch {
			case mark.kind == none:
				groups = set(groups, int(i.Arg), at)
			case i.Arg%2 == 1: // the end of a reference; the empty alternative of an assertion is passed over by assert
				if mark.kind != reference {
					return failed
				}
			case mark.kind == matched:
				if until >= 0 && until != at {
					return failed
				}
				return end{at, groups}
			case mark.kind == reference:
				from := groups[2*mark.group]
				to := groups[2*mark.group+1]
				if from < 0 || to < from || !strings.HasPrefix(m.name[at:], m.name[from:to]) {
					return failed
				}
				at += to - from
			default:
				found := m.assert(mark.kind, i.Out, at, groups)
				if found.at < 0 {
					return failed
				}
				at, groups = found.at, found.groups
				pc = m.exit(pc)
				continue
			}
		case syntax.InstNop:
		default:
			r, n := utf8.DecodeRuneInString(m.name[at:])
			if n == 0 || !i.MatchRune(r) {
				return failed
			}
			at += n
		}
		pc = i.Out
	}
}

// either tries one branch of an alternation, and the other if that fails.
func (m *matcher) either(i *syntax.Inst, s state, groups []int) end {
	if m.seen[s] {
		return failed
	}
	m.seen[s] = true
	m.tried = append(m.tried, s)
	if e := m.run(i.Out, s.at, s.until, groups); e.at >= 0 {
		return e
	}
	return m.run(i.Arg, s.at, s.until, groups)
}

// assert evaluates the assertion whose body starts at pc, and returns the position at which
// matching continues.
func (m *matcher) assert(k kind, pc uint32, at int, groups []int) end {
	found, before := failed, len(m.tried)
	switch k {
	case behind, notBehind:
		for from := at; from >= 0 && found.at < 0; from-- {
			found = m.run(pc, from, at, groups)
		}
	default:
		found = m.run(pc, at, -1, groups)
	}
	if found.at >= 0 { // the visited states did not fail, so forget them
		for _, s := range m.tried[before:] {
			delete(m.seen, s)
		}
		m.tried = m.tried[:before]
	}
	switch {
	case m.steps > stepsMax:
		return failed
	case k == atomic || (found.at < 0 && (k == ahead || k == behind)):
		return found
	case k == ahead || k == behind:
		return end{at, found.groups}
	case found.at < 0:
		return end{at, groups}
	}
	return failed
}

// between reports whether a zero-width assertion, such as ^ or \b, holds at a position.
func (m *matcher) between(at int, want syntax.EmptyOp) bool {
	before, after := rune(-1), rune(-1)
	if at > 0 {
		before, _ = utf8.DecodeLastRuneInString(m.name[:at])
	}
	if at < len(m.name) {
		after, _ = utf8.DecodeRuneInString(m.name[at:])
	}
	return want&^syntax.EmptyOpContext(before, after) == 0
}

// set returns a copy of groups with one capture boundary set. The original stays valid for
// backtracking.
func set(groups []int, i, at int) []int {
	if groups == nil {
		return nil
	}
	groups = slices.Clone(groups)
	groups[i] = at
	return groups
}

func key(groups []int) string {
	if groups == nil {
		return ""
	}
	var b strings.Builder
	for _, at := range groups {
		b.WriteRune(rune(at + 1))
	}
	return b.String()
}
