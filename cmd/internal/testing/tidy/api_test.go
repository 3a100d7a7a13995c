package tidy

import (
	"archive/tar"
	"compress/gzip"
	"go/ast"
	"go/parser"
	"go/types"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// supported are the packages that applications are meant to import.
var supported = []string{"amqp/sidecar", "session/resume", "cmd/understudy/understudytest"}

func TestPublicPackagesSayThatTheyAreNotSupported(t *testing.T) {
	for _, f := range allSources(t) {
		if !public(f) || !strings.HasSuffix(f.path, "/doc.go") {
			continue
		}
		if says := strings.Contains(f.ast.Doc.Text(), "Not a supported API"); says == slices.Contains(supported, f.dir) {
			t.Errorf(`%s: every public package except %s says "Not a supported API"; new packages belong below an internal/`,
				f.path, supported)
		}
	}
}

// public reports whether the file belongs to a package of the main module that others can import.
func public(f file) bool {
	for dir := f.dir; dir != "."; dir = filepath.Dir(dir) {
		if exists(filepath.Join(rootDir, dir, "go.mod")) {
			return false
		}
	}
	return !f.test && f.ast.Name.Name != "main" && !strings.Contains("/"+f.dir+"/", "/internal/")
}

func TestTheSupportedPackagesChangeOnlyAsTheChangelogSays(t *testing.T) {
	changelog, err := os.ReadFile(filepath.Join(rootDir, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, unreleased, _ := strings.Cut(string(changelog), "\n## Unreleased")
	unreleased, _, _ = strings.Cut(unreleased, "\n## ")
	previous := previousRelease(t)
	for _, dir := range supported {
		now := typed(t, nil, "./"+dir)[0]
		// Private declarations may name what other packages no longer have, so errors are ignored.
		config := types.Config{IgnoreFuncBodies: true, Importer: importsOf(now.Imports), Error: func(error) {}}
		before, _ := config.Check(now.PkgPath, fset, previous[dir], nil)
		if before.Scope().Len() == 0 {
			t.Errorf("the previous release has no package %s", dir)
		}
		for _, change := range apidiff.Changes(before, now.Types).Changes {
			subject, _, _ := strings.Cut(change.Message, ":") // such as (*Sidecar).Dial
			name := subject[strings.LastIndex(subject, ".")+1:]
			listed := regexp.MustCompile("`\\S+\\." + regexp.QuoteMeta(name) + "`").MatchString(unreleased)
			if !change.Compatible && !listed {
				t.Errorf("%s: %s; undo that, or give the step for the qualified name in the changelog", dir, change.Message)
			}
		}
	}
}

// importsOf is an importer that gives an old package the present versions of its dependencies.
type importsOf map[string]*packages.Package

func (i importsOf) Import(path string) (*types.Package, error) {
	if i[path] == nil {
		return nil, os.ErrNotExist
	}
	return i[path].Types, nil
}

// previousRelease returns the previous release's files of the supported packages, by directory.
func previousRelease(t *testing.T) map[string][]*ast.File {
	t.Helper()
	releases := slices.DeleteFunc(linesOf(t, "interop/upgrade/releases.txt"), func(line string) bool { return line == "" })
	version, _, _ := strings.Cut(releases[len(releases)-1], " ")
	file, err := os.Open(filepath.Join(rootDir, "interop/upgrade/testdata", version+".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]*ast.File{}
	for archive := tar.NewReader(unzipped); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		dir := path.Dir(h.Name)
		if slices.Contains(supported, dir) && strings.HasSuffix(h.Name, ".go") && !strings.HasSuffix(h.Name, "_test.go") {
			parsed, err := parser.ParseFile(fset, h.Name, archive, 0)
			if err != nil {
				t.Fatal(err)
			}
			files[dir] = append(files[dir], parsed)
		}
	}
}

func TestNoCodeIsKeptOnlyForOldPrograms(t *testing.T) {
	const marker = "Deprecated" + ":"
	for _, f := range allSources(t) {
		if path.Base(f.path) == "compat.go" || strings.Contains(f.text, marker) {
			t.Errorf("%s keeps an old name: delete it, and give its replacement in the changelog", f.path)
		}
	}
}
