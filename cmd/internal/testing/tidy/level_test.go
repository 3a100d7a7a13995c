package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// usesNewestLevel lists the files that may name entry.Level, each with its reason.
var usesNewestLevel = map[string]string{
	"cmd/internal/admin/definitions/split.go":      "the parts of a file have entries that were converted to the program's level",
	"cmd/internal/admin/management/definitions.go": "an export names the program's level",
	"cmd/internal/node/node.go":                    "the level that the node reads",
	"cmd/internal/tools/vhostrestore/plan.go":      "an export names the program's level",
	"cmd/understudy/offline.go":                    "the level that the offline commands read",
	"cmd/understudy/version.go":                    "it prints the level",
	"core/machine.go":                              "the level that the state machine reads",
	"core/policy.go":                               "the checks before a proposal; apply passes the group's level",
	"link/tap.go":                                  "the level that a backup reads",
}

// entry.Level rises with a release. A feature that depended on it would be refused again after
// every upgrade, and would change how an old log is applied.
func TestNoFeatureDependsOnTheNewestLevel(t *testing.T) {
	used := map[string]bool{}
	for _, f := range allSources(t) {
		if f.test || strings.HasSuffix(f.dir, "test") {
			continue
		}
		for n := range ast.Preorder(f.ast) {
			if e, ok := n.(*ast.BinaryExpr); ok && e.Op.Precedence() == comparison && (isNewestLevel(e.X) || isNewestLevel(e.Y)) {
				t.Errorf("%s: ask for a row of internal/feature", where(n))
			}
			if e, ok := n.(ast.Expr); ok && isNewestLevel(e) {
				used[f.path] = true
				if usesNewestLevel[f.path] == "" {
					t.Errorf("%s: ask for a row of internal/feature, or add the file to usesNewestLevel", where(n))
				}
			}
		}
	}
	for path := range usesNewestLevel {
		if !used[path] {
			t.Errorf("%s does not name entry.Level: remove it from usesNewestLevel", path)
		}
	}
}

// comparison is the precedence of Go's comparison operators.
var comparison = token.EQL.Precedence()

func isNewestLevel(e ast.Expr) bool {
	_, isSelector := e.(*ast.SelectorExpr)
	return isSelector && types.ExprString(e) == "entry.Level"
}
