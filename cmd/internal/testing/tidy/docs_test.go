package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	quoted   = regexp.MustCompile("`([A-Za-z0-9_./-]+)`")
	testName = regexp.MustCompile(`\bTest[A-Z][A-Za-z0-9_]+`)
)

// foreignTest is a test in a client library's own suite. Documents may name it, although it is not
// in this repository.
const foreignTest = "TestConnection_Close_WhenMemoryAlarmIsActive"

func TestPathsInDocumentsExist(t *testing.T) {
	eachText(t, func(path, text string) {
		if !strings.HasSuffix(path, ".md") {
			return
		}
		for _, m := range quoted.FindAllStringSubmatch(text, -1) {
			if top, _, _ := strings.Cut(m[1], "/"); slices.Contains(topFolders, top) && !exists(filepath.Join(rootDir, m[1])) &&
				!exists(filepath.Join(rootDir, filepath.Dir(path), m[1])) && !declared(t, m[1]) {
				t.Errorf("%s names %s, which does not exist", path, m[1])
			}
		}
	})
}

// declared reports whether text is DIRECTORY.NAME, and the package in that directory mentions the
// name.
func declared(t *testing.T, text string) bool {
	dir, name, _ := strings.Cut(text, ".")
	return name != "" && slices.ContainsFunc(allSources(t), func(f file) bool {
		return f.dir == dir && (strings.Contains(f.text, " "+name) || strings.Contains(f.text, "\t"+name))
	})
}

func TestTestsNamedInDocumentsExist(t *testing.T) {
	var code strings.Builder
	for _, f := range allSources(t) {
		if f.test {
			code.WriteString(f.text)
		}
	}
	eachText(t, func(path, text string) {
		if !strings.HasSuffix(path, ".md") {
			return
		}
		for _, name := range testName.FindAllString(text, -1) {
			if name != foreignTest && !strings.Contains(code.String(), "func "+name+"(") {
				t.Errorf("%s names %s, which does not exist", path, name)
			}
		}
	})
}

func TestEveryPageIsInTheContents(t *testing.T) {
	contents, err := os.ReadFile(filepath.Join(rootDir, "docs", "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(filepath.Join(rootDir, "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages in docs: %v", err)
	}
	for _, p := range pages {
		if name := filepath.Base(p); name != "README.md" && !strings.Contains(string(contents), "]("+name+")") {
			t.Errorf("docs/README.md does not lead to %s", name)
		}
	}
}

var (
	link        = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

func TestLinksInDocumentsLeadSomewhere(t *testing.T) {
	eachText(t, func(path, text string) {
		if !strings.HasSuffix(path, ".md") {
			return
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			to, part, _ := strings.Cut(m[1], "#")
			target := filepath.Join(rootDir, filepath.Dir(path), to)
			if to == "" {
				target = filepath.Join(rootDir, path)
			}
			there, err := os.ReadFile(target)
			if err != nil {
				t.Errorf("%s links to %s: %v", path, m[1], err)
			} else if part != "" && !slices.Contains(anchors(string(there)), part) {
				t.Errorf("%s links to %s: there is no such heading", path, m[1])
			}
		}
	})
}

// anchors returns the URL fragments that link to a page's headings.
func anchors(text string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		all = append(all, strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return all
}
