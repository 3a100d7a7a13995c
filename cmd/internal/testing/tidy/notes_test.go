package tidy

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	quotedGoFile = regexp.MustCompile("`([\\w./*-]*[\\w*]\\.go)`")
	quotedName   = regexp.MustCompile("`([A-Za-z][\\w.]*)(?:\\(\\))?`")
	mixedCase    = regexp.MustCompile(`[a-z][A-Z]|^[A-Z][a-z]`)
	word         = regexp.MustCompile(`\w+`)
)

// namesOutsideGo are the names in design notes that belong to another language.
var namesOutsideGo = []string{"UnderstudyProblem"}

func isDesignNote(name string) bool { return path.Base(name) == "DESIGN.md" }

// A design note gives the directory of each file that is not below its own.
func TestGoFilesNamedInDocumentsExist(t *testing.T) {
	eachText(t, func(document, text string) {
		if !strings.HasSuffix(document, ".md") {
			return
		}
		for _, m := range quotedGoFile.FindAllStringSubmatch(text, -1) {
			local := isDesignNote(document) && !strings.Contains(m[1], "/")
			if !slices.ContainsFunc(allSources(t), func(f file) bool {
				return pathEndsWith(f.path, m[1]) && (!local || within(f.path, path.Dir(document)))
			}) {
				t.Errorf("%s names %s, which does not exist there", document, m[1])
			}
		}
	})
}

// pathEndsWith reports whether the last elements of a path match a pattern.
func pathEndsWith(name, pattern string) bool {
	pattern = strings.TrimLeft(pattern, "./")
	elements := strings.Split(name, "/")
	first := max(len(elements)-1-strings.Count(pattern, "/"), 0)
	matches, _ := path.Match(pattern, path.Join(elements[first:]...)) // a malformed pattern matches nothing
	return matches
}

// Only names in mixed case are checked, because the others cannot be told from ordinary words.
func TestNamesInDesignNotesOccurInTheCode(t *testing.T) {
	known := wordsOfCode(t)
	eachText(t, func(document, text string) {
		if !isDesignNote(document) && document != "docs/architecture.md" {
			return
		}
		for _, m := range quotedName.FindAllStringSubmatch(text, -1) {
			for name := range strings.SplitSeq(m[1], ".") {
				if mixedCase.MatchString(name) && !known[name] && !slices.Contains(namesOutsideGo, name) {
					t.Errorf("%s names %s, which the code does not have", document, m[1])
				}
			}
		}
	})
}

// wordsOfCode returns all identifiers, and the words in all literals.
func wordsOfCode(t *testing.T) map[string]bool {
	words := map[string]bool{}
	for _, f := range allSources(t) {
		for n := range ast.Preorder(f.ast) {
			switch n := n.(type) {
			case *ast.Ident:
				words[n.Name] = true
			case *ast.BasicLit:
				for _, w := range word.FindAllString(n.Value, -1) {
					words[w] = true
				}
			}
		}
	}
	return words
}
