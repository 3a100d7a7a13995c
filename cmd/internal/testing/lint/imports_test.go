package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"

	"golang.org/x/tools/go/analysis"
)

func TestTheRulesRefuseImportsThatPointUpwards(t *testing.T) {
	const root = "/core/a.b [1]" // neither part may confuse the patterns
	analyzer, err := importAnalyzer(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		file, imported string
		want           bool
	}{
		{"core/a.go", "~/core/entry", true},
		{"core/a.go", "~/session", false},
		{"core/a.go", "~/internal/testing/golden", false},
		{"core/a_test.go", "~/internal/testing/golden", true},
		{"core/entry/a.go", "~/core", false},
		{"replication/log/a.go", "~/core/entry", false},
		{"amqp/v091/a.go", "~/core/message", true},
		{"amqp/internal/mqtt/a.go", "~/session", true},
		{"amqp/v091/a.go", "~/replication", false},
		{"session/a.go", "~/amqp/v091", false},
		{"link/a.go", "~/core", false},
		{"interop/faults/failover/a.go", "~/interop/internal/harness", true},
		{"interop/faults/failover/a.go", "~/amqp/v10/wire", false},
		{"cmd/internal/api/a.go", "~/cmd/internal/node", false},
		{"cmd/internal/api/a_test.go", "~/cmd/internal/node", true},
		{"cmd/understudy/a.go", "~/cmd/internal/util", false},
		{"cmd/understudy/a.go", "~/internal/testing/powercut", false},
		{"link/a.go", "go.opentelemetry.io/otel/trace", false},
	} {
		files := token.NewFileSet()
		source := fmt.Sprintf("package a\nimport %q", strings.Replace(c.imported, "~", modulePath, 1))
		file, err := parser.ParseFile(files, root+"/"+c.file, source, 0)
		if err != nil {
			t.Fatal(err)
		}
		allowed := true
		pass := &analysis.Pass{Fset: files, Files: []*ast.File{file}, Report: func(analysis.Diagnostic) { allowed = false }}
		if _, err := analyzer.Run(pass); err != nil || allowed != c.want {
			t.Errorf("%s imports %s: allowed %v, want %v (error: %v)", c.file, c.imported, allowed, c.want, err)
		}
	}
}
