package tidy

import (
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// retiredWords maps each word that had a private meaning here to the word to use instead.
var retiredWords = map[string]string{
	"most": "limit, or xMax", "least": "xMin", "patience": "timeout", "patient": "retry",
	"lack": "missing", "lacks": "missing", "lacked": "missing", "lacking": "missing",
	"trouble": "cause, or lastErr", "troubles": "causes", "troubled": "unhealthy",
	"errand": "adminSession", "errands": "adminSessions", "particulars": "annotationData",
	"remains": "pendingPurge", "bury": "deadLetter, or tombstone", "buried": "deadLettered",
	"beside": "sideData", "judge": "authorize, authenticate or validate", "judged": "checked",
	"deaf": "unregistered", "young": "bootstrapping, or recent", "frozen": "readOnly",
	"face": "handler", "fate": "outcome", "fates": "outcomes", "likeness": "sectionCache",
	"pulse": "diskWatchdog", "duty": "syncLoad", "tempo": "throttle",
}

var camelWord = regexp.MustCompile(`[A-Z]?[a-z]+`)

// retiredIn returns the first retired word in a name of the given directory, and its replacement.
func retiredIn(dir, name string) (word, instead string) {
	for _, w := range camelWord.FindAllString(name, -1) {
		w = strings.ToLower(w)
		if w == "marks" && dir == "core" { // elsewhere a mark is a position
			return w, "messageMeta"
		}
		if instead := retiredWords[w]; instead != "" {
			return w, instead
		}
	}
	return "", ""
}

// Exported names outside internal/ are released, and keep their spelling.
func TestNamesUseStandardTerms(t *testing.T) {
	for _, f := range allSources(t) {
		internal := slices.Contains(strings.Split(f.dir, "/"), "internal") && !f.test
		check := func(id *ast.Ident) {
			if word, instead := retiredIn(f.dir, id.Name); word != "" && (!id.IsExported() || internal) {
				t.Errorf("%s: %s has the retired word %q; use %s", where(id), id.Name, word, instead)
			}
		}
		var visit func(ast.Node) bool
		visit = func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr: // the selected name is checked at its declaration
				ast.Inspect(n.X, visit)
				return false
			case *ast.KeyValueExpr: // a field's name is checked at its declaration
				ast.Inspect(n.Value, visit)
				return false
			case *ast.Ident:
				check(n)
			}
			return true
		}
		ast.Inspect(f.ast, visit)
	}
}

func TestRetiredWordsAreFoundInsideNames(t *testing.T) {
	for name, want := range map[string]string{
		"lingerMost": "most", "judgeAttach": "judge", "errDeaf": "deaf", "marksOf": "marks",
		"almost": "", "surface": "", "remarks": "", "blackbox": "",
	} {
		if got, _ := retiredIn("core", name); got != want {
			t.Errorf("%s: found %q, want %q", name, got, want)
		}
	}
}

// obscureTestName matches a test's name that has a case number, or a pronoun as its subject.
var obscureTestName = regexp.MustCompile(`^Test(What|Whatever|Who|Whoever|Those)[A-Z]|^Test\w*Case\d`)

func TestEveryTestNamesItsSubject(t *testing.T) {
	for _, f := range allSources(t) {
		for _, d := range f.ast.Decls {
			if test, ok := d.(*ast.FuncDecl); ok && f.test && obscureTestName.MatchString(test.Name.Name) {
				t.Errorf("%s: name the subject and the behaviour of %s", where(test), test.Name.Name)
			}
		}
	}
}

// A tab counts as four columns. A line with a long string is exempt, so that a search finds the
// text.
func TestNoHandWrittenLineExceeds140Columns(t *testing.T) {
	for _, f := range allSources(t) {
		exempt := map[int]bool{}
		for n := range ast.Preorder(f.ast) {
			if s, ok := n.(*ast.BasicLit); ok && len(s.Value) > 80 {
				for line := fset.Position(s.Pos()).Line; line <= fset.Position(s.End()).Line; line++ {
					exempt[line] = true
				}
			}
		}
		for i, line := range strings.Split(f.text, "\n") {
			if width := utf8.RuneCountInString(line) + 3*strings.Count(line, "\t"); width > 140 && !exempt[i+1] && !ast.IsGenerated(f.ast) {
				t.Errorf("%s:%d has %d columns: wrap it", f.path, i+1, width)
			}
		}
	}
}

// In interop, a new test suite goes below clients, faults, product or rabbitmq. A new rig goes
// below internal.
func TestInteropIsSortedByKind(t *testing.T) {
	entries, err := os.ReadDir(filepath.Join(rootDir, "interop"))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range entries {
		if e.IsDir() {
			got = append(got, e.Name())
		}
	}
	want := strings.Fields("bench clients differential faults internal product rabbitmq upgrade")
	if !slices.Equal(got, want) {
		t.Errorf("directories of interop: %v, want %v", got, want)
	}
}
