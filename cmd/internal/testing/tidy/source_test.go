package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const modulePath = "github.com/understudy-mq/understudy"

// file is one Go file of the tree.
type file struct {
	path string // from the root, with slashes
	dir  string // the directory of path
	test bool
	ast  *ast.File
	text string
}

// sources parses every Go file of the tree, once.
var sources = sync.OnceValues(func() ([]file, error) {
	var files []file
	root := os.DirFS(rootDir)
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if path != "." && (strings.HasPrefix(d.Name(), ".") || generated[path]) {
				return fs.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		text, err := fs.ReadFile(root, path)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(fset, path, text, parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, file{
			path: path, dir: filepath.ToSlash(filepath.Dir(path)), test: strings.HasSuffix(path, "_test.go"),
			ast: parsed, text: string(text),
		})
		return nil
	})
	return files, err
})

var fset = token.NewFileSet()

// rootDir is the repository's root, relative to this package.
const rootDir = "../../../.."

// generated lists the directories that make targets and running nodes create. Git ignores them.
var generated = map[string]bool{"bin": true, "dist": true, "understudy-data": true}

func allSources(t *testing.T) []file {
	t.Helper()
	files, err := sources()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func where(n ast.Node) token.Position { return fset.Position(n.Pos()) }

func within(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }

// forTests lists the packages of internal that only help tests.
var forTests = []string{
	"internal/diskfault", "internal/loopback", "internal/spans", "internal/stomptest", "internal/testing/checker",
	"internal/testing/golden", "internal/testing/load", "internal/testing/pagecache", "internal/testing/powercut",
}

// areaOf returns the area of a directory, or "" if the directory is outside cmd/internal.
func areaOf(dir string) string {
	rest, inside := strings.CutPrefix(dir, "cmd/internal/")
	if !inside {
		return ""
	}
	area, _, _ := strings.Cut(rest, "/")
	return area
}
