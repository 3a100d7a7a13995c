package tidy

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// listedPrefix matches a line of the file index in a package's doc.go.
var listedPrefix = regexp.MustCompile(`(?m)^//\t([a-z]+)  `)

func TestTheIndexesOfLargePackagesListEveryFilePrefix(t *testing.T) {
	checkFileIndex(t, "core")
	checkFileIndex(t, "replication")
}

func checkFileIndex(t *testing.T, dir string) {
	t.Helper()
	var listed, found []string
	for _, f := range allSources(t) {
		switch {
		case f.path == dir+"/doc.go":
			for _, m := range listedPrefix.FindAllStringSubmatch(f.text, -1) {
				listed = append(listed, m[1])
			}
		case f.dir == dir && !f.test:
			found = append(found, groupOf(f.path))
		}
	}
	slices.Sort(found)
	for _, prefix := range slices.Compact(slices.Clone(found)) {
		if !slices.Contains(listed, prefix) {
			t.Errorf("%s/doc.go does not list the file prefix %q: use a listed one, or add it", dir, prefix)
		}
	}
	for _, prefix := range listed {
		if !slices.Contains(found, prefix) {
			t.Errorf("%s/doc.go lists the prefix %q, which no file has", dir, prefix)
		}
	}
}

// viewedKinds are the kinds of effect that give some fields of core.Effect another meaning, and
// therefore have accessor methods.
var viewedKinds = []string{"EffectAttached", "EffectNode", "EffectReading"}

// reusedFields are the fields of core.Effect whose meaning depends on the kind of effect.
var reusedFields = []string{"Request", "Incarnation", "Tag", "Number", "Record", "Count", "Messages", "Name"}

// The test finds the code that handles a kind of effect whose fields must be read through an
// accessor method: a case or an if that names the kind, or a function that calls the accessor.
func TestEffectsWithAViewAreReadThroughIt(t *testing.T) {
	var dirs []string
	for _, f := range allSources(t) {
		if !f.test && f.dir != "core" && !slices.Contains(dirs, "./"+f.dir) &&
			slices.ContainsFunc(viewedKinds, func(k string) bool { return strings.Contains(f.text, "core."+k) }) {
			dirs = append(dirs, "./"+f.dir)
		}
	}
	views := 0
	for _, p := range typed(t, nil, dirs...) {
		forbid := func(in ast.Node, fields ...string) {
			for _, use := range effectSelectors(p.TypesInfo, in, fields...) {
				t.Errorf("%s: read %s through the effect's view", p.Fset.Position(use.Pos()), use.Sel.Name)
			}
		}
		for _, file := range p.Syntax {
			forbid(file, "Incarnation") // only effects of viewedKinds use this field
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.CaseClause:
					if slices.ContainsFunc(n.List, namesViewedKind) {
						forbid(n, reusedFields...)
					}
				case *ast.IfStmt:
					if namesViewedKind(n.Cond) {
						forbid(n.Body, reusedFields...)
					}
				case *ast.FuncDecl:
					calls := len(effectSelectors(p.TypesInfo, n, "Attached", "NodeChange", "Reading"))
					views += calls
					if calls > 0 && len(effectSelectors(p.TypesInfo, n, "Kind")) == 0 {
						forbid(n, reusedFields...)
					}
				}
				return true
			})
		}
	}
	if views == 0 {
		t.Error("no use of a view was found")
	}
}

func namesViewedKind(x ast.Expr) (found bool) {
	ast.Inspect(x, func(n ast.Node) bool {
		name, ok := n.(*ast.Ident)
		found = found || (ok && slices.Contains(viewedKinds, name.Name))
		return true
	})
	return found
}

// effectSelectors returns the uses of some fields or methods of core.Effect within a node.
func effectSelectors(info *types.Info, in ast.Node, names ...string) (uses []*ast.SelectorExpr) {
	ast.Inspect(in, func(n ast.Node) bool {
		if x, ok := n.(*ast.SelectorExpr); ok && slices.Contains(names, x.Sel.Name) {
			of := info.TypeOf(x.X)
			if pointer, ok := of.(*types.Pointer); ok {
				of = pointer.Elem()
			}
			if of != nil && types.Unalias(of).String() == modulePath+"/core/internal/effect.Effect" {
				uses = append(uses, x)
			}
		}
		return true
	})
	return uses
}
