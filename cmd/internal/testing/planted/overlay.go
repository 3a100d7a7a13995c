package main

import (
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// switchVariable is the environment variable that names the bug that is switched on.
const switchVariable = "UNDERSTUDY_PLANTED"

// switchSource is the file that the overlay adds to each edited package.
const switchSource = `package %s

import "os"

var plantedBug = os.Getenv(%q)

func planted(name string) bool { return name == plantedBug }
`

// plant returns the text of every file that the bugs change or add, by its path below root.
func plant(root string, bugs []bug) (map[string]string, error) {
	files := map[string]string{}
	for _, b := range bugs {
		for _, e := range append([]edit{b.Edit}, b.More...) {
			if err := e.apply(root, b.Name, files); err != nil {
				return nil, fmt.Errorf("bug %s: %w", b.Name, err)
			}
		}
	}
	return files, nil
}

// apply adds an edit of the named bug to the files.
func (e edit) apply(root, name string, files map[string]string) error {
	if files[e.File] == "" {
		text, err := os.ReadFile(filepath.Join(root, e.File))
		if err != nil {
			return err
		}
		files[e.File] = string(text)
	}
	if n := strings.Count(files[e.File], e.Old); n != 1 {
		return fmt.Errorf("%s has %q %d times instead of once: update bugs.yaml", e.File, e.Old, n)
	}
	if !strings.Contains(e.New, "planted()") {
		return fmt.Errorf("the new text %q does not call planted()", e.New)
	}
	switched := strings.ReplaceAll(e.New, "planted()", fmt.Sprintf("planted(%q)", name))
	files[e.File] = strings.Replace(files[e.File], e.Old, switched, 1)
	syntax, err := parser.ParseFile(token.NewFileSet(), e.File, files[e.File], parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	files[filepath.Join(filepath.Dir(e.File), "planted_switch.go")] = fmt.Sprintf(switchSource, syntax.Name, switchVariable)
	return nil
}

// replayOverlay returns the replacements that exact replay needs.
func replayOverlay() (map[string]string, error) {
	path, err := toolchain.Overlay()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var list struct{ Replace map[string]string }
	err = json.Unmarshal(text, &list)
	return list.Replace, err
}

// writeOverlay writes the files into dir, and returns the path to pass to go test -overlay. The
// overlay includes exact replay, so that a test finds its bug in every run or in none.
func writeOverlay(dir string, files map[string]string) (string, error) {
	replace, err := replayOverlay()
	if err != nil {
		return "", err
	}
	for name, text := range files {
		replace[name] = filepath.Join(dir, flatten(name)+".txt")
		if err := os.WriteFile(replace[name], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(struct{ Replace map[string]string }{replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, list, 0o644)
}

// flatten turns a path into a file name.
func flatten(path string) string { return strings.ReplaceAll(path, "/", "-") }
