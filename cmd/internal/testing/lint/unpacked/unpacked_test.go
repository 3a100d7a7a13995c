package unpacked

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"

	"golang.org/x/tools/go/analysis"
)

// countFindings returns the number of findings in a function with the given body.
func countFindings(t *testing.T, body string) (count int) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "a.go", "package a\nfunc f() {\n"+body+"\n}", 0)
	if err != nil {
		t.Fatal(err)
	}
	pass := &analysis.Pass{
		Fset:   files,
		Files:  []*ast.File{file},
		Report: func(analysis.Diagnostic) { count++ },
	}
	if _, err := Analyzer.Run(pass); err != nil {
		t.Fatal(err)
	}
	return count
}

func TestAHeaderMayOnlyDeclareOrAssign(t *testing.T) {
	for body, want := range map[string]int{
		"if cancel(); err == nil {}":           1,
		"if n++; n > 1 {}":                     1,
		"if n--; n > 1 {}":                     1,
		"if n += 2; n > 1 {}":                  1,
		"if <-done; ok {}":                     1,
		"if a {} else if cancel(); b {}":       1,
		"go func() { if cancel(); a {} }()":    1,
		"switch cancel(); {}":                  1,
		"switch cancel(); x.(type) {}":         1,
		"if ready() {}":                        0,
		"if err := cancel(); err != nil {}":    0,
		"if err = cancel(); err != nil {}":     0,
		"switch x := next(); x.(type) {}":      0,
		"for i := 0; i < 2; i++ { cancel() };": 0,
	} {
		if got := countFindings(t, body); got != want {
			t.Errorf("%s has %d findings, want %d", body, got, want)
		}
	}
}

func TestAnAndWithinAnOrNeedsParentheses(t *testing.T) {
	for body, want := range map[string]int{
		"_ = a && b || c":              1,
		"_ = a || b && c":              1,
		"_ = a && b || c || d && e":    2,
		"_ = a && (b || c && d)":       1,
		"use(!(a || b && c))":          1,
		"switch { case a || b && c: }": 1,
		"_ = (a && b) || c":            0,
		"_ = a && (b || c)":            0,
		"_ = a && b && c":              0,
		"_ = a || b || !(c && d)":      0,
		"_ = a&b == 0 || use(c && d)":  0,
	} {
		if got := countFindings(t, body); got != want {
			t.Errorf("%s has %d findings, want %d", body, got, want)
		}
	}
}
