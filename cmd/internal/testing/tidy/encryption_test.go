package tidy

import (
	"go/ast"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

// pastEncryption are the shipped files that use the operating system's files directly, and why
// that leaves no plain data in a data directory.
var pastEncryption = map[string]string{
	"cmd/internal/host/alarm/gauges.go":          "asks for the free space",
	"cmd/internal/access/audit/audit.go":         "the default of an option that the node sets",
	"cmd/internal/tools/deployment/directory.go": "settings and keys, to the caller's path",
	"cmd/internal/tools/ctl/objects.go":          "an export, to the caller's path",
	"cmd/internal/tools/ctl/server.go":           "the pid file, the log and the list of plugins",
	"cmd/internal/host/datadir/dir.go":           "the lock file, and the file system below the encryption",
	"cmd/internal/site/drill/protocol.go":        "below the copy's own encryption",
	"cmd/internal/node/rehearsal/rehearsal.go":   "writes to /proc",
	"cmd/internal/monitor/telemetry/process.go":  "asks for the free space",
	"cmd/internal/tools/offline/replay.go":       "below the encryption of a temporary restore",
	"cmd/internal/tools/offline/find.go":         "below the encryption of a temporary copy of backups",
	"cmd/internal/host/process/exit.go":          "the runtime's stack traces",
	"cmd/understudy/support.go":                  "a support bundle at the caller's path, without messages or secrets",
	"cmd/understudy/definitions.go":              "an export, to the caller's path",
	"cmd/internal/tools/contexts/contexts.go":    "a file in the caller's home directory",
	"cmd/internal/tools/localpair/pair.go":       "the demo's token",
	"cmd/internal/cluster/salvage/disk.go":       "the file system below the encryption",
	"cmd/internal/tools/daemon/faults.go":        "the file system below the encryption",
	"cmd/understudy/migrate.go":                  "translated settings, to the caller's path",
	"cmd/understudy/vhosts_restore.go":           "below the encryption of a temporary restore; an export, to the caller's path",
	"cmd/internal/host/process/system_linux.go":  "a file in memory",
	"internal/platform/platform.go":              "token files, which are only read, and backups, which age encrypts",
	"link/seed.go":                               "the default of an option that the node sets",
	"replication/api.go":                         "the default of an option that the node sets",
	"replication/log/options.go":                 "the default of an option that the node sets",
	"replication/log/syscalls.go":                "only compares",
}

// notShipped are the directories whose code is not in the binary, beside those that end in "test".
var notShipped = []string{"amqp/v091/wire/internal/gen", "cmd/internal/testing", "deploy", "internal/testing", "interop"}

func shipped(f file) bool {
	return !f.test && !strings.HasSuffix(f.dir, "test") && !slices.ContainsFunc(slices.Concat(notShipped, forTests), func(dir string) bool {
		return within(f.dir, dir)
	})
}

func TestNoCodeWritesPastTheEncryption(t *testing.T) {
	direct := []string{
		"os.Create", "os.CreateTemp", "os.OpenFile", "os.WriteFile", "os.CopyFS", "os.OpenRoot",
		"syscall.Open", "unix.Open", "unix.Openat", "vfs.Default",
	}
	used := map[string]bool{}
	for _, f := range allSources(t) {
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if pkg, name := selected(n); pkg != "" && slices.Contains(direct, pkg+"."+name) && shipped(f) {
				if used[f.path] = true; pastEncryption[f.path] == "" {
					t.Errorf("%s: %s.%s bypasses encryption at rest: use datadir.Dir.FS, or say in pastEncryption why not",
						where(n), pkg, name)
				}
			}
			return true
		})
	}
	for path := range pastEncryption {
		if !used[path] {
			t.Errorf("%s does not need its row", path)
		}
	}
}

// Re-encrypting a data directory covers only the file names that package datadir lists, so that
// list must be complete.
func TestDatadirKnowsEveryNameInADataDirectory(t *testing.T) {
	values := map[string]ast.Expr{} // by package and name
	for _, f := range allSources(t) {
		for _, d := range f.ast.Decls {
			ast.Inspect(d, func(n ast.Node) bool {
				if v, ok := n.(*ast.ValueSpec); ok && len(v.Values) == 1 && shipped(f) {
					values[f.ast.Name.Name+"."+v.Names[0].Name] = v.Values[0]
				}
				_, isFunction := n.(*ast.FuncDecl)
				return !isFunction
			})
		}
	}
	found := 0
	for _, f := range allSources(t) {
		ast.Inspect(f.ast, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) == 0 || !shipped(f) {
				return true
			}
			callee := strings.ToLower(types.ExprString(call.Fun))
			if !slices.ContainsFunc([]string{"dir.path", "dir.replace", "dir.readfile"}, func(method string) bool {
				return strings.HasSuffix(callee, method)
			}) {
				return true
			}
			if name, _, _ := strings.Cut(sampleOf(values, f.ast.Name.Name, call.Args[0]), "/"); name != "x" {
				found++
				if !datadir.Knows(name) {
					t.Errorf("%s: add %q to encryptedNames or exemptNames in cmd/internal/host/datadir/files.go", where(n), name)
				}
			}
			return true
		})
	}
	if found < 30 {
		t.Errorf("only %d names were found", found)
	}
}

// sampleOf evaluates a string expression, with "x" for each part that is not constant.
func sampleOf(values map[string]ast.Expr, pkg string, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return sampleOf(values, pkg, e.X) + sampleOf(values, pkg, e.Y)
	case *ast.Ident:
		return sampleOf(values, pkg, values[pkg+"."+e.Name])
	case *ast.SelectorExpr:
		other, _ := selected(e)
		return sampleOf(values, other, e.Sel)
	}
	return "x"
}
