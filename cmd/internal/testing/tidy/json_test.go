package tidy

import (
	"cmp"
	"go/ast"
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/surface"
)

// jsonPackages declare the JSON that other programs read: the HTTP API, the audit log, the output
// of --json and the files of a backup. Golden files pin the JSON that only nodes read.
var jsonPackages = []string{
	"./cmd/internal/api", "./cmd/internal/access/audit", "./cmd/internal/site/backup", "./cmd/internal/admin/migrate", "./cmd/understudy",
	"./cmd/internal/tools/bench", "./cmd/internal/tools/losttail", "./cmd/internal/tools/offline", "./cmd/internal/bridge/migration",
}

// isSubcommand reports whether a package declares the output of subcommands. The fields of all such
// packages are recorded under "main" without their type's name, so that types can move between them.
func isSubcommand(p *types.Package) bool {
	return slices.Contains([]string{"main", "bench", "losttail", "offline"}, p.Name())
}

func TestSurfaceOfJSON(t *testing.T) {
	allSources(t) // so that the test cache notices changes
	var lines []string
	for _, p := range typed(t, nil, jsonPackages...) {
		prefix := p.Name + "."
		if isSubcommand(p.Types) {
			prefix = "main."
		} else if p.Name == "migration" {
			prefix = "migrate." // its fields were recorded in that package
		}
		for _, f := range p.Syntax {
			ast.Inspect(f, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.TypeSpec:
					if s, ok := p.TypesInfo.TypeOf(n.Type).(*types.Struct); ok && n.Name.IsExported() && !isSubcommand(p.Types) {
						lines = append(lines, jsonFields(prefix+n.Name.Name+".", s)...)
						return false
					}
				case *ast.StructType:
					lines = append(lines, jsonFields(prefix, p.TypesInfo.TypeOf(n).(*types.Struct))...)
				}
				return true
			})
		}
	}
	surface.Check(t, "json.txt", lines)
}

// jsonFields returns a line for each tagged field, including those of embedded and anonymous
// structs.
func jsonFields(prefix string, s *types.Struct) (lines []string) {
	for i := range s.NumFields() {
		f := s.Field(i)
		tag, tagged := reflect.StructTag(s.Tag(i)).Lookup("json")
		name, options, _ := strings.Cut(tag, ",")
		kind, element := jsonType(f.Type())
		inner, isStruct := element.Underlying().(*types.Struct)
		switch {
		case f.Embedded() && name == "" && isStruct:
			lines = append(lines, jsonFields(prefix, inner)...)
		case tagged && name != "-":
			name = prefix + cmp.Or(name, f.Name())
			lines = append(lines, strings.TrimSpace(name+" "+kind+" "+options))
			if element == inner {
				lines = append(lines, jsonFields(name+".", inner)...)
			}
		}
	}
	return lines
}

// jsonType describes how a Go type appears in JSON. It also returns the innermost element type.
func jsonType(t types.Type) (string, types.Type) {
	wrap := func(before string, element types.Type) (string, types.Type) {
		kind, inner := jsonType(element)
		return before + kind, inner
	}
	named, _ := types.Unalias(t).(*types.Named)
	if named != nil && (hasMethod(named, "MarshalJSON") || hasMethod(named, "MarshalText")) {
		if alias, ok := t.(*types.Alias); ok && alias.Obj().Pkg().Path() == "encoding/json" { // the name that the field has
			return alias.Obj().Name(), t
		}
		return named.Obj().Name(), t
	}
	switch u := t.Underlying().(type) {
	case *types.Pointer:
		return wrap("?", u.Elem())
	case *types.Slice:
		if types.Identical(u.Elem(), types.Typ[types.Byte]) {
			return "base64", t
		}
		return wrap("[]", u.Elem())
	case *types.Array:
		return wrap("[]", u.Elem())
	case *types.Map:
		return wrap("map:", u.Elem())
	case *types.Basic:
		if u.Info()&types.IsInteger != 0 {
			return "integer", t
		}
		return u.Name(), t
	case *types.Struct:
		if named != nil && named.Obj().Exported() && !isSubcommand(named.Obj().Pkg()) {
			return named.Obj().Name(), t
		}
		return "object", t
	}
	return "any", t
}

func hasMethod(t types.Type, name string) bool {
	method, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
	return method != nil
}
