package page

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write api.d.ts anew")

// TestTheTypesAreThoseOfTheAPI keeps api.d.ts, by which the modules are checked, equal to
// cmd/internal/api.
func TestTheTypesAreThoseOfTheAPI(t *testing.T) {
	const file = "api.d.ts"
	want := declarations(t, "../../api")
	if *rewrite {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil || string(got) != want {
		t.Errorf("%s is not what cmd/internal/api says (%v): go test ./cmd/internal/admin/page -args -rewrite", file, err)
	}
}

// declarations returns TypeScript declarations for the types of a Go package.
func declarations(t *testing.T, dir string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files in %s: %v", dir, err)
	}
	var b strings.Builder
	b.WriteString("// Written from cmd/internal/api by this package's test: go test ./cmd/internal/admin/page -args -rewrite\n\ndeclare namespace api {\n")
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range f.Decls {
			if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.TYPE {
				for _, spec := range g.Specs {
					declare(&b, spec.(*ast.TypeSpec))
				}
			}
		}
	}
	b.WriteString("}\n")
	return b.String()
}

// declare writes one type; a struct that is not for JSON is left out.
func declare(b *strings.Builder, spec *ast.TypeSpec) {
	s, ok := spec.Type.(*ast.StructType)
	if !ok {
		fmt.Fprintf(b, "  type %s = %s;\n", spec.Name, typeOf(spec.Type))
		return
	}
	var fields, bases []string
	for _, f := range s.Fields.List {
		name, options, _ := strings.Cut(tagOf(f), ",")
		if strings.Contains(name, "-") && name != "-" {
			name = strconv.Quote(name)
		}
		switch {
		case len(f.Names) == 0:
			base := typeOf(f.Type)
			if inner, optional := strings.CutSuffix(base, " | null"); optional {
				base = "Partial<" + inner + ">"
			}
			bases = append(bases, base)
		case name == "" || name == "-":
		case strings.Contains(options, "omitempty"):
			fields = append(fields, fmt.Sprintf("    %s?: %s;\n", name, strings.TrimSuffix(typeOf(f.Type), " | null")))
		default:
			fields = append(fields, fmt.Sprintf("    %s: %s;\n", name, typeOf(f.Type)))
		}
	}
	if len(fields)+len(bases) == 0 {
		return
	}
	fmt.Fprintf(b, "  interface %s", spec.Name)
	if len(bases) > 0 {
		fmt.Fprintf(b, " extends %s", strings.Join(bases, ", "))
	}
	fmt.Fprintf(b, " {\n%s  }\n", strings.Join(fields, ""))
}

func tagOf(f *ast.Field) string {
	if f.Tag == nil {
		return ""
	}
	text, err := strconv.Unquote(f.Tag.Value)
	if err != nil {
		return ""
	}
	return reflect.StructTag(text).Get("json")
}

func typeOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeOf(e.X) + " | null"
	case *ast.ArrayType:
		inner := typeOf(e.Elt)
		if strings.Contains(inner, " ") {
			inner = "(" + inner + ")"
		}
		return inner + "[]"
	case *ast.MapType:
		return "Record<string, " + typeOf(e.Value) + ">"
	case *ast.SelectorExpr:
		if e.Sel.Name == "Time" {
			return "string"
		}
		return "any" // json.RawMessage
	case *ast.Ident:
		switch e.Name {
		case "string", "any":
			return e.Name
		case "bool":
			return "boolean"
		case "byte", "int", "int64", "uint8", "uint16", "uint32", "uint64", "float64":
			return "number"
		}
		return e.Name
	}
	return "any"
}
