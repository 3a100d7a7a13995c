package tidy

import (
	"go/ast"
	"testing"
)

// pastVFS lists the directories whose non-test code may change files through package os, where no
// test can simulate a power failure. Each has its reason.
var pastVFS = map[string]string{
	"amqp/v091/wire/internal/gen":   "a generator: what it writes is committed",
	"internal/testing/golden":       "tests",
	"cmd/internal/host/certs":       "certstest: tests",
	"cmd/internal/tools/ctl":        "an export, a pid file, a log and the list of plugins, all outside the data directory",
	"cmd/internal/node/rehearsal":   "a copy, which the next start throws away",
	"cmd/internal/testing/manual":   "tests",
	"cmd/internal/host/datadir":     "the lock file, which has no content",
	"cmd/internal/testing/surface":  "tests",
	"internal/loopback":             "tests",
	"internal/testing/powercut":     "it is the file system whose power goes",
	"cmd/understudy":                "exports, to the caller's path",
	"cmd/internal/host/process":     "a crash's trace, and files in memory",
	"cmd/internal/tools/contexts":   "a file in the caller's home directory",
	"cmd/internal/tools/deployment": "settings and keys, in the caller's directory",
	"cmd/internal/tools/demo":       "a temporary directory",
	"cmd/internal/tools/localpair":  "a token in a temporary directory",
	"cmd/internal/tools/offline":    "a temporary restore, and the removal of an unused rewind",
	"cmd/internal/testing/runner":   "the logs of tests",
	"cmd/internal/testing/overlay":  "an overlay for tests, which every build writes again",
	"cmd/internal/testing/mutants":  "an overlay, and the temporary files of tests",
	"cmd/internal/testing/mutate":   "a test binary, and the list of the mutants that a test reaches",
	"cmd/internal/testing/planted":  "an overlay, and the logs of tests",
	"deploy":                        "a release, which is made anew where it is broken off",
	"internal/platform":             "a Unix socket, which has no content",
	"interop":                       "tests",
	"link/simtest":                  "tests",
}

// plain lists the directories whose code may rename a file or sync a directory without
// replication/durable. Each has its reason.
var plain = map[string]string{
	"replication/durable":           "it is the place for it",
	"internal/discard":              "its callers place the syncs among their other steps",
	"internal/diskfault":            "tests",
	"core/store":                    "it only syncs the folder that Pebble writes in",
	"replication/log":               "it keeps its folder open, and places its syncs among its other steps",
	"cmd/internal/node/rehearsal":   "a copy, which the next start throws away",
	"cmd/internal/access/audit":     "several files move on and one sync serves them all",
	"internal/testing/powercut":     "it is a file system",
	"cmd/internal/testing/overlay":  "an overlay for tests, which every build writes again",
	"cmd/internal/tools/contexts":   "concurrent commands each need a private temporary file",
	"cmd/internal/tools/deployment": "the operator can run the command again",
	"internal/atrest":               "it is a file system, below replication/durable",
	"interop/internal/encrypted":    "tests replace a key file",
}

// writes lists the functions of package os that change files or their names, except Rename.
var writes = map[string]bool{
	"WriteFile": true, "Create": true, "CreateTemp": true, "OpenFile": true, "Mkdir": true, "MkdirAll": true, "MkdirTemp": true,
	"Remove": true, "RemoveAll": true, "Link": true, "Symlink": true, "Truncate": true, "Chmod": true,
}

func TestFilesAreChangedOnlyThroughTheVirtualFileSystem(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			pkg, name := selected(n)
			switch {
			case name == "Statfs":
				t.Errorf("%s: Statfs: ask a vfs.FS for GetDiskUsage, which counts in the file system's own unit", where(n))
			case pkg == "os" && writes[name] && !listed(pastVFS, f.dir):
				t.Errorf("%s: os.%s: take a vfs.FS, or say in the table why not", where(n), name)
			case pkg != "durable" && (name == "Rename" || name == "OpenDir") && !listed(plain, f.dir):
				t.Errorf("%s: %s: call replication/durable, or say in the table why not", where(n), name)
			}
			return true
		})
	}
}

// selected splits a selector expression pkg.name. pkg is "" unless the left side is an identifier.
func selected(n ast.Node) (pkg, name string) {
	s, ok := n.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	if x, ok := s.X.(*ast.Ident); ok {
		pkg = x.Name
	}
	return pkg, s.Sel.Name
}

func listed(table map[string]string, dir string) bool {
	for folder := range table {
		if within(dir, folder) {
			return true
		}
	}
	return false
}

func TestEveryRowOfTheTablesOfFilesHasAReasonAndAUse(t *testing.T) {
	used := map[string]bool{}
	for _, f := range allSources(t) {
		ast.Inspect(f.ast, func(n ast.Node) bool {
			pkg, name := selected(n)
			if pkg != "os" && name != "Rename" && name != "OpenDir" {
				return true
			}
			for folder := range pastVFS {
				used[folder] = used[folder] || (pkg == "os" && writes[name] && within(f.dir, folder))
			}
			for folder := range plain {
				used[folder] = used[folder] || ((name == "Rename" || name == "OpenDir") && within(f.dir, folder))
			}
			return true
		})
	}
	for _, table := range []map[string]string{pastVFS, plain} {
		for folder, reason := range table {
			if reason == "" || !used[folder] {
				t.Errorf("%s: no reason (%q), or nothing there needs the row", folder, reason)
			}
		}
	}
}
