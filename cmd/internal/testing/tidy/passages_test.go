package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// passage is a piece of text that a user reads: a paragraph, a table row or a string literal.
type passage struct {
	line int // of the first character
	text string
}

// passagesOf returns the user-facing text of a file. The name is relative to the root.
func passagesOf(t *testing.T, name, text string) []passage {
	switch ext := path.Ext(name); {
	case strings.Contains(name, "/testdata/") || strings.Contains(name, "/vendor/"):
		return nil
	case ext == ".md":
		return paragraphs(text, 1)
	case ext == ".go":
		return goPassages(t, name, text)
	case within(name, "cmd/internal/admin/page") && ext == ".js":
		return scriptPassages(text)
	case within(name, "cmd/internal/admin/page") && ext == ".html", within(name, "docs") && ext == ".svg":
		return markupPassages(text, 1)
	case within(name, "deploy") && ext != ".sum" && ext != ".mod":
		return paragraphs(text, 1)
	}
	return nil
}

var paragraphStart = regexp.MustCompile(`^\s*(\||- |\d+\. |$)`)

// paragraphs splits text at blank lines, table rows and list items.
func paragraphs(text string, firstLine int) (all []passage) {
	for i, line := range strings.Split(text, "\n") {
		if i == 0 || paragraphStart.MatchString(line) {
			all = append(all, passage{firstLine + i, line})
		} else {
			all[len(all)-1].text += "\n" + line
		}
	}
	return all
}

// goPassages returns the comments of a doc.go, and the string literals of product code.
func goPassages(t *testing.T, name, text string) (all []passage) {
	if strings.HasSuffix(name, "_test.go") {
		return nil
	}
	set := token.NewFileSet()
	parsed, err := parser.ParseFile(set, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if path.Base(name) == "doc.go" && parsed.Doc != nil {
		all = paragraphs(parsed.Doc.Text(), set.Position(parsed.Doc.Pos()).Line)
	}
	dir := path.Dir(name)
	if within(dir, "interop") || strings.HasSuffix(dir, "test") || slices.Contains(forTests, dir) {
		return all
	}
	ast.Inspect(parsed, func(n ast.Node) bool {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			if value, err := strconv.Unquote(literal.Value); err == nil && isProse(value) {
				all = append(all, paragraphs(value, set.Position(literal.Pos()).Line)...)
			}
		}
		return true
	})
	return all
}

var label = regexp.MustCompile(`^[A-Z][a-z]+$|^[A-Z]+$`)

// isProse reports whether a literal is meant for people. A single word in lower case is a key or an
// enumerated value.
func isProse(text string) bool {
	return strings.ContainsAny(text, " \n") || label.MatchString(text)
}

var markupText = regexp.MustCompile(`[^<>"]+`)

// markupPassages returns the text between tags, and the values of attributes.
func markupPassages(text string, firstLine int) (all []passage) {
	for _, at := range markupText.FindAllStringIndex(text, -1) {
		if piece := text[at[0]:at[1]]; isProse(piece) {
			all = append(all, passage{firstLine + strings.Count(text[:at[0]], "\n"), piece})
		}
	}
	return all
}

// scriptToken matches the next comment, quoted string, brace or backtick of JavaScript code.
var (
	scriptToken = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|"(?:\\.|[^"\n])*"|'(?:\\.|[^'\n])*'|[{}` + "`]")
	templateEnd = regexp.MustCompile("`|\\$\\{|$")
)

// scriptPassages returns the text in the string and template literals of a JavaScript file.
func scriptPassages(code string) (all []passage) {
	var open []byte // '{' for a block, '$' for an expression in a template
	for at := 0; at < len(code); {
		m := scriptToken.FindStringIndex(code[at:])
		if m == nil {
			break
		}
		found, inTemplate := code[at+m[0]:at+m[1]], false
		at += m[1]
		line := 1 + strings.Count(code[:at], "\n")
		switch found[0] {
		case '"', '\'':
			all = append(all, markupPassages(found[1:len(found)-1], line)...)
		case '{':
			open = append(open, '{')
		case '}':
			if n := len(open) - 1; n >= 0 {
				inTemplate, open = open[n] == '$', open[:n]
			}
		case '`':
			inTemplate = true
		}
		if inTemplate {
			end := templateEnd.FindStringIndex(code[at:])
			all = append(all, markupPassages(code[at:at+end[0]], line)...)
			if end[1]-end[0] == len("${") {
				open = append(open, '$')
			}
			at += end[1]
		}
	}
	return all
}
