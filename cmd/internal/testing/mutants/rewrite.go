package mutants

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
)

// Kind is a set of kinds of mutant.
type Kind int

// The kinds of mutant.
const (
	Conditions Kind = 1 << iota
	Boundaries
	Charges
)

// Mutant is one bug.
type Mutant struct {
	ID     int // from 1
	Kind   Kind
	File   string
	Line   int
	Change string
}

func (m Mutant) String() string { return fmt.Sprintf("%s:%d: %s", m.File, m.Line, m.Change) }

// countsSteps matches the variables and functions whose values are sums of steps.
var countsSteps = regexp.MustCompile(`(^|\.)(steps|room)$|[a-z]Steps$`)

// edit replaces length bytes of a file.
type edit struct {
	at     token.Pos
	length int
	text   string
}

// rewriter collects the edits of one file.
type rewriter struct {
	set      *Set
	kinds    Kind
	files    *token.FileSet
	function string
	edits    []edit
	wrapped  map[ast.Expr]bool
}

// rewrite adds mutants to a file as Add describes, and returns its new text.
func (s *Set) rewrite(name, text string, mutates func(string) bool, kinds Kind) (string, error) {
	r := rewriter{set: s, kinds: kinds, files: token.NewFileSet(), wrapped: map[ast.Expr]bool{}}
	file, err := parser.ParseFile(r.files, name, text, parser.SkipObjectResolution)
	if err != nil {
		return "", err
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && mutates(f.Name.Name) {
			r.function = f.Name.Name
			ast.Inspect(f, r.visit)
		}
	}
	if len(r.edits) > 0 {
		r.edits = append(r.edits, edit{at: file.Name.End(), text: fmt.Sprintf("; import %q", module+"/"+runtimeDir)})
	}
	slices.SortStableFunc(r.edits, func(a, b edit) int { return cmp.Or(cmp.Compare(a.at, b.at), a.length-b.length) })
	for _, e := range slices.Backward(r.edits) {
		at := r.files.Position(e.at).Offset
		text = text[:at] + e.text + text[at+e.length:]
	}
	return text, nil
}

func (r *rewriter) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.IfStmt:
		r.condition(n.Cond)
	case *ast.SwitchStmt:
		for _, clause := range n.Body.List {
			for _, x := range clause.(*ast.CaseClause).List {
				if n.Tag == nil {
					r.condition(x)
				}
			}
		}
	case *ast.BinaryExpr:
		if n.Op.Precedence() <= token.EQL.Precedence() {
			r.condition(n)
		}
	case *ast.AssignStmt:
		if len(n.Lhs) == 1 && countsSteps.MatchString(types.ExprString(n.Lhs[0])) {
			r.charge(n.Rhs[0])
		}
	case *ast.ReturnStmt:
		if len(n.Results) == 1 && countsSteps.MatchString(r.function) {
			r.charge(n.Results[0])
		}
	}
	return true
}

// condition adds the mutants of each operand of a condition.
func (r *rewriter) condition(x ast.Expr) {
	x = ast.Unparen(x)
	if r.kinds&Conditions == 0 || r.wrapped[x] {
		return
	}
	r.wrapped[x] = true
	b, binary := x.(*ast.BinaryExpr)
	if binary && (b.Op == token.LAND || b.Op == token.LOR) {
		r.condition(b.X)
		r.condition(b.Y)
		return
	}
	r.wrap(x, "Condition", Conditions, "is false", "is true")
	if binary && r.kinds&Boundaries != 0 && b.Op != token.EQL && b.Op != token.NEQ {
		r.wrap(x, "Compare", Boundaries, "has the other boundary")
		r.edits = append(r.edits, edit{b.OpPos, len(b.Op.String()), fmt.Sprintf(", %q,", b.Op)})
	}
}

// charge adds a mutant for each term of a sum of steps.
func (r *rewriter) charge(x ast.Expr) {
	if b, ok := x.(*ast.BinaryExpr); ok && (b.Op == token.ADD || b.Op == token.SUB) {
		r.charge(b.X)
		r.charge(b.Y)
	} else if r.kinds&Charges != 0 && types.ExprString(x) != "0" {
		r.wrap(x, "Charge", Charges, "is 0")
	}
}

// wrap passes an expression through a function of package mutant, which has one mutant for each change.
func (r *rewriter) wrap(x ast.Expr, function string, kind Kind, changes ...string) {
	call := fmt.Sprintf(" mutant.%s(%d, ", function, len(r.set.List)+1)
	r.edits = append(r.edits, edit{at: x.Pos(), text: call}, edit{at: x.End(), text: ")"})
	at := r.files.Position(x.Pos())
	for _, change := range changes {
		r.set.List = append(r.set.List, Mutant{len(r.set.List) + 1, kind, at.Filename, at.Line, types.ExprString(x) + " " + change})
	}
}
