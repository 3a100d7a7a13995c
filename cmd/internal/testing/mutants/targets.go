package mutants

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// TargetsFile lists the safety code. Its header explains the format.
const TargetsFile = "cmd/internal/testing/mutate/targets.txt"

// Target is what TargetsFile says about one source file.
type Target struct {
	Testers []string // the directories of other packages whose tests also count

	functions []string // the functions to mutate; all if there are none
	exempt    bool
	spared    []string // the functions that are exempt
}

// Whole reports whether each function of the file, also a future one, is either mutated or exempt with a reason.
func (t *Target) Whole() bool { return len(t.functions) == 0 }

// Mutates reports whether the conditions of a function are mutated.
func (t *Target) Mutates(function string) bool {
	return !t.exempt && !slices.Contains(t.spared, function) && (t.Whole() || slices.Contains(t.functions, function))
}

// Targets has the targets by the path of their file.
type Targets map[string]*Target

// ReadTargets reads the TargetsFile of the checkout at root. A line that no longer fits the code is an error.
func ReadTargets(root string) (Targets, error) { return readTargets(os.DirFS(root)) }

func readTargets(tree fs.FS) (Targets, error) {
	text, err := fs.ReadFile(tree, TargetsFile)
	if err != nil {
		return nil, err
	}
	files, err := sourceFiles(tree)
	if err != nil {
		return nil, err
	}
	targets := Targets{}
	for i, line := range strings.Split(string(text), "\n") {
		if err := targets.addLine(tree, files, line); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", TargetsFile, i+1, err)
		}
	}
	return targets, nil
}

func (ts Targets) addLine(tree fs.FS, files []string, line string) error {
	line, reason, _ := strings.Cut(line, ":")
	words := strings.Fields(line)
	add := ts.addTarget
	switch {
	case len(words) == 0 || words[0] == "#":
		return nil
	case words[0] == "exempt" && strings.TrimSpace(reason) == "":
		return errors.New("an exemption needs a reason, after a colon")
	case words[0] == "exempt" && len(words) > 1:
		add, words = ts.addExemption, words[1:]
	case words[0] == "tests" && len(words) > 2:
		add, words = ts.addTesters, words[1:]
	}
	matched := matching(files, words[0])
	if len(matched) == 0 {
		return fmt.Errorf("no file matches %s", words[0])
	}
	for _, file := range matched {
		if err := add(tree, file, words[1:]); err != nil {
			return err
		}
	}
	return nil
}

func (ts Targets) addTarget(tree fs.FS, file string, functions []string) error {
	if t := ts[file]; t != nil && (!t.Whole() || len(functions) > 0) {
		return fmt.Errorf("%s is a target already", file)
	}
	if ts[file] == nil {
		ts[file] = &Target{functions: functions}
	}
	return checkFunctions(tree, file, functions)
}

func (ts Targets) addExemption(tree fs.FS, file string, functions []string) error {
	t := ts[file]
	if t == nil || t.exempt {
		return fmt.Errorf("%s needs no exemption", file)
	}
	t.exempt = len(functions) == 0
	t.spared = append(t.spared, functions...)
	return checkFunctions(tree, file, functions)
}

func (ts Targets) addTesters(tree fs.FS, file string, dirs []string) error {
	if ts[file] == nil {
		return fmt.Errorf("%s is not a target", file)
	}
	for _, dir := range dirs {
		if tests, _ := fs.Glob(tree, dir+"/*_test.go"); len(tests) == 0 {
			return fmt.Errorf("%s has no tests", dir)
		}
	}
	ts[file].Testers = append(ts[file].Testers, dirs...)
	return nil
}

// checkFunctions returns an error unless a file declares all these functions or methods.
func checkFunctions(tree fs.FS, file string, functions []string) error {
	text, err := fs.ReadFile(tree, file)
	if err != nil {
		return err
	}
	for _, name := range functions {
		if !regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + regexp.QuoteMeta(name) + `[(\[]`).Match(text) {
			return fmt.Errorf("%s has no function %s", file, name)
		}
	}
	return nil
}

// matching returns the files that match a pattern, in which "..." is any text, and "*" any text without a slash.
func matching(files []string, pattern string) []string {
	wildcards := strings.NewReplacer(`\.\.\.`, `.*`, `\*`, `[^/]*`)
	expression := regexp.MustCompile("^" + wildcards.Replace(regexp.QuoteMeta(pattern)) + "$")
	return slices.DeleteFunc(slices.Clone(files), func(file string) bool { return !expression.MatchString(file) })
}

// sourceFiles returns the paths of all Go files but tests.
func sourceFiles(tree fs.FS) (files []string, err error) {
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		ignored := name[0] == '.' || slices.Contains([]string{"bin", "dist", "understudy-data"}, name)
		if d.IsDir() && ignored {
			return fs.SkipDir
		}
		if path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") {
			files = append(files, name)
		}
		return nil
	})
	return files, err
}
