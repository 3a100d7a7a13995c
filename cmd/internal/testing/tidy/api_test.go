package tidy

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

func TestSurfaceOfGoAPI(t *testing.T) {
	surface.Check(t, "api.txt", currentAPI(t))
}

// supported are the packages that applications are meant to import.
var supported = []string{"amqp/sidecar", "session/resume", "cmd/understudy/understudytest"}

func TestPublicPackagesSayThatTheyAreNotSupported(t *testing.T) {
	for _, f := range allSources(t) {
		if !public(f) || !strings.HasSuffix(f.path, "/doc.go") {
			continue
		}
		if says := strings.Contains(f.ast.Doc.Text(), "Not a supported API"); says == slices.Contains(supported, f.dir) {
			t.Errorf(`%s: every public package except %s says "Not a supported API"; new packages belong below an internal/`,
				f.path, supported)
		}
	}
}

// public reports whether the file belongs to a package of the main module that others can import.
func public(f file) bool {
	for dir := f.dir; dir != "."; dir = filepath.Dir(dir) {
		if exists(filepath.Join(rootDir, dir, "go.mod")) {
			return false
		}
	}
	return !f.test && f.ast.Name.Name != "main" && !strings.Contains("/"+f.dir+"/", "/internal/")
}

// currentAPI returns one line for each exported name of the public packages.
func currentAPI(t *testing.T) (lines []string) {
	t.Helper()
	var paths []string
	for _, f := range allSources(t) {
		if public(f) && !slices.Contains(paths, "./"+f.dir) {
			paths = append(paths, "./"+f.dir)
		}
	}
	config := packages.Config{Dir: rootDir, Mode: packages.NeedName | packages.NeedTypes, BuildFlags: []string{"-tags=interop"}}
	loaded, err := packages.Load(&config, paths...)
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("the public packages do not load: %v", err)
	}
	for _, p := range loaded {
		lines = append(lines, apiOf(p.Types)...)
	}
	return lines
}

// api collects the lines of one package. A line is "PACKAGE.NAME KIND TYPE".
type api struct {
	pkg   *types.Package
	lines []string
}

func apiOf(pkg *types.Package) []string {
	a := &api{pkg: pkg}
	for _, name := range pkg.Scope().Names() {
		if !ast.IsExported(name) {
			continue
		}
		switch o := pkg.Scope().Lookup(name).(type) {
		case *types.Const:
			a.add(name, "const %s", a.text(o.Type()))
		case *types.Var:
			a.add(name, "var %s", a.text(o.Type()))
		case *types.Func:
			a.add(name, "%s", a.text(o.Type()))
		case *types.TypeName:
			a.addType(o)
		}
	}
	return a.lines
}

func (a *api) add(name, format string, arguments ...any) {
	a.lines = append(a.lines, shortPath(a.pkg)+"."+name+" "+fmt.Sprintf(format, arguments...))
}

func shortPath(p *types.Package) string { return strings.TrimPrefix(p.Path(), modulePath+"/") }

// addType lists an alias with its members too, so a type can move and leave an alias behind.
func (a *api) addType(o *types.TypeName) {
	name, t := o.Name(), types.Unalias(o.Type())
	if o.IsAlias() {
		a.add(name, "alias %s", a.text(t))
	}
	parameters := ""
	if named, ok := t.(*types.Named); ok {
		parameters = a.typeParameters(named.TypeParams())
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		a.add(name, "type%s struct", parameters)
		if types.Comparable(t) {
			a.add(name, "comparable")
		}
		a.addFields(name, t, u, map[*types.Struct]bool{})
	case *types.Interface:
		a.add(name, "type%s interface%s", parameters, methodNames(u))
	default:
		a.add(name, "type%s %s", parameters, a.text(u))
	}
	a.addMethods(name, t)
}

// methodNames lists the methods of an interface that other packages can implement, so that adding a
// method counts as an incompatible change.
func methodNames(i *types.Interface) string {
	var names []string
	for m := range i.Methods() {
		if !m.Exported() {
			return ", sealed"
		}
		names = append(names, m.Name())
	}
	return "{" + strings.Join(names, ", ") + "}"
}

// addFields lists the fields of s, and of the structs embedded in s, that are selectable on outer.
func (a *api) addFields(name string, outer types.Type, s *types.Struct, seen map[*types.Struct]bool) {
	if seen[s] {
		return
	}
	seen[s] = true
	for f := range s.Fields() {
		if found, path, _ := types.LookupFieldOrMethod(outer, true, nil, f.Name()); f.Exported() && found == f {
			kind := "field"
			if len(path) > 1 {
				kind = "promoted field" // cannot be a key of a composite literal
			}
			a.add(name+"."+f.Name(), "%s %s", kind, a.text(f.Type()))
		}
		inner := f.Type()
		if p, ok := inner.(*types.Pointer); ok {
			inner = p.Elem()
		}
		if embedded, ok := inner.Underlying().(*types.Struct); ok && f.Embedded() {
			a.addFields(name, outer, embedded, seen)
		}
	}
}

func (a *api) addMethods(name string, t types.Type) {
	onValue := types.NewMethodSet(t)
	for _, set := range []*types.MethodSet{onValue, types.NewMethodSet(types.NewPointer(t))} {
		for m := range set.Methods() {
			method := m.Obj().Name()
			switch {
			case !m.Obj().Exported():
			case set == onValue:
				a.add(name+"."+method, "method %s", a.text(m.Type()))
			case onValue.Lookup(nil, method) == nil:
				a.add(name+"."+method, "pointer method %s", a.text(m.Type()))
			}
		}
	}
}

// text prints a type without the names of parameters and results, which callers do not depend on.
func (a *api) text(t types.Type) string {
	parameters := ""
	if s, ok := t.(*types.Signature); ok {
		parameters = a.typeParameters(s.TypeParams())
	}
	text := types.TypeString(unnamed(t), func(p *types.Package) string {
		if p == a.pkg {
			return ""
		}
		return shortPath(p)
	})
	return strings.Replace(text, "func", "func"+parameters, 1)
}

func (a *api) typeParameters(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var all []string
	for p := range list.TypeParams() {
		all = append(all, p.Obj().Name()+" "+a.text(p.Constraint()))
	}
	return "[" + strings.Join(all, ", ") + "]"
}

func unnamed(t types.Type) types.Type {
	switch t := t.(type) {
	case *types.Slice:
		return types.NewSlice(unnamed(t.Elem()))
	case *types.Map:
		return types.NewMap(t.Key(), unnamed(t.Elem()))
	case *types.Signature:
		strip := func(tuple *types.Tuple) *types.Tuple {
			var all []*types.Var
			for v := range tuple.Variables() {
				all = append(all, types.NewParam(0, nil, "", unnamed(v.Type())))
			}
			return types.NewTuple(all...)
		}
		return types.NewSignatureType(nil, nil, nil, strip(t.Params()), strip(t.Results()), t.Variadic())
	}
	return t
}

func TestIncompatibleChangesRemoveALine(t *testing.T) {
	linesOf := func(source string) []string {
		parsed, err := parser.ParseFile(fset, "p.go", "package p\n"+source, 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg, err := (&types.Config{Importer: importer.Default()}).Check("p", fset, []*ast.File{parsed}, nil)
		if err != nil {
			t.Fatal(err)
		}
		return apiOf(pkg)
	}
	for _, c := range []struct {
		before, after string
		breaks        bool
	}{
		{"func F(a int, f func(b int)) {}", "func F(x int, g func(y int)) {}", false},
		{"type T struct{ A int }", "type T struct{ A, B, c int }", false},
		{"type T struct{ A int }", "type T = u; type u struct{ A int }", false},
		{"type I interface{ m() }", "type I interface{ m(); N() }", false},
		{"func F() {}", "func f() {}", true},
		{"func F(int) {}", "func F(int, ...int) {}", true},
		{"func F[T any](T) {}", "func F[T comparable](T) {}", true},
		{"const C = 1", "const C uint8 = 1", true},
		{"const C int = 1", "var C int = 1", true},
		{"type T int", "type T int64", true},
		{"type T struct{ A int }", "type T struct{ A int; b []int }", true},
		{"type T struct{ A int }", "type T struct{ u }; type u struct{ A int }", true},
		{"type T struct{ *u }; type u struct{ A int }", "type T struct{ *u }; type u struct{ A uint }", true},
		{"type T struct{ u }; type u int; func (u) M() {}", "type T struct{ u }; type u int", true},
		{"type T int; func (T) M() {}", "type T int; func (*T) M() {}", true},
		{"type I interface{ M() }", "type I interface{ M(); N() }", true},
		{"type I interface{ M() }", "type I interface{ M(); n() }", true},
	} {
		if gone := surface.Subtract(linesOf(c.before), linesOf(c.after)); (len(gone) > 0) != c.breaks {
			t.Errorf("from %q to %q: the lines %q are gone, want a break: %v", c.before, c.after, gone, c.breaks)
		}
	}
}
