package tidy

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

// partsOfNode are the packages that were split from cmd/internal/node.
var partsOfNode = []string{
	"cmd/internal/host/datadir", "cmd/internal/cluster/groups", "cmd/internal/access/login",
	"cmd/internal/site/lastbackup", "cmd/internal/site/rejoin", "cmd/internal/site/standby",
}

func TestANodesFileSystemComesFromItsDataDirectory(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || f.dir == "cmd/internal/host/datadir" || (!slices.Contains(partsOfNode, f.dir) && f.dir != "cmd/internal/node") {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if pkg, name := selected(n); pkg == "vfs" && name == "Default" {
				t.Errorf("%s: vfs.Default: use datadir.Dir.FS", where(n))
			}
		}
	}
}

// declaresRequest matches the names with which requests between nodes are declared.
var declaresRequest = regexp.MustCompile(`^(peer\.Method|groups\.(New(Served)?(Query|Listing)|Request))$`)

func TestPackageNodeDeclaresNoRequestBetweenNodes(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || f.dir != "cmd/internal/node" {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if pkg, name := selected(n); declaresRequest.MatchString(pkg + "." + name) {
				t.Errorf("%s: %s.%s: package node only connects parts; move this to the package of its subject", where(n), pkg, name)
			}
		}
	}
}

// The admin API reads the broker, so the broker must not be built from the admin API. The test follows
// Node's fields and methods by name, from the method that creates the broker.
func TestTheBrokerIsBuiltFromNothingInTheAdminArea(t *testing.T) {
	adminPackages := map[string]bool{}
	members := map[string]ast.Node{} // the type of each field, and the declaration of each method
	for _, f := range allSources(t) {
		if areaOf(f.dir) == "admin" {
			adminPackages[f.ast.Name.Name] = true
		}
		if !f.test && f.dir == "cmd/internal/node" {
			addMembers(members, f.ast)
		}
	}
	if members["newBroker"] == nil || members["accounts"] == nil {
		t.Fatal("the members of Node were not found")
	}
	var visit func(member string)
	visit = func(member string) {
		declaration, unvisited := members[member]
		if !unvisited {
			return
		}
		delete(members, member)
		for n := range ast.Preorder(declaration) {
			pkg, name := selected(n)
			if adminPackages[pkg] {
				t.Errorf("%s: the broker needs %s, which uses %s.%s", where(n), member, pkg, name)
			}
			if pkg == "n" {
				visit(name)
			}
		}
	}
	visit("newBroker")
}

// addMembers adds the methods of Node that a file declares, and the fields of Node and of the structs
// that it embeds.
func addMembers(members map[string]ast.Node, f *ast.File) {
	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv != nil && types.ExprString(n.Recv.List[0].Type) == "*Node" {
				members[n.Name.Name] = n
			}
		case *ast.TypeSpec:
			if !slices.Contains([]string{"Node", "tasks", "paired"}, n.Name.Name) {
				continue
			}
			for _, field := range n.Type.(*ast.StructType).Fields.List {
				for _, name := range field.Names {
					members[name.Name] = field.Type
				}
			}
		}
	}
}
