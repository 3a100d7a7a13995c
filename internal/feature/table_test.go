package feature_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
)

// rows parses the table. Constants cannot be listed at run time.
func rows(t *testing.T) (all []*ast.ValueSpec) {
	t.Helper()
	table, err := parser.ParseFile(token.NewFileSet(), "table.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(table) {
		if row, ok := n.(*ast.ValueSpec); ok {
			all = append(all, row)
		}
	}
	return all
}

func TestEveryRowKeepsItsRecordedLevel(t *testing.T) {
	text, err := os.ReadFile("testdata/levels.txt")
	if err != nil {
		t.Fatal(err)
	}
	recorded := strings.Split(string(text), "\n")
	recorded = slices.DeleteFunc(recorded, func(line string) bool { return line == "" || line[0] == '#' })
	var table []string
	for _, row := range rows(t) {
		line := types.ExprString(row.Values[0]) + " " + row.Names[0].Name
		table = append(table, line)
		if !slices.Contains(recorded, line) {
			t.Errorf("testdata/levels.txt lacks %q: add the line only if the row is new", line)
		}
	}
	for _, line := range recorded {
		if !slices.Contains(table, line) {
			t.Errorf("the table lacks %q: a row keeps its level, because old logs are still applied by it", line)
		}
	}
}

func TestEveryRowDescribesBothBehaviours(t *testing.T) {
	for _, row := range rows(t) {
		if text := row.Doc.Text(); !strings.HasPrefix(text, "Before: ") || !strings.Contains(text, ".\nAfter: ") {
			t.Errorf("%s needs a comment with the sentences \"Before: ...\" and \"After: ...\"", row.Names[0])
		}
	}
}
