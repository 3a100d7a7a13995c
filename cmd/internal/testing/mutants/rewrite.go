package mutants

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// Kind is a set of kinds of mutant.
type Kind int

// The kinds of mutant. Those after Charges need types.
const (
	Conditions Kind = 1 << iota // an operand of a condition is always true, or always false
	Boundaries                  // a comparison has the other result for equal operands
	Charges                     // a term of a sum of the state machine's steps is 0
	Offsets                     // a + 1 or - 1 is missing
	Statements                  // a call, an assignment or a send is missing
	Fields                      // the nearest other field of the same type is read
	Loops                       // a loop ends after its first round, or skips it
)

// Mutant is one bug.
type Mutant struct {
	ID     int // from 1
	Kind   Kind
	File   string
	Line   int
	Change string
	edits  []edit // two mutants of one place have the same
}

func (m Mutant) String() string { return fmt.Sprintf("%s:%d: %s", m.File, m.Line, m.Change) }

// edit replaces length bytes of a file, at an offset.
type edit struct {
	at, length int
	text       string
	rank       int // at one offset, inner wrappers must close first, and outer ones open first
}

// rewrite returns a file's text with edits.
func rewrite(text string, edits []edit) string {
	slices.SortFunc(edits, func(a, b edit) int { return cmp.Or(a.at-b.at, a.length-b.length, a.rank-b.rank) })
	var out strings.Builder
	done := 0
	for _, e := range slices.Compact(edits) {
		out.WriteString(text[done:e.at] + e.text)
		done = e.at + e.length
	}
	return out.String() + text[done:]
}

// countsSteps matches the variables and functions whose values are sums of steps.
var countsSteps = regexp.MustCompile(`(^|\.)(steps|room)$|[a-z]Steps$`)

// finder adds the mutants of one file to a set.
type finder struct {
	set      *Set
	kinds    Kind
	wanted   func(file string, line int) bool // nil wants all
	name     string
	file     *token.File
	info     *types.Info // nil if no kind needs types
	pkg      *types.Package
	function string
	wrapped  map[ast.Expr]bool // conditions that have their mutants
	places   map[ast.Expr]bool // variables whose address is needed
}

func (f finder) search(file *ast.File) {
	f.wrapped, f.places = map[ast.Expr]bool{}, map[ast.Expr]bool{}
	f.set.imports[f.name] = edit{at: f.file.Offset(file.Name.End()), text: fmt.Sprintf("; import %q", module+"/"+runtimeDir)}
	for _, d := range file.Decls {
		if function, ok := d.(*ast.FuncDecl); ok {
			f.function = function.Name.Name
			ast.Inspect(function, f.visit)
		}
	}
}

func (f *finder) visit(n ast.Node) bool {
	if f.info != nil {
		if f.onlyReports(n) {
			return false
		}
		f.visitTyped(n)
	}
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.IfStmt:
		f.condition(n.Cond)
	case *ast.SwitchStmt:
		for _, clause := range n.Body.List {
			for _, x := range clause.(*ast.CaseClause).List {
				if n.Tag == nil {
					f.condition(x)
				}
			}
		}
	case *ast.BinaryExpr:
		if n.Op.Precedence() <= token.EQL.Precedence() {
			f.condition(n)
		}
	case *ast.AssignStmt:
		if len(n.Lhs) == 1 && countsSteps.MatchString(types.ExprString(n.Lhs[0])) {
			f.charge(n.Rhs[0])
		}
	case *ast.ReturnStmt:
		if len(n.Results) == 1 && countsSteps.MatchString(f.function) {
			f.charge(n.Results[0])
		}
	}
	return true
}

// condition adds the mutants of each operand of a condition.
func (f *finder) condition(x ast.Expr) {
	x = ast.Unparen(x)
	if f.wrapped[x] {
		return
	}
	f.wrapped[x] = true
	b, binary := x.(*ast.BinaryExpr)
	if binary && (b.Op == token.LAND || b.Op == token.LOR) {
		f.condition(b.X)
		f.condition(b.Y)
		return
	}
	f.add(Conditions, x, f.around(x, " mutant.Condition(#, ", ")"), "is false", "is true")
	if binary && b.Op != token.EQL && b.Op != token.NEQ {
		operator := edit{at: f.file.Offset(b.OpPos), length: len(b.Op.String()), text: fmt.Sprintf(", %q,", b.Op)}
		f.add(Boundaries, x, append(f.around(x, " mutant.Compare(#, ", ")"), operator), "has the other boundary")
	}
}

// charge adds a mutant for each term of a sum of steps.
func (f *finder) charge(x ast.Expr) {
	if b, ok := x.(*ast.BinaryExpr); ok && (b.Op == token.ADD || b.Op == token.SUB) {
		f.charge(b.X)
		f.charge(b.Y)
	} else if types.ExprString(x) != "0" {
		f.add(Charges, x, f.around(x, " mutant.Charge(#, ", ")"), "is 0")
	}
}

// insert returns the edit that inserts text, in which # is the number of the next mutant.
func (f *finder) insert(at token.Pos, text string) edit {
	id := len(f.set.List) + 1
	return edit{at: f.file.Offset(at), text: strings.ReplaceAll(text, "#", fmt.Sprint(id)), rank: id}
}

// around returns the edits that wrap a node.
func (f *finder) around(n ast.Node, before, after string) []edit {
	open := f.insert(n.Pos(), before)
	return []edit{open, {at: f.file.Offset(n.End()), text: after, rank: -open.rank}}
}

// add adds one mutant for each change of a node.
func (f *finder) add(kind Kind, n ast.Node, edits []edit, changes ...string) {
	line := f.file.Line(n.Pos())
	if f.kinds&kind == 0 || (f.wanted != nil && !f.wanted(f.name, line)) {
		return
	}
	text, _, _ := strings.Cut(f.set.texts[f.name][f.file.Offset(n.Pos()):f.file.Offset(n.End())], "\n")
	for _, change := range changes {
		f.set.List = append(f.set.List, Mutant{len(f.set.List) + 1, kind, f.name, line, text + " " + change, edits})
	}
}
