package main

import (
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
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
		if files[b.File] == "" {
			text, err := os.ReadFile(filepath.Join(root, b.File))
			if err != nil {
				return nil, fmt.Errorf("bug %s: %w", b.Name, err)
			}
			files[b.File] = string(text)
		}
		edited, err := b.edit(files[b.File])
		if err != nil {
			return nil, fmt.Errorf("bug %s: %w", b.Name, err)
		}
		syntax, err := parser.ParseFile(token.NewFileSet(), b.File, edited, parser.SkipObjectResolution)
		if err != nil {
			return nil, fmt.Errorf("bug %s: %w", b.Name, err)
		}
		files[b.File] = edited
		files[filepath.Join(filepath.Dir(b.File), "planted_switch.go")] = fmt.Sprintf(switchSource, syntax.Name, switchVariable)
	}
	return files, nil
}

// edit returns the text of the bug's file with the bug in it.
func (b bug) edit(text string) (string, error) {
	if n := strings.Count(text, b.Old); n != 1 {
		return "", fmt.Errorf("%s has %q %d times instead of once: update bugs.yaml", b.File, b.Old, n)
	}
	if !strings.Contains(b.New, "planted()") {
		return "", fmt.Errorf("the new text %q does not call planted()", b.New)
	}
	switched := strings.ReplaceAll(b.New, "planted()", fmt.Sprintf("planted(%q)", b.Name))
	return strings.Replace(text, b.Old, switched, 1), nil
}

// writeOverlay writes the files into dir, and returns the path to pass to go test -overlay.
func writeOverlay(dir string, files map[string]string) (string, error) {
	replace := map[string]string{}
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
