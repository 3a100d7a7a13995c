package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/semver"

	"github.com/understudy-mq/understudy/cmd/internal/testing/mutants"
)

const (
	additions = "cmd/internal/testing/recordlogs/testdata/"
	chooser   = "TestChooseLogs"
)

// scripted are the tests in additions that write logs. They run every time, because they may have changed.
var scripted = []string{"TestRareCharges", "TestLivesOfExactSessions"}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: recordlogs VERSION")
		os.Exit(2)
	}
	if err := record(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "recordlogs:", err)
		os.Exit(1)
	}
}

func record(version string) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	scratch := filepath.Join(root, "bin/recordlogs", version)
	source := filepath.Join(scratch, "source")
	if err := unpack(version, source); err != nil {
		return err
	}
	set, err := instrument(version, source)
	if err != nil {
		return err
	}
	binary, err := set.Build("core", scratch)
	if err != nil {
		return err
	}
	for _, test := range binary.Tests {
		path := filepath.Join(scratch, test+".entries")
		if _, err := os.Stat(path); (err != nil && test != chooser) || slices.Contains(scripted, test) {
			_, _ = binary.Run([]string{test}, 10*time.Second, time.Hour, "COLLECT="+path) // a test that ends early leaves shorter logs
		}
	}
	charges := map[int]string{}
	for _, m := range set.List {
		if m.Kind == mutants.Charges {
			charges[m.ID] = m.String()
		}
	}
	encoded, _ := json.Marshal(charges) // strings always encode
	recording := filepath.Join(root, "core/testdata/releases", version+".gob.zst")
	result, err := binary.Run([]string{chooser}, 10*time.Minute, time.Hour,
		"COLLECTED="+scratch, "CHARGES="+string(encoded), "RECORDING="+recording)
	fmt.Print(string(result.Output))
	return err
}

// unpack writes the source of a release into dir.
func unpack(version, dir string) error {
	releases, err := os.ReadFile("interop/upgrade/releases.txt")
	if err != nil {
		return err
	}
	_, rest, listed := strings.Cut(string(releases), "\n"+version+" ")
	if !listed {
		return fmt.Errorf("%s is not a release: add it to interop/upgrade/releases.txt first", version)
	}
	commit, _, _ := strings.Cut(rest, "\n")
	const script = `mkdir -p "$1" && git archive "$2" -- . ':!interop' | tar -x -C "$1"`
	if out, err := exec.Command("sh", "-c", script, "unpack", dir, commit).CombinedOutput(); err != nil {
		return fmt.Errorf("unpack %s: %w\n%s", commit, err, out)
	}
	return nil
}

// instrument adds the mutants and the recorder to a release's state machine.
func instrument(version, source string) (*mutants.Set, error) {
	set := mutants.New(source)
	if err := set.AddStateMachine(mutants.Conditions | mutants.Charges); err != nil {
		return nil, err
	}
	set.Plant(set.List)
	const file = "core/machine.go"
	set.Files[file] = strings.Replace(set.Files[file], "func (m *Machine) Apply(", "func (m *Machine) applyUncollected(", 1)
	added := []string{"core/release_log_test.go", additions + "collect_test.go", additions + "choose_test.go"}
	if semver.Compare("v"+version, "v0.5.0") >= 0 {
		added = append(added, additions+"rare_test.go")
	}
	if semver.Compare("v"+version, "v0.6.0") >= 0 {
		added = append(added, additions+"exact_life_test.go")
	}
	for _, path := range added {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		set.Files["core/"+filepath.Base(path)] = string(text)
	}
	return set, nil
}
