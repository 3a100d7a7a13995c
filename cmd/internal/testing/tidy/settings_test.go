package tidy

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"golang.org/x/tools/go/packages"
)

const configPath = modulePath + "/cmd/internal/config"

// The packages below node get pointers to its settings, so they could change them too.
func TestNoPartOfANodeAssignsToASetting(t *testing.T) {
	const areas = modulePath + "/cmd/internal/"
	for _, p := range typed(t, nil, areas+"node", areas+"site/...", areas+"admin/management") {
		for _, at := range changesOfSettings(p) {
			t.Errorf("%s: settings are constant once they are loaded: put what the start finds out into startup.Plan", at)
		}
	}
}

// This tests the check itself, with each way to change a setting on a line of its own.
func TestAnAssignmentToASettingIsFound(t *testing.T) {
	path, err := filepath.Abs(filepath.Join(rootDir, "cmd/internal/site/rejoin/bad.go"))
	if err != nil {
		t.Fatal(err)
	}
	bad := `package rejoin

import "` + configPath + `"

func bad(o *Options, c *config.Config) (id uint64, join *string) {
	id, c.Join = c.NodeID, ""
	o.Config.NodeID++
	o.Config = *c
	*c = o.Config
	c.RabbitMQ.Translated.Ignored[0] = ""
	join = &c.Join
	(&c.LinkSettings).Link = ""
	c = &o.Config
	return id, join
}
`
	var lines []int
	for _, at := range changesOfSettings(typed(t, map[string][]byte{path: []byte(bad)}, modulePath+"/cmd/internal/site/rejoin")[0]) {
		lines = append(lines, at.Line)
	}
	if want := []int{6, 7, 8, 9, 10, 11, 12, 12}; !slices.Equal(lines, want) {
		t.Errorf("found the lines %v, want %v", lines, want)
	}
}

// changesOfSettings returns the places that assign to a config.Config or a part of one, or that take a part's address.
func changesOfSettings(p *packages.Package) (found []token.Position) {
	check := func(target ast.Expr, mayBeWhole bool) {
		_, isVariable := target.(*ast.Ident)
		whole := !mayBeWhole && !isVariable && isConfig(p.TypesInfo.TypeOf(target))
		if whole || isPartOfConfig(p.TypesInfo, target) {
			found = append(found, p.Fset.Position(target.Pos()))
		}
	}
	for _, f := range p.Syntax {
		for n := range ast.Preorder(f) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for _, target := range n.Lhs {
					check(target, false)
				}
			case *ast.IncDecStmt:
				check(n.X, false)
			case *ast.UnaryExpr:
				if n.Op == token.AND {
					check(n.X, true)
				}
			}
		}
	}
	return found
}

// configType matches config.Config and its groups.
var configType = regexp.MustCompile("^" + regexp.QuoteMeta(configPath) + `\.(Config|\w+Settings)$`)

func isConfig(t types.Type) bool { return t != nil && configType.MatchString(t.String()) }

// isPartOfConfig reports whether an expression selects from a config.Config, at any depth.
func isPartOfConfig(info *types.Info, x ast.Expr) bool {
	switch x := ast.Unparen(x).(type) {
	case *ast.SelectorExpr:
		from := info.TypeOf(x.X)
		if pointer, ok := from.(*types.Pointer); ok {
			from = pointer.Elem()
		}
		return isConfig(from) || isPartOfConfig(info, x.X)
	case *ast.IndexExpr:
		return isPartOfConfig(info, x.X)
	}
	return false
}
