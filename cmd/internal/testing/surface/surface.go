package surface

import (
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

var update = flag.Bool("surface", false, "rewrite the records in "+directory)

const directory = "cmd/internal/testing/tidy/testdata"

// Check fails the test unless the record, a file of public names in tidy/testdata, holds exactly
// the given lines. With -surface it rewrites the record.
func Check(t testing.TB, record string, lines []string) {
	t.Helper()
	if err := check(pathOf(t, record), lines, *update); err != nil {
		t.Errorf("%s/%s: %v", directory, record, err)
	}
}

func pathOf(t testing.TB, record string) string {
	t.Helper()
	path, err := manual.FromRoot(filepath.Join(directory, record))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func check(path string, lines []string, update bool) error {
	if update {
		return os.WriteFile(path, []byte(strings.Join(Subtract(lines, nil), "\n")+"\n"), 0o644)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	recorded := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	if gone := Subtract(recorded, lines); len(gone) > 0 {
		return errors.New("these names are gone or have changed; restore them, or list them in the changelog and run `make surface`:\n" +
			strings.Join(gone, "\n"))
	}
	if added := Subtract(lines, recorded); len(added) > 0 {
		return errors.New("these names are new; run `make surface` to record them:\n" + strings.Join(added, "\n"))
	}
	return nil
}

// Subtract returns the lines of a that are not in b, sorted and without duplicates.
func Subtract(a, b []string) []string {
	b = slices.Sorted(slices.Values(b))
	a = slices.Compact(slices.Sorted(slices.Values(a)))
	return slices.DeleteFunc(a, func(line string) bool {
		_, found := slices.BinarySearch(b, line)
		return found
	})
}
