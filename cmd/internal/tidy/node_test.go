package tidy

import (
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"testing"
)

// partsOfNode are the packages that were split from cmd/internal/node.
var partsOfNode = []string{"cmd/internal/datadir", "cmd/internal/groups", "cmd/internal/login", "cmd/internal/rejoin", "cmd/internal/standby"}

func TestNodeHasAtMost100Methods(t *testing.T) {
	methods := 0
	for _, f := range allSources(t) {
		if f.test || f.dir != "cmd/internal/node" {
			continue
		}
		for _, d := range f.ast.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && d.Recv != nil && types.ExprString(d.Recv.List[0].Type) == "*Node" {
				methods++
			}
		}
	}
	if methods == 0 || methods > 100 {
		t.Errorf("node.Node has %d methods, want 1 to 100: give a subject its own type or package", methods)
	}
}

func TestLogicImportsNeitherTheNodeNorItsHTTP(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || !slices.Contains(partsOfNode, f.dir) && f.dir != "cmd/internal/management" && f.dir != "cmd/internal/api" {
			continue
		}
		for _, imp := range f.ast.Imports {
			if path, _ := strconv.Unquote(imp.Path.Value); path == modulePath+"/cmd/internal/node" || path == modulePath+"/cmd/internal/admin" {
				t.Errorf("%s: %s must not import %s: shared names are in cmd/internal/api", where(imp), f.dir, path)
			}
		}
	}
}

func TestANodesFileSystemComesFromItsDataDirectory(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || f.dir == "cmd/internal/datadir" || !slices.Contains(partsOfNode, f.dir) && f.dir != "cmd/internal/node" {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if pkg, name := selected(n); pkg == "vfs" && name == "Default" {
				t.Errorf("%s: vfs.Default: use datadir.Dir.FS", where(n))
			}
		}
	}
}
