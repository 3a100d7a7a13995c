package pattern

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/understudy-mq/understudy/internal/feature"
)

// instructionsMax bounds a program: a short pattern with repetitions may stand for a long one.
const instructionsMax = 10_000

var errRepetitions = fmt.Errorf("its repetitions exceed the limit of %d instructions: use smaller repetition counts", instructionsMax)

// Pattern is a compiled pattern; the zero Pattern matches nothing.
type Pattern struct {
	plain *regexp.Regexp // nil if the pattern needs the backtracking matcher
	flat  *automaton     // the same expression as plain
	program
}

// CompileBounded reads a pattern that comes from a user, and refuses one that is too large. Errors
// say what is wrong with it.
func CompileBounded(text string) (*Pattern, error) {
	re, err := syntax.Parse(text, syntax.Perl)
	if err == nil && instructionsMin(re) > instructionsMax { // the expansion alone could take seconds
		return nil, sizeError(instructionsMin(re))
	}
	p, err := Compile(text)
	if err == nil {
		err = p.CheckSize()
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// instructionsMin returns a lower bound of an expression's compiled size, without expanding its
// repetitions.
func instructionsMin(re *syntax.Regexp) (n int) {
	for _, sub := range re.Sub {
		n += instructionsMin(sub)
	}
	switch {
	case re.Op == syntax.OpRepeat:
		return n * max(re.Min, re.Max)
	case re.Op == syntax.OpLiteral:
		return len(re.Rune)
	case re.Op == syntax.OpCapture:
		return n + 2
	case len(re.Sub) == 0 && re.Op != syntax.OpEmptyMatch && re.Op != syntax.OpNoMatch:
		return 1
	}
	return n
}

// Compile reads a pattern of any size. It is only for the patterns of the replicated state, where
// older versions have stored large ones. Errors say what is wrong with it.
func Compile(text string) (*Pattern, error) {
	plain, err := regexp.Compile(text)
	if err == nil {
		flat, err := newAutomaton(text)
		if err != nil {
			return nil, err
		}
		return &Pattern{plain: plain, flat: flat}, nil
	}
	t, wrong := translate(text)
	if wrong != nil {
		return nil, wrong
	}
	re, err := syntax.Parse(t.text(), syntax.Perl)
	if err != nil {
		return nil, reason(err)
	}
	if instructionsMin(re) > instructionsMax {
		return nil, errRepetitions
	}
	prog, err := syntax.Compile(re.Simplify())
	if err != nil {
		return nil, err
	}
	if len(prog.Inst) > instructionsMax {
		return nil, errRepetitions
	}
	return &Pattern{program: program{Prog: prog, marks: t.marks, refers: t.refers}}, nil
}

// reason strips the quoted expression from a regexp/syntax error, because that is the translated
// pattern and not the user's.
func reason(err error) error {
	if e := (*syntax.Error)(nil); errors.As(err, &e) {
		return errors.New(e.Code.String())
	}
	return err
}

// Level returns the feature level that the pattern needs. Lower levels support only the syntax of
// Go's regexp.
func (p *Pattern) Level() uint64 {
	if p.plain != nil {
		return 0
	}
	return feature.PCREPatterns.Level()
}

// Size returns the number of instructions that the pattern was compiled to.
func (p *Pattern) Size() int {
	switch {
	case p.flat != nil:
		return len(p.flat.Inst)
	case p.Prog != nil:
		return len(p.Inst)
	}
	return 0
}

// CheckSize returns an error if the pattern is too large to be accepted from a user. Compile still
// reads such a pattern, because older versions have stored some.
func (p *Pattern) CheckSize() error {
	if n := p.Size(); n > instructionsMax {
		return sizeError(n)
	}
	return nil
}

func sizeError(instructions int) error {
	return fmt.Errorf("its repetitions expand to %d instructions or more, and the limit is %d: use smaller repetition counts",
		instructions, instructionsMax)
}

// MatchString reports whether the pattern matches somewhere in a name.
func (p *Pattern) MatchString(name string) bool {
	if p.plain != nil {
		return strings.Contains(name, p.flat.literal) && p.plain.MatchString(name)
	}
	matches, _ := p.match(name)
	return matches
}

// Match is MatchString for bytes.
func (p *Pattern) Match(name []byte) bool {
	if p.plain != nil {
		return p.plain.Match(name)
	}
	return p.MatchString(string(name))
}

// Evaluate is MatchString, and also returns the work done, in steps of about 10 ns. The count
// depends on the pattern and the name alone. Evaluate stops beyond limit steps; matches is false
// then.
func (p *Pattern) Evaluate(name string, limit int) (matches bool, steps int) {
	if p.flat != nil {
		return p.flat.match(name, limit)
	}
	return p.match(name)
}

// GaveUp reports, from the steps that Evaluate returned, whether it stopped at the limit of
// backtracking without knowing whether the name matches.
func (p *Pattern) GaveUp(steps int) bool { return p.flat == nil && steps > stepWeight*stepsMax }
