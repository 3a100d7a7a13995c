package unpacked

import (
	"go/ast"
	"go/token"

	"golang.org/x/tools/go/analysis"
)

// Analyzer reports side effects in the headers of if and switch, and && within || without
// parentheses.
var Analyzer = &analysis.Analyzer{
	Name: "unpacked",
	Doc:  "check for side effects in the headers of if and switch, and for && within || without parentheses",
	Run:  run,
}

func run(pass *analysis.Pass) (any, error) {
	for _, file := range pass.Files {
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.IfStmt:
				checkHeader(pass, "if", node.Init)
			case *ast.SwitchStmt:
				checkHeader(pass, "switch", node.Init)
			case *ast.TypeSwitchStmt:
				checkHeader(pass, "switch", node.Init)
			case *ast.BinaryExpr:
				if node.Op == token.LOR {
					checkAlternative(pass, node.X)
					checkAlternative(pass, node.Y)
				}
			}
		}
	}
	return nil, nil
}

// checkHeader reports a header's first statement unless it is a declaration or a plain assignment.
func checkHeader(pass *analysis.Pass, keyword string, first ast.Stmt) {
	if first == nil {
		return
	}
	if s, ok := first.(*ast.AssignStmt); ok && (s.Tok == token.DEFINE || s.Tok == token.ASSIGN) {
		return
	}
	pass.Reportf(first.Pos(), "move this statement to its own line before the %s", keyword)
}

// checkAlternative reports an operand of || that is an && without parentheses.
func checkAlternative(pass *analysis.Pass, operand ast.Expr) {
	if e, ok := operand.(*ast.BinaryExpr); ok && e.Op == token.LAND {
		pass.Reportf(e.Pos(), "put this && in parentheses, or give it a name, because it is an operand of ||")
	}
}
