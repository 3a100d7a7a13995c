package tidy

import (
	"go/ast"
	"strconv"
	"strings"
	"testing"
)

// ownTypes returns the packages of this module that a signature or type of f names.
func ownTypes(f *ast.File, n ast.Node) (found []string) {
	for n := range ast.Preorder(n) {
		pkg, _ := selected(n)
		for _, imp := range f.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			if within(path, modulePath) && (strings.HasSuffix(path, "/"+pkg) || (imp.Name != nil && imp.Name.Name == pkg)) {
				found = append(found, path)
			}
		}
	}
	return found
}

func TestUnderstudytestExportsFewNamesAndNoneOfOurTypes(t *testing.T) {
	var names []string
	for _, f := range allSources(t) {
		if f.test || f.dir != "cmd/understudy/understudytest" {
			continue
		}
		export := func(name string, typ ast.Node) {
			if !ast.IsExported(name) {
				return
			}
			names = append(names, name)
			if found := ownTypes(f.ast, typ); len(found) > 0 {
				t.Errorf("%s: %s exposes a type of %v", where(typ), name, found)
			}
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				export(n.Name.Name, n.Type)
				return false
			case *ast.ValueSpec:
				for _, name := range n.Names {
					export(name.Name, n)
				}
			case *ast.TypeSpec:
				if _, fields := n.Type.(*ast.StructType); fields {
					export(n.Name.Name, n.Name) // the fields are visited next
				} else {
					export(n.Name.Name, n.Type)
				}
			case *ast.Field:
				if len(n.Names) == 0 {
					export(lastName(n.Type), n.Type)
				}
				for _, name := range n.Names {
					export(name.Name, n.Type)
				}
			}
			return true
		})
	}
	if len(names) == 0 || len(names) > 20 {
		t.Errorf("understudytest exports %d names, want 1 to 20: %v", len(names), names)
	}
}
