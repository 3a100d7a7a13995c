package noguard

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/types/typeutil"
)

// New returns the analyzer for the packages of a module.
func New(module string) *analysis.Analyzer {
	return &analysis.Analyzer{
		Name:      "noguard",
		Doc:       "check that only the first argument of cmp.Or has an effect",
		FactTypes: []analysis.Fact{new(harmless)},
		Run: func(pass *analysis.Pass) (any, error) {
			if strings.HasPrefix(pass.Pkg.Path(), module) {
				c := checker{pass, map[*types.Func]*ast.FuncDecl{}, closuresOf(pass)}
				c.classify()
				c.report()
			}
			return nil, nil
		},
	}
}

// harmless is the fact that a function has no effect.
type harmless struct{}

func (*harmless) AFact() {}

// harmlessOutside matches the full names of the functions of other modules that have no effect.
var harmlessOutside = regexp.MustCompile(`^(` + strings.Join([]string{
	`(cmp|errors|math|math/bits|math/rand/v2|net/netip|path|strconv|strings|bytes|unicode|unicode/utf8)\.\w+`,
	`\((time\.(Time|Duration)|net/netip\.\w+|net\.IP)\)\.\w+|time\.(Now|Since|Until|Unix\w*|Parse\w*)`,
	`fmt\.(Errorf|Sprint\w*)|\(error\)\.Error|\(context\.Context\)\.Err|context\.Cause`,
	`slices\.(Contains\w*|Index\w*|Equal\w*|Compare\w*|BinarySearch\w*|Clone|Concat|Max\w*|Min\w*)`,
	`os\.(Getenv|LookupEnv)|path/filepath\.(Base|Dir|Join|Clean)|net\.(JoinHostPort|SplitHostPort|ParseIP)`,
	`net/url\.(Parse|\w+[eE]scape)|\(net/url\.Values\)\.Get|\(\*regexp\.Regexp\)\.(Match|Find)\w*`,
	`log/slog\.(New|Default)|github\.com/google/uuid\.New\w*|\(\*go/types\.\w+\)\.Name|\(encoding/binary\.\w+Endian\)\.Uint\d+`,
	`\(\*sync\.(RW)?Mutex\)\.R?(Lock|Unlock)|\(\*sync/atomic\..*\)\.Load`,
}, "|") + `)$`)

type checker struct {
	*analysis.Pass
	harmless map[*types.Func]*ast.FuncDecl // this package's functions in which no effect has been found
	closures map[types.Object]*ast.FuncLit
}

// closuresOf returns the variables that are declared with a function literal, and keep it.
func closuresOf(pass *analysis.Pass) map[types.Object]*ast.FuncLit {
	closures := map[types.Object]*ast.FuncLit{}
	for _, file := range pass.Files {
		for node := range ast.Preorder(file) { // a local variable's declaration comes before its uses
			switch n := node.(type) {
			case *ast.AssignStmt:
				for _, target := range n.Lhs {
					name, _ := target.(*ast.Ident)
					delete(closures, pass.TypesInfo.Uses[name])
					if literal, ok := n.Rhs[0].(*ast.FuncLit); ok && len(n.Lhs) == 1 && pass.TypesInfo.Defs[name] != nil {
						closures[pass.TypesInfo.Defs[name]] = literal
					}
				}
			case *ast.UnaryExpr: // its address
				name, _ := n.X.(*ast.Ident)
				delete(closures, pass.TypesInfo.Uses[name])
			}
		}
	}
	return closures
}

// classify finds the package's functions without an effect. It begins with all, because they may call each other.
func (c checker) classify() {
	for _, file := range c.Files {
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
				c.harmless[c.TypesInfo.Defs[f.Name].(*types.Func)] = f
			}
		}
	}
	for before := -1; before != len(c.harmless); {
		before = len(c.harmless)
		for f, declaration := range c.harmless {
			if c.hasEffect(declaration.Body, declaration) {
				delete(c.harmless, f)
			}
		}
	}
	for f := range c.harmless {
		c.ExportObjectFact(f, new(harmless))
	}
}

func (c checker) report() {
	for _, file := range c.Files {
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok || len(call.Args) < 2 {
				continue
			}
			if f := typeutil.StaticCallee(c.TypesInfo, call); f == nil || f.FullName() != "cmp.Or" {
				continue
			}
			if i := slices.IndexFunc(call.Args[1:], func(e ast.Expr) bool { return c.hasEffect(e, e) }); i >= 0 {
				c.Reportf(call.Args[1+i].Pos(), "cmp.Or evaluates every argument, and this one can have an effect: use if, or call it before")
			}
		}
	}
}

// hasEffect reports whether code can have an effect other than on the variables that scope declares.
func (c checker) hasEffect(code, scope ast.Node) bool {
	outside := func(target ast.Expr) bool { return target != nil && !c.isLocal(target, scope) }
	for node := range ast.Preorder(code) {
		found := false
		switch n := node.(type) {
		case *ast.GoStmt, *ast.SendStmt:
			found = true
		case *ast.UnaryExpr:
			found = n.Op == token.ARROW
		case *ast.AssignStmt:
			found = n.Tok != token.DEFINE && slices.ContainsFunc(n.Lhs, outside)
		case *ast.IncDecStmt:
			found = outside(n.X)
		case *ast.RangeStmt:
			_, receives := c.TypesInfo.TypeOf(n.X).Underlying().(*types.Chan)
			found = receives || (n.Tok == token.ASSIGN && (outside(n.Key) || outside(n.Value)))
		case *ast.CallExpr: // the callee may have no name, such as an element of a list
			found = typeutil.Callee(c.TypesInfo, n) == nil && !c.TypesInfo.Types[n.Fun].IsType()
		case *ast.Ident:
			found = c.mayAct(c.TypesInfo.Uses[n])
		}
		if found {
			return true
		}
	}
	return false
}

// mayAct reports whether an object is a function that can have an effect. Whoever names one may call it.
func (c checker) mayAct(object types.Object) bool {
	switch o := object.(type) {
	case *types.Builtin:
		return slices.Contains([]string{"clear", "close", "copy", "delete", "print", "println", "recover"}, o.Name())
	case *types.Var:
		if literal := c.closures[o]; literal != nil {
			return c.hasEffect(literal, literal)
		}
		_, isFunction := o.Type().Underlying().(*types.Signature)
		return isFunction
	case *types.Func:
		f := o.Origin()
		if f.Pkg() == c.Pkg {
			return c.harmless[f] == nil
		}
		return !harmlessOutside.MatchString(f.FullName()) && !c.ImportObjectFact(f, new(harmless))
	}
	return false
}

// isLocal reports whether an assignment's target is a variable that scope declares, or a field within one.
func (c checker) isLocal(target ast.Expr, scope ast.Node) bool {
	switch e := target.(type) {
	case *ast.Ident:
		o := c.TypesInfo.ObjectOf(e)
		return o == nil || (scope.Pos() <= o.Pos() && o.Pos() < scope.End())
	case *ast.SelectorExpr:
		field := c.TypesInfo.Selections[e]
		return field != nil && !field.Indirect() && c.isLocal(e.X, scope)
	}
	return false
}
