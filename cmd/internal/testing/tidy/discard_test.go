package tidy

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const discardingNote = "cmd/internal/DESIGN.md"

var deletion = regexp.MustCompile(`\.(RemoveAll|DeleteRange)\(|\b(os|discard|durable|fs|FS|FS\(\)|raw)\.Remove\(|\bentry\.CopyDiscarded\b`)

// notInNote lists the directories that are not part of a node, or that the note names together.
var notInNote = []string{
	"cmd/internal/testing", "cmd/internal/tools", "internal/loopback", "internal/testing", "deploy", "interop",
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

// fileChange matches the calls that can remove a file, or rename another over it.
var fileChange = regexp.MustCompile(
	`\.(RemoveAll|Rename|ReuseForWrite|Unlink|Unlinkat)\(|\b(os|durable|fs|\w*FS|FS\(\)|disk|Disk\(\)|raw)\.Remove\(|\bos\.Truncate\(`)

// firstFileChange returns the first such call that does not go through the guard, or "".
func firstFileChange(text string) string {
	for line := range strings.Lines(text) {
		if !strings.Contains(line, ".Re") && !strings.Contains(line, ".Unlink") && !strings.Contains(line, ".Truncate") {
			continue // the pattern is too slow for every line
		}
		if call := fileChange.FindString(strings.ReplaceAll(line, "discard.", "")); call != "" {
			return call
		}
	}
	return ""
}

// outsideGuard lists the code that may remove or rename files without internal/discard, and the files that it changes.
var outsideGuard = map[string]string{
	"internal/discard":                          "the guard itself",
	"internal/atrest":                           "a file system, which passes calls on",
	"core/store/retryfs.go":                     "a file system, which passes calls on",
	"cmd/internal/host/splitfile":               "a file system, which passes calls on",
	"replication/durable/durable.go":            "passes calls on",
	"cmd/internal/node/start_declared.go":       "the keys and a marker of an interrupted start, in a directory without data",
	"internal/diskfault":                        "damages files for tests",
	"internal/platform/system.go":               "sockets",
	"cmd/internal/access/audit/audit.go":        "the audit log",
	"cmd/internal/host/process/exit.go":         "crash reports",
	"cmd/internal/monitor/nodespeed/monitor.go": "a probe",
	"cmd/internal/monitor/timeline/index.go":    "an index that can be rebuilt",
	"cmd/internal/node/rehearsal/rehearsal.go":  "a drill's copy",
	"cmd/internal/site/drill":                   "a drill's copy",
	"cmd/internal/site/backup/folder.go":        "backups, which Prune guards in every kind of destination",
	"cmd/internal/site/rejoin/prepare.go":       "an export that it is writing",
	"cmd/internal/site/standby/rewind.go":       "a copy that it is making",
	"cmd/internal/site/standby/seed_load.go":    "an initial snapshot that is loaded",
	"cmd/understudy/support.go":                 "an unfinished support bundle",
	"cmd/understudy/vhosts_restore.go":          "a temporary copy of a backup",
	"link/seed.go":                              "an unfinished download",
	"cmd/internal/site/standby/primary.go":      "snapshots that can be taken again",
	"replication/faults.go":                     "a record without messages",
	"replication/solo.go":                       "a record without messages",
	"replication/solo_record.go":                "a record without messages",
	"replication/history.go":                    "earlier copies of the state",
	"replication/history_space.go":              "earlier copies of the state",
	"replication/history_states.go":             "earlier copies of the state",
	"replication/images.go":                     "earlier copies of the state",
	"replication/log/endmark.go":                "an empty file",
	"replication/log/writer.go":                 "a new segment, whose name it has freed",

	"cmd/internal/cluster/salvage": "a new store, whose name is free, and links that it replaces by copies",
	"cmd/internal/host/datadir":    "whole directories, after its callers' checks",
	"core/store/check.go":          "Pebble's small files",
	"core/store/manifest.go":       "an empty file",
}

func TestOnlyTheGuardRemovesDataFiles(t *testing.T) {
	unused := maps.Clone(outsideGuard)
	for _, f := range allSources(t) {
		if f.test || slices.ContainsFunc(notInNote, func(dir string) bool { return within(f.path, dir) }) {
			continue
		}
		call := firstFileChange(f.text)
		if call == "" {
			continue
		}
		if outsideGuard[f.path] == "" && outsideGuard[f.dir] == "" {
			t.Errorf("%s has %q: use internal/discard, or say in outsideGuard why the file has no data", f.path, call)
		}
		delete(unused, f.path)
		delete(unused, f.dir)
	}
	for path := range unused {
		t.Errorf("%s removes no file: take it out of outsideGuard", path)
	}
}

func TestTheGuardTakesTheWordOfFewCallers(t *testing.T) {
	unchecked := regexp.MustCompile(`discard\.(Deleted|Rewritten|Each)\(\)`)
	allowed := map[string]int{"core/store/streams/stray.go": 1, "core/store/streams/stream.go": 1}
	for _, f := range allSources(t) {
		if calls := unchecked.FindAllString(f.text, -1); !f.test && len(calls) != allowed[f.path] {
			t.Errorf("%s has %v, and %d such calls are listed: prefer evidence that the guard can check", f.path, calls, allowed[f.path])
		}
	}
}

func TestADirectoryWithMessagesIsDiscardedOnlyWithEvidence(t *testing.T) {
	unchecked := regexp.MustCompile(`\.Discard\(datadir\.(Log|Store|Streams|Damaged|Left)Dir`)
	for _, f := range allSources(t) {
		if call := unchecked.FindString(f.text); call != "" && !f.test {
			t.Errorf("%s has %q: use DiscardData", f.path, call)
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
