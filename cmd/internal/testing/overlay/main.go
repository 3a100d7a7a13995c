package main

import (
	"cmp"
	"embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// additions are the files that the overlay adds below GOROOT/src, each with the suffix ".txt".
//
//go:embed additions
var additions embed.FS

func main() {
	dir := flag.String("dir", filepath.Join("bin", "overlay"), "the directory for the overlay's files")
	flag.Parse()
	path, err := write(*dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, "overlay:", err)
		os.Exit(1)
	}
	fmt.Println(path)
}

// write stores the overlay in a directory, and returns the path for the flag -overlay.
func write(dir string) (string, error) {
	source, err := goSource()
	if err != nil {
		return "", err
	}
	files, err := apply(os.DirFS(source), edits)
	if err != nil {
		return "", fmt.Errorf("correct these edits in cmd/internal/testing/overlay/edits.go for the Go in %s; "+
			"until then, run the tests without the overlay:\n%w", source, err)
	}
	if err := addFiles(files); err != nil {
		return "", err
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	replacements := map[string]string{}
	for name, text := range files {
		path := filepath.Join(dir, name+".txt") // so that "go build ./..." does not take it for a package
		if err := replace(path, []byte(text)); err != nil {
			return "", err
		}
		replacements[filepath.Join(source, name)] = path
	}
	index, err := json.Marshal(map[string]any{"Replace": replacements})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, replace(path, index)
}

// goSource returns the directory of the installed standard library.
func goSource() (string, error) {
	out, err := toolchain.Output(toolchain.Go(), "env", "GOROOT", "GOMODCACHE")
	if err != nil {
		return "", err
	}
	root, modules, _ := strings.Cut(strings.TrimSpace(out), "\n")
	if modules != "" && strings.HasPrefix(root, modules+string(filepath.Separator)) {
		return "", fmt.Errorf("the go command allows no overlay of the toolchain that it has downloaded to %s; "+
			"install that version of Go outside the module cache", root)
	}
	return filepath.Join(root, "src"), nil
}

// apply returns the text of each file that the edits change. Its error names all edits that do not
// fit.
func apply(source fs.FS, edits []edit) (files map[string]string, err error) {
	files = map[string]string{}
	for _, e := range edits {
		if misfit := e.apply(source, files); misfit != nil {
			err = errors.Join(err, fmt.Errorf("the edit %q does not fit: %w. Its purpose: %s", e.name, misfit, e.why))
		}
	}
	return files, err
}

func (e edit) apply(source fs.FS, files map[string]string) error {
	names, err := fs.Glob(source, e.files)
	if err != nil {
		return err
	}
	found := 0
	for _, name := range names {
		original, err := fs.ReadFile(source, name)
		if err != nil {
			return err
		}
		text := cmp.Or(files[name], string(original))
		if strings.Contains(text, e.old) && !strings.HasSuffix(name, "_test.go") {
			found += strings.Count(text, e.old)
			files[name] = strings.ReplaceAll(text, e.old, strings.ReplaceAll(e.new, "$0", e.old))
		}
	}
	if found == 0 || (found > 1 && !e.everywhere) {
		return fmt.Errorf("%s has %q %d times", e.files, e.old, found)
	}
	return nil
}

func addFiles(files map[string]string) error {
	return fs.WalkDir(additions, "additions", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := additions.ReadFile(path)
		name := strings.TrimSuffix(strings.TrimPrefix(path, "additions/"), ".txt")
		files[name] = string(text)
		return err
	})
}

// replace writes a file atomically, because another build may be reading it.
func replace(path string, content []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temporary := fmt.Sprint(path, ".", os.Getpid())
	if err := os.WriteFile(temporary, content, 0o644); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
