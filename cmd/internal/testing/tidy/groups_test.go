package tidy

import (
	"go/ast"
	"go/parser"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// bypassesTheSet matches expressions that assume that a node has a replica of every group.
var bypassesTheSet = regexp.MustCompile(`(?i)\.states\[\w[^]]*\]$|(\braft|\.Node\(\))\.(Group|Statuses)\([^()]*\)$`)

func bypasses(f *ast.File) (found []ast.Expr) {
	for n := range ast.Preorder(f) {
		switch n.(type) {
		case *ast.IndexExpr, *ast.CallExpr:
			if e := n.(ast.Expr); bypassesTheSet.MatchString(types.ExprString(e)) {
				found = append(found, e)
			}
		}
	}
	return found
}

func TestOnlyPackageGroupsLooksUpAGroup(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || !within(f.dir, "cmd/internal") || f.dir == "cmd/internal/cluster/groups" {
			continue
		}
		for _, e := range bypasses(f.ast) {
			t.Errorf("%s: %s: use groups.Set", where(e), types.ExprString(e))
		}
	}
	sample, err := parser.ParseFile(fset, "sample.go", `package p
		func f() { n.states[id].View(f); c.o.States[g].Files(); n.raft.Group(0).Status(); s.groups.Node().Statuses(); s.groups.Local(0) }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	if found := bypasses(sample); len(found) != 4 {
		t.Errorf("found %d of the 4 bypasses in the sample", len(found))
	}
}

// readsTheState matches reads of a state machine that do not check that this node still has the
// replica.
var readsTheState = regexp.MustCompile(`\.State\.(View|TryView)$`)

// mayReadTheState lists the code that may read a state machine without checking that the node has
// the replica, each with its reason.
var mayReadTheState = map[string]string{
	"n.groups.System().State.View": "every node has a replica of the system group",
}

// The state machine of a group without a local replica is empty, and a replica may be moved away at
// any time.
func TestOnlyPackageGroupsReadsTheMachineOfAReplica(t *testing.T) {
	find := func(f *ast.File) (found []*ast.SelectorExpr) {
		for n := range ast.Preorder(f) {
			if e, ok := n.(*ast.SelectorExpr); ok && readsTheState.MatchString(types.ExprString(e)) &&
				mayReadTheState[types.ExprString(e)] == "" {
				found = append(found, e)
			}
		}
		return found
	}
	for _, f := range allSources(t) {
		if f.test || !within(f.dir, "cmd") || f.dir == "cmd/internal/cluster/groups" {
			continue
		}
		for _, e := range find(f.ast) {
			t.Errorf("%s: %s: use a groups.Query, or check the result of Set.View", where(e), types.ExprString(e))
		}
	}
	sample, err := parser.ParseFile(fset, "sample.go", `package p
		func f() { r.State.View(f); g(local.State.TryView); r.State.Files(); set.View(0, f) }`, 0)
	if err != nil {
		t.Fatal(err)
	}
	if found := find(sample); len(found) != 2 {
		t.Errorf("found %d of the 2 reads in the sample", len(found))
	}
}

func TestOnlyPackagePeerSendsUntypedRequests(t *testing.T) {
	senders := map[string]bool{}
	for _, f := range allSources(t) {
		for n := range ast.Preorder(f.ast) {
			// replication.Node.Ask has three arguments, and the other functions of that name have more.
			call, ok := n.(*ast.CallExpr)
			if ok && !f.test && within(f.dir, "cmd") && len(call.Args) == 3 && strings.HasSuffix(types.ExprString(call.Fun), ".Ask") {
				senders[f.dir] = true
			}
		}
	}
	if len(senders) != 1 || !senders["cmd/internal/cluster/peer"] {
		t.Errorf("replication.Node.Ask is called in %v: declare a peer.Method instead", senders)
	}
}
