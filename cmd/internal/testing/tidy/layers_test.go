package tidy

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layer lists which of this module's packages a directory may import, with the reason. The first
// row that matches a package applies. Imports from within the row's own directory are always
// allowed.
type layer struct {
	folder string
	may    []string // directories, including their subdirectories
	reason string
}

var layers = []layer{
	{"core/entry", nil, "the log's format stands by itself: the link reads it too"},
	{"core/message", nil, "content and tables stand by themselves: the endpoints read them too"},
	{"core", nil, "the machine knows nothing but its own parts"},
	{"replication", nil, "raft groups carry any machine: they see builtin types only"},
	{"session", []string{"core"}, "the waist speaks the machine's commands and effects"},
	{"amqp", []string{"session", "core"}, "endpoints speak to sessions; commands, effects and field tables are core's"},
	{"link", []string{"replication", "core/entry"}, "the standby reads committed entries, and nothing of how they are applied"},
	{"cmd", []string{"core", "session", "amqp", "replication", "link"}, "the binary wires everything"},
	{"internal", nil, "it is below every layer, and none of it is API"},
	{"deploy", nil, "releases are made from the outside, by a module of its own"},
	{"interop", nil, "black-box tests know the built binary and client libraries only"},
}

// useInternal are the layers that run goroutines, and may import the root's internal packages.
var useInternal = []string{"replication", "session", "amqp", "link", "cmd"}

// forTests lists the helpers that the tests of any layer may import. All of interop counts as
// tests.
var forTests = []string{
	"cmd/golden", "cmd/loopback", "cmd/pagecache", "cmd/powercut", "cmd/spans", "internal/diskfault", "internal/stomptest",
}

// exceptions are the allowed imports that the table of layers would forbid, each with its reason.
var exceptions = map[[2]string]string{
	{"interop/faults/sessions", "session/resume"}: "it is a client library, made for applications",
	{"interop/faults/sessions",
		"amqp/v10/wire"}: "frames that hardly any client library writes are written with the codec of the endpoint, which the others have tried",
	{"interop/faults/sessions", "core/message/amqp10"}:     "it is the values of that codec",
	{"interop/bench", "internal/loadgen"}:                  "it is a client, which `understudy bench` uses too",
	{"cmd/internal/testing/simulation", "interop/load"}:    "its clients are those of the black-box tests",
	{"cmd/internal/testing/simulation", "interop/checker"}: "there is one ledger of messages",
	{"core", "session"}:                                  "only an external test can import it: the work search needs its alarms",
	{"core/store", "internal/diskspace"}:                 "it shares the disk with the log",
	{"core/store", "internal/discard"}:                   "it removes files",
	{"core/store", "internal/damage"}:                    "it reports damaged files",
	{"core/store", "internal/replay"}:                    "a test runs in simulated time",
	{"core/store", "internal/atrest"}:                    "it checks the headers of open files",
	{"core/store/streams", "internal/damage"}:            "it reports damaged files",
	{"core/store/streams", "internal/discard"}:           "it removes files",
	{"core/store", "internal/panics"}:                    "it runs the machine, and reports a panic of it",
	{"core/store/streams", "internal/atrest"}:            "it starts a new file where encryption cannot continue one",
	{"core/store/streams", "internal/atrest/atresttest"}: "its tests look for a reused keystream",
	{"core/store",
		"replication/durable"}: "what a disk's errors mean is said in one place; it knows files, and nothing of raft",
}

func TestImportsPointDownwards(t *testing.T) {
	for _, f := range allSources(t) {
		l, ok := layerOf(f.dir)
		if !ok {
			t.Errorf("%s: lies in no layer", f.path)
			continue
		}
		for _, imp := range f.ast.Imports {
			path, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			ours, ok := strings.CutPrefix(path, modulePath+"/")
			if !ok || mayImport(l, ours) || (l.folder == "interop" && ours == "internal/task") ||
				(slices.Contains(forTests, ours) && (f.test || l.folder == "interop")) ||
				exceptions[[2]string{f.dir, ours}] != "" {
				continue
			}
			t.Errorf("%s: %s may not import %s: %s", where(imp), l.folder, ours, l.reason)
		}
	}
}

// behind maps a library to the only packages that may import it, so that no other code depends on
// it.
var behind = map[string][]string{
	"go.opentelemetry.io/otel":  {"cmd/internal/monitor/tracing"},
	"go.opentelemetry.io/proto": {"cmd/spans", "cmd/internal/monitor/tracing"},
}

func TestSomeLibrariesAreBehindOnePackage(t *testing.T) {
	for _, f := range allSources(t) {
		for _, imp := range f.ast.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			for library, folders := range behind {
				if within(path, library) && !slices.Contains(folders, f.dir) && !within(f.dir, "interop") {
					t.Errorf("%s: %s is for %v alone", where(imp), library, folders)
				}
			}
		}
	}
}

func TestTheShippedBinaryImportsNoPowerCutSimulation(t *testing.T) {
	for _, f := range allSources(t) {
		if f.test || within(f.dir, "interop") || strings.HasPrefix(f.text, "//go:build powercut\n") {
			continue
		}
		for _, imp := range f.ast.Imports {
			if imp.Path.Value == strconv.Quote(modulePath+"/cmd/powercut") {
				t.Errorf("%s: it is for tests, and the build tag powercut", where(imp))
			}
		}
	}
}

func TestEveryLayerHasAReason(t *testing.T) {
	for _, l := range layers {
		if l.reason == "" {
			t.Errorf("%s: no reason", l.folder)
		}
	}
	for imp, reason := range exceptions {
		if reason == "" {
			t.Errorf("%v: no reason", imp)
		}
	}
}

// This tests the layer check itself: it must detect imports from a lower layer to a higher one.
func TestTheLayerCheckDetectsUpwardImports(t *testing.T) {
	for _, c := range []struct {
		dir, imported string
		want          bool
	}{
		{"core", "core/entry", true},
		{"core", "session", false},
		{"core/entry", "core", false},
		{"replication/log", "core/entry", false},
		{"amqp/v091", "core/message", true},
		{"amqp/v091", "replication", false},
		{"session", "amqp/v091", false},
		{"link", "core", false},
		{"interop/faults/failover", "interop/harness", true},
		{"interop/faults/failover", "core/entry", false},
	} {
		l, ok := layerOf(c.dir)
		if !ok {
			t.Fatalf("%s lies in no layer", c.dir)
		}
		if got := mayImport(l, c.imported); got != c.want {
			t.Errorf("%s imports %s: allowed %v, want %v", c.dir, c.imported, got, c.want)
		}
	}
}

func layerOf(dir string) (layer, bool) {
	for _, l := range layers {
		if within(dir, l.folder) {
			return l, true
		}
	}
	return layer{}, false
}

func mayImport(l layer, path string) bool {
	if (path == "internal/feature" || path == "internal/topic") && l.folder == "core" { // they have only constants and pure functions
		return true
	}
	if within(path, l.folder) || (within(path, "internal") && slices.Contains(useInternal, l.folder)) {
		return true
	}
	for _, folder := range l.may {
		if within(path, folder) {
			return true
		}
	}
	return false
}

func within(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }
