package mutants

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"

	"golang.org/x/tools/go/types/typeutil"
)

var (
	// reporting matches the functions whose calls and arguments decide nothing.
	reporting = regexp.MustCompile(`^\(\*log/slog\.Logger\)\.|^fmt\.Errorf$|/internal/invariant\.`)
	// locking matches the calls whose removal tests a mutex instead of the code.
	locking = regexp.MustCompile(`\)\.R?(Lock|Unlock)$`)
)

// calls reports whether a node is a call of a function whose full name matches.
func (f *finder) calls(n ast.Node, name *regexp.Regexp) bool {
	switch n := n.(type) {
	case *ast.ExprStmt:
		return f.calls(n.X, name)
	case *ast.DeferStmt:
		return f.calls(n.Call, name)
	case *ast.CallExpr:
		function, ok := typeutil.Callee(f.info, n).(*types.Func)
		return ok && name.MatchString(function.FullName())
	}
	return false
}

// onlyReports reports whether a node does nothing but log, assert or word an error.
func (f *finder) onlyReports(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BlockStmt:
		return !slices.ContainsFunc(n.List, func(s ast.Stmt) bool { return !f.onlyReports(s) })
	case *ast.RangeStmt:
		return f.onlyReports(n.Body)
	case *ast.IfStmt:
		return n.Init == nil && n.Else == nil && (types.ExprString(n.Cond) == "invariant.Enabled" || f.onlyReports(n.Body))
	}
	return f.calls(n, reporting)
}

func (f *finder) visitTyped(n ast.Node) {
	switch n := n.(type) {
	case *ast.BlockStmt:
		f.statements(n.List)
	case *ast.CaseClause:
		f.statements(n.Body)
	case *ast.CommClause:
		f.statements(n.Body)
	case *ast.AssignStmt:
		for _, x := range n.Lhs {
			f.places[x] = true
		}
	case *ast.IncDecStmt:
		f.places[n.X] = true
	case *ast.UnaryExpr:
		f.places[n.X] = n.Op == token.AND
	case *ast.BinaryExpr:
		if (n.Op == token.ADD || n.Op == token.SUB) && types.ExprString(n.Y) == "1" && f.info.Types[n].Value == nil {
			f.add(Offsets, n, f.around(n, " mutant.Offset(#, ", fmt.Sprintf(", %s1)", n.Op)), "lacks the 1")
		}
	case *ast.SelectorExpr:
		f.selector(n)
	}
}

func (f *finder) statements(list []ast.Stmt) {
	for _, outer := range list {
		s := outer
		if labeled, ok := s.(*ast.LabeledStmt); ok {
			s = labeled.Stmt
		}
		switch s := s.(type) {
		case *ast.RangeStmt:
			f.loop(outer, s.Body, "ends after one round", "skips its first round")
		case *ast.ForStmt:
			if s.Cond != nil { // the compiler relies on an endless loop
				f.loop(outer, s.Body, "ends after one round")
			}
		}
		if f.droppable(outer) {
			f.add(Statements, s, f.around(s, "if !mutant.Skip(#) { ", " }"), "is dropped")
		}
	}
}

func (f *finder) droppable(s ast.Stmt) bool {
	switch s := s.(type) {
	case *ast.AssignStmt:
		return s.Tok != token.DEFINE
	case *ast.ExprStmt:
		if call, ok := s.X.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "panic" {
			return false
		}
	case *ast.DeferStmt, *ast.GoStmt, *ast.IncDecStmt, *ast.SendStmt:
	default:
		return false
	}
	return !f.calls(s, reporting) && !f.calls(s, locking)
}

func (f *finder) loop(s ast.Stmt, body *ast.BlockStmt, changes ...string) {
	check := " round#++; if round# == 2 && mutant.Skip(#) { break };"
	if len(changes) > 1 {
		check += " if round# == 1 && mutant.Skip(#+1) { continue };"
	}
	f.add(Loops, s, []edit{f.insert(s.Pos(), "round# := 0; "), f.insert(body.Lbrace+1, check)}, changes...)
}

// selector adds the mutant that reads another field. Conditions cover the fields that are bools.
func (f *finder) selector(x *ast.SelectorExpr) {
	selection := f.info.Selections[x]
	if selection == nil {
		return
	}
	if method, ok := selection.Obj().(*types.Func); ok {
		_, f.places[x.X] = method.Signature().Recv().Type().(*types.Pointer)
		return
	}
	basic, ok := selection.Type().Underlying().(*types.Basic)
	scalar := (ok && basic.Kind() != types.Bool) || selection.Type().String() == "time.Time"
	if !scalar || f.places[x] || !repeatable(x.X) {
		return
	}
	if other := f.neighbour(selection); other != "" {
		f.add(Fields, x, f.around(x, " mutant.Field(#, ", fmt.Sprintf(", %s.%s)", types.ExprString(x.X), other)), "reads "+other)
	}
}

// neighbour returns the name of the nearest accessible field of the same struct and type, or "".
func (f *finder) neighbour(s *types.Selection) string {
	var fields *types.Struct
	t, at := s.Recv(), 0
	for _, at = range s.Index() {
		if pointer, ok := t.Underlying().(*types.Pointer); ok {
			t = pointer.Elem()
		}
		fields = t.Underlying().(*types.Struct)
		t = fields.Field(at).Type()
	}
	for distance := 1; distance < fields.NumFields(); distance++ {
		for _, i := range []int{at + distance, at - distance} {
			if i < 0 || i >= fields.NumFields() || !types.Identical(fields.Field(i).Type(), t) {
				continue
			}
			if found, _, _ := types.LookupFieldOrMethod(s.Recv(), true, f.pkg, fields.Field(i).Name()); found == fields.Field(i) {
				return found.Name()
			}
		}
	}
	return ""
}

// repeatable reports whether evaluating an expression again has no effect.
func repeatable(x ast.Expr) bool {
	switch x := x.(type) {
	case *ast.SelectorExpr:
		return repeatable(x.X)
	case *ast.IndexExpr:
		return repeatable(x.X) && repeatable(x.Index)
	case *ast.Ident, *ast.BasicLit:
		return true
	}
	return false
}
