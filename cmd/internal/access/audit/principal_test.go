package audit

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestEveryLineHasAPrincipalThatNoNameDecides(t *testing.T) {
	const external = "oauth2:https://login.example.org:8443#alice@example.org"
	cases := []struct {
		event Event
		want  string
	}{
		{Event{By: "guest", Principal: external}, external},
		{Event{By: "guest"}, Unknown},
		{Event{User: "guest", Peer: "peer"}, Unknown},
		{Event{Peer: "peer"}, Anonymous},
		{Event{}, Node},
	}
	disk := vfs.NewMem()
	l := open(t, disk, Options{})
	for i, c := range cases {
		l.Keep(c.event)
		if got := lines(t, disk, Name)[i].Principal; got != c.want {
			t.Errorf("%+v has the principal %q, want %q", c.event, got, c.want)
		}
	}
}

// This test scans the source code for audit events without a principal, and so covers those that a
// test of one node cannot cause, such as drills and rejoins. Packages management and accounts are
// left out: they add the request's principal to each line.
func TestEveryWriterThatNamesAUserGivesAPrincipal(t *testing.T) {
	files, found := token.NewFileSet(), 0
	inspect := func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok {
			if method, ok := call.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "Did" { // it adds the principal
				found++
				return false
			}
		}
		if keys := eventKeys(n); keys["By"] || keys["User"] {
			found++
			if !keys["Principal"] {
				t.Errorf("%s: the line names a user but no Principal", files.Position(n.Pos()))
			}
		}
		return true
	}
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.Name() == "management", d.Name() == "accounts", d.Name() == "testdata":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, inspect)
		}
		return err
	})
	if err != nil || found == 0 {
		t.Errorf("found %d writers: %v", found, err)
	}
}

// eventKeys returns the fields that an audit.Event literal sets, and nil for any other node.
func eventKeys(n ast.Node) map[string]bool {
	literal, ok := n.(*ast.CompositeLit)
	if !ok || literal.Type == nil || types.ExprString(literal.Type) != "audit.Event" {
		return nil
	}
	keys := map[string]bool{}
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			keys[types.ExprString(pair.Key)] = true
		}
	}
	return keys
}
