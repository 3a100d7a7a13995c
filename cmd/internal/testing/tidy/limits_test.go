package tidy

import (
	"go/ast"
	"go/constant"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/go/packages"
)

var (
	// limitName matches constants such as frameMax, and the fields of variables such as ourBounds.
	limitName = regexp.MustCompile(`\.(max|most|limit)[A-Z]|(Max|Most|Limit)([A-Z]\w*)?$|(Bounds|Budget|Limits)\.`)
	quantity  = regexp.MustCompile(`^([\d,]+)(?: (KiB|MiB|GiB|s|days)\b)?`)
)

// number is an integer constant of the broker.
type number struct {
	value    int64
	duration bool
}

// A new limit needs a row in docs/limits.md and a line in testdata/limit-constants.txt, or else its
// name in testdata/internal-limits.txt. Durations need not be listed, but are checked if they are.
func TestEveryLimitIsInTheManualWithItsValue(t *testing.T) {
	numbers := brokerNumbers(t)
	listed := map[string]bool{}
	note := func(file, name string) bool {
		_, ok := numbers[name]
		if listed[name] = true; !ok {
			t.Errorf("%s names %s, which is no constant", file, name)
		}
		return ok
	}
	values := documentedLimits(t)
	for _, line := range linesOf(t, "cmd/internal/testing/tidy/testdata/limit-constants.txt") {
		row, names, _ := strings.Cut(line, " | ")
		for name := range strings.FieldsSeq(names) {
			known := note("limit-constants.txt", name)
			if value, ok := values[row]; !ok {
				t.Errorf("docs/limits.md has no row %q, which limit-constants.txt gives for %s", row, name)
			} else if known && !states(value, numbers[name]) {
				t.Errorf("docs/limits.md gives %s for %s, which is %d", value, name, numbers[name].value)
			}
		}
	}
	for _, line := range linesOf(t, "cmd/internal/testing/tidy/testdata/internal-limits.txt") {
		names, _, _ := strings.Cut(line, "#")
		for name := range strings.FieldsSeq(names) {
			note("internal-limits.txt", name)
		}
	}
	for name, n := range numbers {
		if limitName.MatchString(name) && !n.duration && !listed[name] {
			t.Errorf("%s = %d looks like a limit: add it to docs/limits.md and testdata/limit-constants.txt, or to internal-limits.txt",
				name, n.value)
		}
	}
}

// documentedLimits returns the value of each row of docs/limits.md and internal/limits/DESIGN.md, by
// the row's first cell.
func documentedLimits(t *testing.T) map[string]string {
	values := map[string]string{}
	for _, line := range slices.Concat(linesOf(t, "docs/limits.md"), linesOf(t, "internal/limits/DESIGN.md")) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			values[strings.TrimSpace(cells[1])] = strings.TrimSpace(cells[2])
		}
	}
	return values
}

func linesOf(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(rootDir, path))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(text), "\n")
}

// states reports whether text begins with the value of n. If text is a time and n is a plain
// integer, n may be in seconds or in milliseconds.
func states(text string, n number) bool {
	m := quantity.FindStringSubmatch(text)
	if m == nil {
		return false
	}
	count, err := strconv.ParseInt(strings.ReplaceAll(m[1], ",", ""), 10, 64)
	count *= map[string]int64{"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "s": 1, "days": 24 * 3600}[m[2]]
	switch isTime := m[2] == "s" || m[2] == "days"; {
	case err != nil:
		return false
	case n.duration:
		return isTime && n.value == count*int64(time.Second)
	default:
		return n.value == count || (isTime && n.value == count*1000)
	}
}

// brokerNumbers returns the package-level integer constants of the binary's packages, and the
// constant fields of their package-level struct variables, by name.
func brokerNumbers(t *testing.T) map[string]number {
	t.Helper()
	var paths []string
	for _, f := range allSources(t) {
		tooling := within(f.dir, "interop") || within(f.dir, "deploy") ||
			strings.HasSuffix(f.dir, "test") || slices.Contains(forTests, f.dir)
		if !f.test && !tooling && !slices.Contains(paths, "./"+f.dir) {
			paths = append(paths, "./"+f.dir)
		}
	}
	numbers := map[string]number{}
	for _, p := range typed(t, nil, paths...) {
		prefix := areaPrefix.ReplaceAllString(shortPath(p.Types), "") + "."
		add := func(name string, typ types.Type, value constant.Value) {
			if value == nil || constant.ToInt(value).Kind() != constant.Int {
				return
			}
			n, _ := constant.Int64Val(constant.ToInt(value))
			numbers[prefix+name] = number{n, typ.String() == "time.Duration"}
		}
		for _, name := range p.Types.Scope().Names() {
			if c, ok := p.Types.Scope().Lookup(name).(*types.Const); ok && !enumerated(c) {
				add(name, c.Type(), c.Val())
			}
		}
		eachConstantField(p, add)
	}
	return numbers
}

// enumerated reports whether a constant has one of this module's types, as enumerations do.
func enumerated(c *types.Const) bool { return strings.HasPrefix(c.Type().String(), modulePath) }

func eachConstantField(p *packages.Package, visit func(string, types.Type, constant.Value)) {
	for _, init := range p.TypesInfo.InitOrder {
		literal, ok := init.Rhs.(*ast.CompositeLit)
		if !ok {
			continue
		}
		for _, element := range literal.Elts {
			if field, ok := element.(*ast.KeyValueExpr); ok {
				x := p.TypesInfo.Types[field.Value]
				visit(init.Lhs[0].Name()+"."+types.ExprString(field.Key), x.Type, x.Value)
			}
		}
	}
}

func TestAValueInTheTableIsComparedWithItsUnit(t *testing.T) {
	for _, c := range []struct {
		text string
		n    number
		want bool
	}{
		{"65,536", number{value: 1 << 16}, true}, {"65,535", number{value: 1 << 16}, false},
		{"16 MiB by default", number{value: 16 << 20}, true}, {"16 KiB", number{value: 16 << 20}, false},
		{"2 s", number{int64(2 * time.Second), true}, true}, {"2 steps", number{value: 2000}, false}, {"many", number{}, false},
	} {
		if got := states(c.text, c.n); got != c.want {
			t.Errorf("%q states %+v: %v, want %v", c.text, c.n, got, c.want)
		}
	}
}

// areaPrefix matches the part of a package's path that the lists of constants omit.
var areaPrefix = regexp.MustCompile(`^cmd/internal/(\w+/)?`)

func shortPath(p *types.Package) string { return strings.TrimPrefix(p.Path(), modulePath+"/") }
