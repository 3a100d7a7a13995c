package tidy

import (
	"go/ast"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

const ownersFile = "cmd/internal/testing/tidy/testdata/core-owners.txt"

// stateField is a field of the state machine, or of one of its objects.
type stateField struct {
	declared string            // the group of files that declares it
	writers  map[string]string // for each group that assigns it, the position of an assignment
}

// groupOf returns the group of a file of core: its name up to the first underscore.
func groupOf(file string) string {
	group, _, _ := strings.Cut(strings.TrimSuffix(filepath.Base(file), ".go"), "_")
	return group
}

// stateFields returns the fields of core's structs that a Machine leads to, by "struct.field".
func stateFields(p *packages.Package) map[string]*stateField {
	fields, byVar := map[string]*stateField{}, map[types.Object]*stateField{}
	seen := map[types.Type]bool{}
	for _, output := range []string{"Effect", "Effects"} {
		seen[p.Types.Scope().Lookup(output).Type()] = true
	}
	var walk func(types.Type)
	walk = func(t types.Type) {
		t = types.Unalias(t)
		if seen[t] {
			return
		}
		seen[t] = true
		if container, ok := t.(interface{ Elem() types.Type }); ok {
			walk(container.Elem())
		}
		named, ok := t.(*types.Named)
		if !ok || named.Obj().Pkg() != p.Types {
			return
		}
		s, ok := named.Underlying().(*types.Struct)
		if !ok {
			walk(named.Underlying())
			return
		}
		for v := range s.Fields() {
			if byVar[v.Origin()] == nil {
				byVar[v.Origin()] = &stateField{groupOf(p.Fset.Position(v.Pos()).Filename), map[string]string{}}
				fields[named.Obj().Name()+"."+v.Name()] = byVar[v.Origin()]
			}
			walk(v.Type())
		}
	}
	walk(p.Types.Scope().Lookup("Machine").Type())
	for _, file := range p.Syntax {
		if isAudit(p.Fset.Position(file.Pos()).Filename) {
			continue
		}
		for n := range ast.Preorder(file) {
			for _, target := range assigned(n) {
				if f := fieldOf(p.TypesInfo, target, byVar); f != nil {
					at := p.Fset.Position(target.Pos())
					f.writers[groupOf(at.Filename)] = at.String()
				}
			}
		}
	}
	return fields
}

// assigned returns the expressions that a node changes.
func assigned(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.AssignStmt:
		return n.Lhs
	case *ast.IncDecStmt:
		return []ast.Expr{n.X}
	case *ast.CallExpr:
		if name, ok := n.Fun.(*ast.Ident); ok && slices.Contains([]string{"clear", "copy", "delete"}, name.Name) {
			return n.Args[:1]
		}
	}
	return nil
}

// fieldOf returns the last of the given fields on the way to an expression's value, or nil.
func fieldOf(info *types.Info, x ast.Expr, fields map[types.Object]*stateField) *stateField {
	switch x := ast.Unparen(x).(type) {
	case *ast.SelectorExpr:
		if v, ok := info.Uses[x.Sel].(*types.Var); ok && fields[v.Origin()] != nil {
			return fields[v.Origin()]
		}
		return fieldOf(info, x.X, fields)
	case *ast.IndexExpr:
		return fieldOf(info, x.X, fields)
	case *ast.SliceExpr:
		return fieldOf(info, x.X, fields)
	case *ast.StarExpr:
		return fieldOf(info, x.X, fields)
	}
	return nil
}

// listedWriters returns the groups that may assign each field of ownersFile, its owner first.
func listedWriters(t *testing.T) map[string][]string {
	t.Helper()
	listed := map[string][]string{}
	for _, line := range linesOf(t, ownersFile) {
		names, groups, ok := strings.Cut(line, ": ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		of, fields, _ := strings.Cut(names, ".")
		for field := range strings.FieldsSeq(fields) {
			listed[of+"."+field] = strings.Fields(groups)
		}
	}
	return listed
}

// mappedGroup matches an entry of the map in core/doc.go: the group, and its text.
var mappedGroup = regexp.MustCompile(`(?m)^//\t([a-z]+)  (.*(?:\n//\t  .*)*)`)

func TestOnlyTheListedFilesOfCoreAssignAField(t *testing.T) {
	fields, listed := stateFields(typed(t, nil, "./core")[0]), listedWriters(t)
	foreign := map[string][]string{} // for each group, the owners of the other fields that it assigns
	for name, f := range fields {
		allowed := listed[name]
		delete(listed, name)
		if allowed == nil {
			allowed = []string{f.declared}
		}
		owner := allowed[0]
		if slices.Contains(allowed, "*") {
			continue
		}
		for group, at := range f.writers {
			switch {
			case !slices.Contains(allowed, group):
				t.Errorf("%s: %s belongs to core/%s*.go: call a function there, or list %s in %s", at, name, owner, group, ownersFile)
			case group != owner:
				foreign[group] = append(foreign[group], owner)
			}
		}
		for _, group := range allowed[1:] {
			if f.writers[group] == "" {
				t.Errorf("%s: %s no longer assigns %s: remove it", ownersFile, group, name)
			}
		}
	}
	for name := range listed {
		t.Errorf("%s: core has no field %s", ownersFile, name)
	}

	doc, err := os.ReadFile(filepath.Join(rootDir, "core/doc.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range mappedGroup.FindAllStringSubmatch(string(doc), -1) {
		_, says, _ := strings.Cut(entry[2], "Writes:")
		want := slices.Compact(slices.Sorted(slices.Values(foreign[entry[1]])))
		if got := regexp.MustCompile(`[a-z]+`).FindAllString(says, -1); !slices.Equal(got, want) {
			t.Errorf("core/doc.go: %s writes %v, not %v", entry[1], want, got)
		}
	}
}

// These limits are close to the present figures. Code that needs no objects belongs in a package of core/internal,
// and a method that needs only the context belongs to the object that it changes.
const (
	coreLinesMax      = 37_500
	machineMethodsMax = 720
)

func TestCoreStaysSmall(t *testing.T) {
	lines, methods := 0, 0
	for _, f := range allSources(t) {
		if f.dir == "core" && !f.test && !strings.HasPrefix(f.text, "//go:build assertions") {
			lines += strings.Count(f.text, "\n")
			methods += strings.Count(f.text, "\nfunc (m *Machine) ")
		}
	}
	if lines > coreLinesMax || methods > machineMethodsMax {
		t.Errorf("core has %d lines (at most %d), and Machine declares %d methods (at most %d): see core/doc.go",
			lines, coreLinesMax, methods, machineMethodsMax)
	}
}
