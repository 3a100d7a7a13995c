package upgrade

import (
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

//go:embed releases.txt
var releasesText string

// Release is a version that people may run, and the commit that it was built from.
type Release struct{ Version, Commit string }

// parseReleases parses releases.txt, which lists the releases oldest first.
func parseReleases(text string) (list []Release, err error) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) == 0 || f[0] == "#" {
			continue
		}
		if len(f) != 2 || len(f[1]) != 40 {
			return nil, fmt.Errorf("releases.txt: want VERSION COMMIT, the commit in full, but found %q", line)
		}
		list = append(list, Release{f[0], f[1]})
	}
	if len(list) == 0 {
		return nil, errors.New("releases.txt names no release")
	}
	return list, nil
}

// Releases returns all releases, oldest first.
func Releases(t testing.TB) []Release {
	t.Helper()
	list, err := parseReleases(releasesText)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// Previous returns the newest release, which is the only one that runs together with this version.
func Previous(t testing.TB) Release {
	t.Helper()
	all := Releases(t)
	return all[len(all)-1]
}

//go:embed testdata/*.tar.gz
var sources embed.FS

// source returns the archive of the release's code without tests, with its golden files and its
// records of names. The tests therefore need no git history.
func (r Release) source() ([]byte, error) {
	return sources.ReadFile("testdata/" + r.Version + ".tar.gz")
}

// Binary returns the path of the release's binary. It is built on first use, and kept.
func (r Release) Binary(t testing.TB) string {
	t.Helper()
	key := "release-" + r.Commit
	if sparesInlining() {
		key += "-unoptimized"
	}
	return filepath.Join(programs.Install(t, key, r.build), "understudy")
}

// noInlining is the compiler's flags for the packages whose speed does not matter to `make ci`.
const noInlining = "-dwarf=false -l"

// sparesInlining reports whether the tests were built as by `make ci`. A release is then built
// without inlining, and must not be used for measurements.
func sparesInlining() bool { return strings.Contains(os.Getenv("GOFLAGS"), noInlining+"'") }

// build builds the release's binary into dir.
func (r Release) build(dir string) error {
	packed := filepath.Join(dir, "source.tar.gz")
	source := filepath.Join(dir, "source")
	b, err := r.source()
	if err := errors.Join(err, os.WriteFile(packed, b, 0o600), os.Mkdir(source, 0o755)); err != nil {
		return err
	}
	if err := errors.Join(programs.Run(source, "tar", "-xzf", packed), share(source)); err != nil {
		return err
	}
	if err := r.stamp(source); err != nil {
		return err
	}
	args := []string{"build", "-mod=mod", "-buildvcs=false", "-pgo=off", "-o", filepath.Join(dir, "understudy")}
	if sparesInlining() {
		args = append(args, "-gcflags=./...="+noInlining)
	}
	if err := programs.Run(source, "go", append(args, "./cmd/understudy")...); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(source), os.Remove(packed))
}

// stamp writes the version into the source. A release takes it from its module, which an unpacked
// source does not have.
func (r Release) stamp(source string) error {
	path := filepath.Join(source, "cmd", "understudy", "main.go")
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	stamped := strings.Replace(string(text), `const unreleased = "devel"`, fmt.Sprintf("const unreleased = %q", r.Version), 1)
	return os.WriteFile(path, []byte(stamped), 0o644)
}

// share makes the release use this version's utility modules, which do not affect stored data.
// Their dependents, such as Pebble, then need not be compiled again.
func share(source string) error {
	require, err := exec.Command("go", "list", "-m", "-f", "-require={{.Path}}@{{.Version}}",
		"golang.org/x/exp", "golang.org/x/sync", "golang.org/x/sys", "golang.org/x/text", "github.com/rogpeppe/go-internal").Output()
	if err != nil {
		return fmt.Errorf("go list -m: %w", err)
	}
	mod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return fmt.Errorf("go env GOMOD: %w", err)
	}
	ours, err1 := os.ReadFile(filepath.Join(filepath.Dir(string(mod)), "go.sum"))
	sums := filepath.Join(source, "go.sum")
	theirs, err2 := os.ReadFile(sums)
	if err := errors.Join(err1, err2, os.WriteFile(sums, append(theirs, ours...), 0o644)); err != nil {
		return err
	}
	return programs.Run(source, "go", append([]string{"mod", "edit"}, strings.Fields(string(require))...)...)
}
