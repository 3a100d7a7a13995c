package surface

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/manual"
)

var update = flag.Bool("surface", false, "add new names to the records in "+directory)

const directory = "cmd/internal/testing/tidy/testdata"

// Check fails the test unless the record, a file of public names in tidy/testdata, holds exactly
// the given lines. With -surface it adds the lines that the record lacks.
func Check(t testing.TB, record string, lines []string) {
	t.Helper()
	if err := check(pathOf(t, record), lines, *update); err != nil {
		t.Errorf("%s/%s: %v", directory, record, err)
	}
}

// Read returns the lines of a file of public names in tidy/testdata.
func Read(t testing.TB, record string) []string {
	t.Helper()
	lines, err := read(pathOf(t, record))
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func pathOf(t testing.TB, record string) string {
	t.Helper()
	path, err := manual.FromRoot(filepath.Join(directory, record))
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func read(path string) ([]string, error) {
	text, err := os.ReadFile(path)
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' }), err
}

func check(path string, lines []string, update bool) error {
	recorded, err := read(path)
	if err != nil {
		return err
	}
	// An incompatible change fails even with -surface, so that the new type of a changed name is never
	// recorded.
	if gone := Subtract(recorded, lines); len(gone) > 0 {
		return fmt.Errorf("these names are gone or have changed, which breaks programs that use them; "+
			"restore them (docs/develop.md, Compatibility):\n%s", strings.Join(gone, "\n"))
	}
	added := Subtract(lines, recorded)
	if len(added) == 0 {
		return nil
	}
	if !update {
		return errors.New("these names are new; run `make surface` if they are to be kept in all later releases:\n" +
			strings.Join(added, "\n"))
	}
	all := slices.Sorted(slices.Values(append(recorded, added...)))
	return os.WriteFile(path, []byte(strings.Join(all, "\n")+"\n"), 0o644)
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
