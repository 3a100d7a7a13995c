package sidecar

import (
	"go/types"
	"testing"

	"golang.org/x/tools/go/packages"
)

// A type that plays several roles collects flags, whose combinations no review can cover.
func TestNoTypeHasManyFlagsOrMethods(t *testing.T) {
	config := &packages.Config{Mode: packages.NeedName | packages.NeedTypes | packages.NeedSyntax}
	all := must(packages.Load(config, "./...", "../internal/tunnel"))
	if len(all) < 5 {
		t.Fatalf("%d packages", len(all))
	}
	for _, p := range all {
		for _, name := range p.Types.Scope().Names() {
			object := p.Types.Scope().Lookup(name)
			named, ok := object.Type().(*types.Named)
			if ok && named.Obj() == object && (named.NumMethods() > 50 || flagsOf(named) > 10) {
				t.Errorf("%s has %d methods and %d boolean fields", named, named.NumMethods(), flagsOf(named))
			}
		}
	}
}

// flagsOf includes the fields of embedded structures.
func flagsOf(t types.Type) (count int) {
	fields, ok := t.Underlying().(*types.Struct)
	for i := 0; ok && i < fields.NumFields(); i++ {
		f := fields.Field(i)
		if name := f.Type().String(); name == "bool" || name == "sync/atomic.Bool" {
			count++
		} else if f.Embedded() {
			count += flagsOf(f.Type())
		}
	}
	return count
}
