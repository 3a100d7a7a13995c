package tidy

import (
	"go/ast"
	"slices"
	"strconv"
	"testing"
)

// partsOfNode are the packages that were split from cmd/internal/node.
var partsOfNode = []string{
	"cmd/internal/host/datadir", "cmd/internal/cluster/groups", "cmd/internal/access/login",
	"cmd/internal/site/rejoin", "cmd/internal/site/standby",
}

func TestLogicImportsNeitherTheNodeNorItsHTTP(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || !slices.Contains(partsOfNode, f.dir) && f.dir != "cmd/internal/admin/management" && f.dir != "cmd/internal/api" {
			continue
		}
		for _, imp := range f.ast.Imports {
			if path, _ := strconv.Unquote(imp.Path.Value); path == modulePath+"/cmd/internal/node" ||
				path == modulePath+"/cmd/internal/admin" {
				t.Errorf("%s: %s must not import %s: shared names are in cmd/internal/api", where(imp), f.dir, path)
			}
		}
	}
}

func TestANodesFileSystemComesFromItsDataDirectory(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || f.dir == "cmd/internal/host/datadir" || !slices.Contains(partsOfNode, f.dir) && f.dir != "cmd/internal/node" {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if pkg, name := selected(n); pkg == "vfs" && name == "Default" {
				t.Errorf("%s: vfs.Default: use datadir.Dir.FS", where(n))
			}
		}
	}
}
