package tidy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const discardingNote = "cmd/internal/DESIGN.md"

var deletion = regexp.MustCompile(`\.(RemoveAll|DeleteRange)\(|\b(os|durable|fs|FS|FS\(\)|raw)\.Remove\(|\bentry\.CopyDiscarded\b`)

// notInNote lists the directories that are not part of a node, or that the note names together.
var notInNote = []string{
	"cmd/internal/testing", "cmd/internal/tools", "cmd/loopback", "cmd/pagecache", "cmd/powercut", "deploy", "interop",
}

func TestEveryPackageThatDeletesIsInTheNoteOnDiscarding(t *testing.T) {
	note, err := os.ReadFile(filepath.Join(rootDir, discardingNote))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range allSources(t) {
		exempt := f.test || f.dir == "core" || slices.ContainsFunc(notInNote, func(dir string) bool { return within(f.path, dir) })
		if call := deletion.FindString(f.text); call != "" && !exempt && !strings.Contains(string(note), "`"+f.dir+"`") {
			t.Errorf("%s has %q: say in %s what the package deletes, and what it knows beforehand", f.path, call, discardingNote)
		}
	}
}

func TestOneFunctionRetiresReplicas(t *testing.T) {
	var callers []string
	for _, f := range allSources(t) {
		if !f.test && within(f.path, "cmd") {
			callers = append(callers, slices.Repeat([]string{f.path}, strings.Count(f.text, ".RetireReplica("))...)
		}
	}
	if !slices.Equal(callers, []string{"cmd/internal/cluster/mover/retire.go"}) {
		t.Errorf("RetireReplica is called in %v: only the mover's retire may, because it checks for another copy", callers)
	}
}
