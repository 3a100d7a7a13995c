package tidy

import (
	"go/ast"
	"go/token"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

// suppliedLabels lists the labels whose fixed values the package telemetry gets from another
// package, each with the declarations that hold those values.
var suppliedLabels = []struct{ metric, label, dir, declarations string }{
	{"rabbitmq_auth_attempts_total", "protocol", "cmd/internal/access/login", `Attempts`},
	{"understudy_logins_total", "backend", "cmd/internal/access/httpauth", `Name`},
	{"understudy_logins_total", "backend", "cmd/internal/access/identity", `LocalName|OAuthName`},
	{"understudy_logins_total", "backend", "cmd/internal/access/identity/ldap", `Parameter`},
	{"understudy_node_info", "role", "cmd/internal/config", `Role[A-Z]\w+`},
	{"understudy_problem", "problem", "cmd/internal/api", `Problem[A-Z]\w+`},
	{"understudy_problem", "severity", "cmd/internal/api", `Warning|Critical`},
	{"understudy_trace_step_seconds", "step", "cmd/internal/monitor/tracing", `operations`},
}

// No scrape shows all of these values, so they are read from the source code.
func TestSurfaceOfSuppliedLabelValues(t *testing.T) {
	var lines []string
	for _, x := range suppliedLabels {
		names := regexp.MustCompile("^(" + x.declarations + ")$")
		var values []string
		for _, f := range allSources(t) {
			if f.dir == x.dir && !f.test {
				values = append(values, declaredStrings(f.ast, names)...)
			}
		}
		if len(values) == 0 {
			t.Errorf("%s does not declare %s: correct suppliedLabels", x.dir, x.declarations)
		}
		for _, value := range values {
			lines = append(lines, x.metric+" "+x.label+"="+value)
		}
	}
	surface.Check(t, "suppliedlabels.txt", lines)
}

// declaredStrings returns the string literals in the constants, variables and functions whose names
// match.
func declaredStrings(f *ast.File, names *regexp.Regexp) (values []string) {
	ast.Inspect(f, func(n ast.Node) bool {
		var name string
		switch n := n.(type) {
		case *ast.FuncDecl:
			name = n.Name.Name
		case *ast.ValueSpec:
			name = n.Names[0].Name
		default:
			return true
		}
		if names.MatchString(name) {
			values = append(values, stringsBelow(n)...)
		}
		return false
	})
	return values
}

func stringsBelow(root ast.Node) (values []string) {
	for n := range ast.Preorder(root) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			values = append(values, strings.Trim(literal.Value, "\"`"))
		}
	}
	return values
}
