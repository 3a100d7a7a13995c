package tidy

import (
	"go/ast"
	"slices"
	"testing"
)

// partsOfNode are the packages that were split from cmd/internal/node.
var partsOfNode = []string{
	"cmd/internal/host/datadir", "cmd/internal/cluster/groups", "cmd/internal/access/login",
	"cmd/internal/site/rejoin", "cmd/internal/site/standby",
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
