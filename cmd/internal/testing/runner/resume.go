package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

// passRecord is the file that says with which source and commands a suite has passed.
type passRecord struct {
	path     string
	source   string // the fingerprint at the start of the run
	commands []string
}

func (p passRecord) text() string { return p.source + "\n" + strings.Join(p.commands, "\n") + "\n" }

func (p passRecord) exists() bool {
	text, err := os.ReadFile(p.path)
	return err == nil && string(text) == p.text()
}

func (p passRecord) remove() error { return os.RemoveAll(p.path) }

func (p passRecord) write() error {
	now, err := fingerprint()
	if err != nil {
		return err
	}
	if now != p.source {
		return errors.New("a file has changed during the run")
	}
	return os.WriteFile(p.path, []byte(p.text()), 0o644)
}

// passedSeeds is the file that lists the seeds that have passed with one source and one set of options.
type passedSeeds struct {
	path    string
	earlier map[uint64]bool
}

func readPassedSeeds(dir, options string) (*passedSeeds, error) {
	source, err := fingerprint()
	if err != nil {
		return nil, err
	}
	key := sha256.Sum256([]byte(source + options))
	p := &passedSeeds{path: filepath.Join(dir, fmt.Sprintf("%x.passed", key[:8])), earlier: map[uint64]bool{}}
	text, err := os.ReadFile(p.path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	for line := range strings.Lines(string(text)) {
		var seed uint64
		if _, err := fmt.Sscanf(line, "seed %d passed\n", &seed); err == nil { // a crash can leave a partial line
			p.earlier[seed] = true
		}
	}
	return p, err
}

func (p *passedSeeds) add(seed uint64) error {
	file, err := os.OpenFile(p.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "seed %d passed\n", seed)
	return errors.Join(err, file.Close())
}

// fingerprint hashes every file that git does not ignore, Go's settings, the tests' environment
// variables, and the binaries that those name.
func fingerprint() (string, error) {
	files, err := toolchain.Output("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard")
	if err != nil {
		return "", err
	}
	goSettings, err := toolchain.Output(toolchain.Go(), "env",
		"GOVERSION", "GOOS", "GOARCH", "GOFLAGS", "GOEXPERIMENT", "GODEBUG", "CGO_ENABLED")
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	fmt.Fprintln(sum, goSettings, os.TempDir())
	paths := strings.Split(files, "\x00")
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		if !strings.HasPrefix(variable, "UNDERSTUDY_") && !strings.HasPrefix(variable, "INTEROP_") {
			continue
		}
		fmt.Fprintln(sum, variable)
		if _, binary, ok := strings.Cut(variable, "_BINARY="); ok {
			paths = append(paths, binary)
		}
	}
	slices.Sort(paths)
	for _, path := range paths {
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) { // deleted, but still in git's index
			continue
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%q %x\n", path, sha256.Sum256(content))
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
