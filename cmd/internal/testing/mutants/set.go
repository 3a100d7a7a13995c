package mutants

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

const (
	module     = "github.com/understudy-mq/understudy"
	runtimeDir = "internal/mutant" // exists only in the overlay
)

//go:embed mutant/mutant.go
var runtimeSource string

// Set is the mutants of one checkout.
type Set struct {
	List  []Mutant
	Files map[string]string // the overlay's texts, by path below the root
	root  string
}

// New returns an empty set for the checkout at root.
func New(root string) *Set {
	return &Set{root: root, Files: map[string]string{runtimeDir + "/mutant.go": runtimeSource}}
}

// Add adds mutants to the files that match a glob, except test files. It changes only the functions
// whose names mutates accepts.
func (s *Set) Add(glob string, mutates func(function string) bool, kinds Kind) error {
	paths, err := filepath.Glob(filepath.Join(s.root, glob))
	if err != nil {
		return err
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, s.root+"/")
		if s.Files[name], err = s.rewrite(name, string(text), mutates, kinds); err != nil {
			return err
		}
	}
	return nil
}

// AddStateMachine adds mutants to all packages that count the state machine's steps.
func (s *Set) AddStateMachine(kinds Kind) error {
	for _, dir := range []string{"core", "core/internal/route", "core/pattern", "core/selector"} {
		if err := s.Add(dir+"/*.go", func(string) bool { return true }, kinds); err != nil {
			return err
		}
	}
	return nil
}

// Within returns a set to Build that changes only the packages in dirs, so that the others need no compiling.
func (s *Set) Within(dirs []string) *Set {
	part := New(s.root)
	for name, text := range s.Files {
		if slices.Contains(dirs, filepath.Dir(name)) {
			part.Files[name] = text
		}
	}
	return part
}

// Binary is the test binary of a package, with mutants.
type Binary struct {
	Tests     []string
	Short     bool // run the tests with -short
	path, dir string
}

// Build compiles the tests of the package in dir. It writes into scratch, an absolute path.
func (s *Set) Build(dir, scratch string) (*Binary, error) {
	replace := map[string]string{}
	for name, text := range s.Files {
		replace[name] = filepath.Join(scratch, strings.ReplaceAll(name, "/", "-")+".txt")
		if err := os.WriteFile(replace[name], []byte(text), 0o644); err != nil {
			return nil, err
		}
	}
	overlay := filepath.Join(scratch, "overlay.json")
	list, _ := json.Marshal(map[string]any{"Replace": replace}) // strings always encode
	if err := os.WriteFile(overlay, list, 0o644); err != nil {
		return nil, err
	}
	b := &Binary{path: filepath.Join(scratch, "mutants.test"), dir: filepath.Join(s.root, dir)}
	build := exec.Command(toolchain.Go(), "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", b.path, "./"+dir)
	build.Dir = s.root
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compile the tests of %s: %w\n%s", dir, err, out)
	}
	names, err := exec.Command(b.path, "-test.list=^Test").Output()
	b.Tests = strings.Fields(string(names))
	return b, err
}

// Run runs one test with further environment variables. It returns an error if the test fails or
// takes too long.
func (b *Binary) Run(test string, timeout time.Duration, env ...string) (output []byte, err error) {
	temporary, err := os.MkdirTemp("", "mutant") // a test that is killed leaves its files behind
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(temporary)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	run := exec.CommandContext(ctx, b.path, "-test.failfast", fmt.Sprint("-test.short=", b.Short), "-test.run=^"+test+"$")
	run.Dir = b.dir
	run.Env = append(os.Environ(), "TMPDIR="+temporary, "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	run.Env = append(run.Env, env...)
	run.WaitDelay = time.Second
	return run.CombinedOutput()
}
