package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/feature"
)

const (
	featureTable = "internal/feature/table.go"
	// newestLevel declares the newest level.
	newestLevel = "core/entry/level.go"
)

var (
	// levelInText matches a level's number in a comment or a string. The word
	// before "level" keeps the levels of a lock order from matching.
	levelInText = regexp.MustCompile(`(?i:\b(feature|from|below|before|at|needs?)\s+level)\s+[1-9]\b`)
	// levelValued matches the names of variables, fields and functions that hold or return a level.
	levelValued = regexp.MustCompile(`^level$|Level$`)
)

// isProduct reports whether a file is part of the broker, and not of its tests.
func isProduct(f file) bool {
	return !f.test && !strings.HasSuffix(f.dir, "test") && !within(f.dir, "interop") && !strings.Contains(f.dir, "internal/testing/")
}

func TestOnlyTheTableOfGatesNamesAFeatureLevel(t *testing.T) {
	numbers := map[string]map[string]bool{} // by directory
	for _, f := range allSources(t) {
		if numbers[f.dir] == nil {
			numbers[f.dir] = map[string]bool{}
		}
		addNamedNumbers(numbers[f.dir], f.ast)
	}
	for _, f := range allSources(t) {
		if !isProduct(f) || f.dir == path.Dir(featureTable) || f.path == newestLevel {
			continue
		}
		for _, n := range namedLevels(f.ast, numbers[f.dir]) {
			t.Errorf("%s: this names a feature level: use a row of %s", where(n), featureTable)
		}
	}
}

// gatesUpToTheFloor returns the names of the gates that are open in every group that serves.
func gatesUpToTheFloor(t *testing.T) map[string]bool {
	open := map[string]bool{}
	for _, line := range linesOf(t, "internal/feature/testdata/levels.txt") {
		number, name, _ := strings.Cut(line, " ")
		if level, err := strconv.Atoi(number); err == nil && level <= feature.Floor {
			open[name] = true
		}
	}
	if len(open) == 0 {
		t.Fatal("no gate is recorded")
	}
	return open
}

func TestOnlyTheStateMachineAsksForAGateUpToTheFloor(t *testing.T) {
	open := gatesUpToTheFloor(t)
	for _, f := range allSources(t) {
		if !isProduct(f) || within(f.dir, "core") {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if e, ok := n.(*ast.SelectorExpr); ok && types.ExprString(e.X) == "feature" && open[e.Sel.Name] {
				t.Errorf("%s: feature.%s is open wherever a client is served: delete the question and the old behaviour", where(e), e.Sel)
			}
		}
	}
}

func TestEveryRowOfTheTableOfGatesIsAskedFor(t *testing.T) {
	asked := map[string]bool{}
	var table *ast.File
	for _, f := range allSources(t) {
		if f.path == featureTable {
			table = f.ast
		}
		for n := range ast.Preorder(f.ast) {
			if e, ok := n.(*ast.SelectorExpr); ok && isProduct(f) && types.ExprString(e.X) == "feature" {
				asked[e.Sel.Name] = true
			}
		}
	}
	for n := range ast.Preorder(table) {
		if row, ok := n.(*ast.ValueSpec); ok && !asked[row.Names[0].Name] {
			t.Errorf("%s: no code asks for %s", where(row), row.Names[0])
		}
	}
}

func TestTheGateCheckFindsEveryWayToNameALevel(t *testing.T) {
	for text, want := range map[string]int{
		"var _ = m.header.Level >= 2":               1,
		"var _ = 3 > set.Level(id)":                 1,
		"const n = 2\nvar _ = Attach{Level: n}":     1,
		"func f() { level := 4 }":                   1,
		"const moveLevel = 2":                       1,
		"func Level() uint64 { return 2 }":          1,
		`var _ = "this needs feature level 3"`:      1,
		"// From feature level\n// 2 on, it waits.": 1,
		"var _ = level > 0 && len(level) > 1":       0,
		"var _ = feature.Streams.In(m.Level())":     0,
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "a.go", "package a\n"+text, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		numbers := map[string]bool{}
		addNamedNumbers(numbers, f)
		if got := len(namedLevels(f, numbers)); got != want {
			t.Errorf("%q names %d levels, want %d", text, got, want)
		}
	}
}

// addNamedNumbers adds the names of a file's top-level constants that are plain numbers.
func addNamedNumbers(names map[string]bool, f *ast.File) {
	for _, decl := range f.Decls {
		d, ok := decl.(*ast.GenDecl)
		if !ok || d.Tok != token.CONST {
			continue
		}
		for _, spec := range d.Specs {
			if c := spec.(*ast.ValueSpec); len(c.Values) == 1 && isNumber(c.Values[0], nil) {
				names[c.Names[0].Name] = true
			}
		}
	}
}

// isNumber reports whether e is an integer other than 0, or one of the named numbers. The level 0
// stands for "none yet", and any code may name it.
func isNumber(e ast.Expr, named map[string]bool) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Kind == token.INT && e.Value != "0"
	case *ast.Ident:
		return named[e.Name]
	}
	return false
}

// isLevel reports whether the name of e says that its value is a level.
func isLevel(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return levelValued.MatchString(e.Name)
	case *ast.SelectorExpr:
		return isLevel(e.Sel)
	case *ast.CallExpr:
		return isLevel(e.Fun)
	}
	return false
}

// namedLevels returns the places at which a file names a particular feature level.
func namedLevels(f *ast.File, numbers map[string]bool) (found []ast.Node) {
	pairs := func(level, value ast.Expr) bool { return isLevel(level) && isNumber(value, numbers) }
	var function ast.Expr // the name of the enclosing function
	for n := range ast.Preorder(f) {
		names := false
		switch n := n.(type) {
		case *ast.FuncDecl:
			function = n.Name
		case *ast.ReturnStmt:
			names = len(n.Results) == 1 && pairs(function, n.Results[0])
		case *ast.BinaryExpr:
			names = n.Op.Precedence() == comparison && (pairs(n.X, n.Y) || pairs(n.Y, n.X))
		case *ast.KeyValueExpr:
			names = pairs(n.Key, n.Value)
		case *ast.AssignStmt:
			names = pairs(n.Lhs[0], n.Rhs[0])
		case *ast.ValueSpec:
			names = len(n.Values) > 0 && pairs(n.Names[0], n.Values[0])
		case *ast.BasicLit:
			names = levelInText.MatchString(n.Value)
		}
		if names {
			found = append(found, n)
		}
	}
	for _, comment := range f.Comments {
		if levelInText.MatchString(comment.Text()) {
			found = append(found, comment)
		}
	}
	return found
}
