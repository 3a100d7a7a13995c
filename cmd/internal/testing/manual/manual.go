package manual

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var write = flag.Bool("manual", false, "write the parts of the manual that are made from the code")

// Reference is the path of the manual's reference page.
const Reference = "docs/reference.md"

// Check fails the test unless the named generated part of a page equals text. With -manual it
// rewrites the part.
func Check(t testing.TB, page, part, text string) {
	t.Helper()
	path, err := FromRoot(page)
	if err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	after, err := with(string(before), part, text)
	if err != nil {
		t.Fatalf("%s: %v", page, err)
	}
	if after == string(before) {
		return
	}
	if !*write {
		t.Fatalf("%s is not what the code says (make reference writes it). It begins to differ here:\n%s",
			page, difference(string(before), after))
	}
	if err := os.WriteFile(path, []byte(after), 0o644); err != nil {
		t.Fatal(err)
	}
}

// with returns page with the named part replaced by text.
func with(page, part, text string) (string, error) {
	begin := "<!-- " + part + " -->\n"
	end := "<!-- end of " + part + " -->"
	head, rest, ok := strings.Cut(page, begin)
	_, tail, closed := strings.Cut(rest, end)
	if !ok || !closed {
		return "", fmt.Errorf("no part %q between its two marks", part)
	}
	return head + begin + "\n" + strings.TrimSpace(text) + "\n\n" + end + tail, nil
}

func difference(before, after string) string {
	old := strings.Split(before, "\n")
	for i, line := range strings.Split(after, "\n") {
		if i >= len(old) || old[i] != line {
			return line
		}
	}
	return "(the end is missing)"
}

// Pages returns the texts of the README and the manual's pages, by path from the repository's root.
func Pages(t testing.TB) map[string]string {
	t.Helper()
	root, err := FromRoot("")
	if err != nil {
		t.Fatal(err)
	}
	paths, err := filepath.Glob(filepath.Join(root, "docs", "*.md"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	pages := map[string]string{}
	for _, path := range append(paths, filepath.Join(root, "README.md")) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		pages[strings.TrimPrefix(path, root+string(filepath.Separator))] = string(text)
	}
	return pages
}

// FromRoot resolves a path relative to the repository's root, which it finds above the working
// directory.
func FromRoot(name string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; filepath.Dir(dir) != dir; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, name), nil
		}
	}
	return "", errors.New("not within the tree")
}

// Table formats a Markdown table.
func Table(titles []string, rows [][]string) string {
	var b strings.Builder
	line := func(cells []string) {
		for _, c := range cells {
			b.WriteString("| " + strings.ReplaceAll(c, "|", `\|`) + " ")
		}
		b.WriteString("|\n")
	}
	line(titles)
	b.WriteString(strings.Repeat("|---", len(titles)) + "|\n")
	for _, r := range rows {
		line(r)
	}
	return b.String()
}
