package mutants

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/tools/go/packages"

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
	List    []Mutant
	Files   map[string]string // the overlay's texts, by path below the root
	root    string
	texts   map[string]string // the original texts
	imports map[string]edit   // what makes each file import package mutant
}

// New returns an empty set for the checkout at root.
func New(root string) *Set {
	return &Set{root: root, texts: map[string]string{}, imports: map[string]edit{}}
}

// AddPackages lists the mutants in the wanted lines of the packages in dirs, without their tests. The packages must compile.
func (s *Set) AddPackages(dirs []string, kinds Kind, wanted func(file string, line int) bool) error {
	var patterns []string
	for _, dir := range dirs {
		patterns = append(patterns, "./"+dir)
	}
	loaded, err := packages.Load(&packages.Config{Dir: s.root, Mode: packages.LoadSyntax | packages.NeedModule}, patterns...)
	if err != nil {
		return err
	}
	slices.SortFunc(loaded, func(a, b *packages.Package) int { return strings.Compare(a.ID, b.ID) })
	for _, p := range loaded {
		if len(p.Errors) > 0 {
			return p.Errors[0]
		}
		for _, file := range p.Syntax {
			positions := p.Fset.File(file.Pos())
			name := strings.TrimPrefix(positions.Name(), p.Module.Dir+"/")
			if err := s.read(name); err != nil {
				return err
			}
			finder{set: s, kinds: kinds, wanted: wanted, name: name, file: positions, info: p.TypesInfo, pkg: p.Types}.search(file)
		}
	}
	return nil
}

func (s *Set) read(name string) error {
	text, err := os.ReadFile(filepath.Join(s.root, name))
	s.texts[name] = string(text)
	return err
}

// stateMachine has the packages that count the state machine's steps, or have its rules.
var stateMachine = strings.Fields(`core core/pattern core/selector core/internal/route core/internal/annotation
	core/internal/arrival core/internal/groupkey core/internal/policies core/internal/settings core/internal/system`)

// AddStateMachine lists the mutants of the packages in stateMachine. It needs no
// types, so that it also works on the code of a release.
func (s *Set) AddStateMachine(kinds Kind) error {
	for _, dir := range stateMachine {
		names, _ := fs.Glob(os.DirFS(s.root), dir+"/*.go") // the pattern is valid
		for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			if err := s.read(name); err != nil {
				return err
			}
			files := token.NewFileSet()
			file, err := parser.ParseFile(files, name, s.texts[name], parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			finder{set: s, kinds: kinds, name: name, file: files.File(file.Pos())}.search(file)
		}
	}
	return nil
}

// Plant sets Files to the texts that have the chosen mutants, and no others.
func (s *Set) Plant(chosen []Mutant) {
	edits := map[string][]edit{}
	for _, m := range chosen {
		edits[m.File] = append(edits[m.File], m.edits...)
	}
	s.Files = map[string]string{runtimeDir + "/mutant.go": runtimeSource}
	for name, list := range edits {
		s.Files[name] = rewrite(s.texts[name], append(list, s.imports[name]))
	}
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

// Result describes a run of tests.
type Result struct {
	Output    []byte
	Wall, CPU time.Duration
	Killed    bool // it has reached a limit
}

// Run runs tests in one process, with further environment variables. It returns an error if a test
// fails, or the process reaches a limit. On a busy host, only the one on processor time can be tight.
func (b *Binary) Run(tests []string, wall, cpu time.Duration, env ...string) (Result, error) {
	temporary, err := os.MkdirTemp("", "mutant") // a test that is killed leaves its files behind
	if err != nil {
		return Result{}, err
	}
	defer os.RemoveAll(temporary)
	ctx, cancel := context.WithTimeout(context.Background(), wall)
	defer cancel()
	run := exec.CommandContext(ctx, "sh", "-c", fmt.Sprintf(`ulimit -t %d && exec "$0" "$@"`, cpu/time.Second+1), b.path,
		"-test.failfast", "-test.parallel=4", fmt.Sprint("-test.short=", b.Short), "-test.run=^("+strings.Join(tests, "|")+")$")
	run.Dir = b.dir
	run.Env = append(os.Environ(), "TMPDIR="+temporary, "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s")
	run.Env = append(run.Env, env...)
	run.WaitDelay = time.Second
	began := time.Now()
	out, err := run.CombinedOutput()
	state := run.ProcessState
	if state == nil {
		return Result{}, err
	}
	return Result{out, time.Since(began), state.UserTime() + state.SystemTime(), !state.Exited()}, err
}
