package tidy

import (
	"go/types"
	"slices"
	"strings"
	"testing"
)

// appliers lists the packages that may have a core.Machine, each with the entries that it applies.
var appliers = map[string]string{
	"core/store":                     "the log of a running group",
	"amqp/internal/brokertest":       "those of tests",
	"core/coretest":                  "those of tests",
	"cmd/internal/admin/definitions": "an import, on a scratch machine",
	"cmd/internal/monitor/timeline":  "old entries, on a copy of the state",
	"cmd/internal/site/standby":      "the log of a stopped group, on a copy of the state",
	"cmd/internal/tools/losttail":    "the unreplicated entries of a stopped node",
	"cmd/internal/tools/offline":     "the log of a stopped node",
}

// Types decide, because a package can get a Machine from a function without naming either.
func TestOnlyTheCodeThatAppliesEntriesHasAMachine(t *testing.T) {
	var dirs []string
	for _, f := range allSources(t) {
		imports := strings.Contains(f.text, modulePath+`/core"`) || strings.Contains(f.text, modulePath+`/core/store"`)
		if imports && !f.test && !within(f.dir, "interop") && !slices.Contains(dirs, "./"+f.dir) {
			dirs = append(dirs, "./"+f.dir)
		}
	}
	for _, p := range typed(t, nil, dirs...) {
		dir := strings.TrimPrefix(p.PkgPath, modulePath+"/")
		at := ""
		for x, value := range p.TypesInfo.Types {
			if mentionsMachine(value.Type) {
				at = p.Fset.Position(x.Pos()).String()
			}
		}
		switch listed := appliers[dir] != ""; {
		case at != "" && !listed:
			t.Errorf("%s: take a *core.View, or add %s to appliers", at, dir)
		case at == "" && listed:
			t.Errorf("%s has no core.Machine: remove it from appliers", dir)
		}
	}
}

func mentionsMachine(t types.Type) bool {
	return t != nil && strings.Contains(t.String(), modulePath+"/core.Machine")
}

func TestAViewHasNoWayBackToItsMachine(t *testing.T) {
	view := typed(t, nil, "./core")[0].Types.Scope().Lookup("View").Type()
	for method := range types.NewMethodSet(types.NewPointer(view)).Methods() {
		if mentionsMachine(method.Type()) {
			t.Errorf("View.%s takes or returns a Machine", method.Obj().Name())
		}
	}
	for field := range view.Underlying().(*types.Struct).Fields() {
		if field.Exported() || mentionsMachine(field.Type()) {
			t.Errorf("View.%s is exported, or refers to a Machine", field.Name())
		}
	}
}
