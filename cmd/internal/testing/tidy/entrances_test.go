package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/entrances"
)

// notEntrances lists code that looks like a way into the broker, but needs no row in the permission
// table. Each entry has its reason.
var notEntrances = map[string]string{
	"attach in cmd/internal/node/rehearsal":            "a drill resumes stored sessions in a copy that no client reaches",
	"attach in cmd/internal/cluster/groups/groupstest": "only tests use it",
	"login.Service.Authenticate":                       "the other methods call it",
	"login.Service.Ticket":                             "it continues a login for one session; sidecartest checks the permissions",
	"login.Service.Anonymous":                          "it admits loopback callers to a standby that has neither users nor vhosts",
}

func TestEveryEntranceAndLoginMethodIsListed(t *testing.T) {
	found := map[string]token.Position{}
	for _, f := range allSources(t) {
		if f.test || strings.HasPrefix(f.dir, "interop") {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			for _, mark := range entranceMarks(f.dir, n) {
				found[mark] = where(n)
			}
		}
	}
	listed := slices.Collect(maps.Keys(notEntrances))
	for _, list := range []entrances.List{entrances.Entrances, entrances.LoginMethods} {
		for _, marks := range list {
			listed = append(listed, marks...)
		}
	}
	for mark, at := range found {
		if !slices.Contains(listed, mark) {
			t.Errorf("%s: %q is a new entrance or login method: list it in cmd/internal/testing/entrances", at, mark)
		}
	}
	for _, mark := range listed {
		if _, exists := found[mark]; !exists {
			t.Errorf("%q is listed, but not in the source", mark)
		}
	}
}

// entranceMarks returns a label for each way into the broker, and each login method, that a syntax
// node indicates.
func entranceMarks(dir string, n ast.Node) (marks []string) {
	switch n := n.(type) {
	case *ast.CompositeLit:
		switch name := types.ExprString(n.Type); {
		case name == "session.Attach" && !isOwn(n):
			return []string{"attach in " + dir}
		case name == "login.Bridge":
			return []string{"bridge in " + dir}
		}
	case *ast.SelectorExpr:
		if types.ExprString(n) == "admin.Relay" {
			return []string{"relay in " + dir}
		}
		if types.ExprString(n) == "admin.Probes" {
			return []string{"probes in " + dir}
		}
		if n.Sel.Name == "DoValidated" && dir != "session" {
			return []string{"unvalidated command in " + dir}
		}
	case *ast.GenDecl:
		if dir == "amqp/sasl" && n.Tok == token.CONST {
			for _, spec := range n.Specs {
				marks = append(marks, "sasl."+spec.(*ast.ValueSpec).Names[0].Name)
			}
		}
	case *ast.FuncDecl:
		return loginMarks(dir, n)
	}
	return marks
}

// loginMarks finds the backends, and the methods of the login service that return an identity.
func loginMarks(dir string, f *ast.FuncDecl) []string {
	if f.Recv == nil || !f.Name.IsExported() || f.Type.Results == nil {
		return nil
	}
	receiver := types.ExprString(f.Recv.List[0].Type)
	result := types.ExprString(f.Type.Results.List[0].Type)
	identifies := result == "*auth.Identity" || result == "api.Whoami"
	switch {
	case dir == "cmd/internal/access/login" && (identifies || f.Name.Name == "Certificate"):
		return []string{"login.Service." + f.Name.Name}
	case f.Name.Name == "Login" && identifies && receiver != "*Service":
		return []string{"backend in " + dir}
	}
	return nil
}

// isOwn reports whether a session.Attach is always for a session of the broker itself.
func isOwn(literal *ast.CompositeLit) bool {
	return slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
		pair, ok := e.(*ast.KeyValueExpr)
		return ok && types.ExprString(pair.Key) == "Own" && types.ExprString(pair.Value) == "true"
	})
}

// A group applies no entries while a callback reads its state machine. So a callback must read one
// portion of a listing, and not loop over all of them.
func TestNoViewReadsAllPortionsOfAListing(t *testing.T) {
	for _, f := range allSources(t) {
		// A failover drill is exempt: it reads a copy of the state that no client waits for.
		if f.test || !strings.HasPrefix(f.dir, "cmd/internal/") || f.dir == "cmd/internal/node/rehearsal" {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			view, ok := n.(*ast.FuncLit)
			if !ok || view.Type.Params.NumFields() == 0 || types.ExprString(view.Type.Params.List[0].Type) != "*core.View" {
				continue
			}
			for n := range ast.Preorder(view.Body) {
				if loop, ok := n.(*ast.ForStmt); ok && loop.Cond != nil && strings.Contains(types.ExprString(loop.Cond), ".Ended()") {
					t.Errorf("%s: the group waits for the whole listing: use groups.Replica.ViewPortions", where(loop))
				}
			}
		}
	}
}
