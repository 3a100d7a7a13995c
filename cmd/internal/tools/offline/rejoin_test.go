package offline

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A rejoin that is killed between its two renames leaves no data directory. The next run moves the
// old directory back, and starts over.
func TestARejoinResumesAfterAnInterruptionBetweenItsRenames(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	if err := errors.Join(os.Mkdir(data, 0o700), os.WriteFile(filepath.Join(data, "node.json"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	j := &Rejoin{Data: data}
	next := data + ".rejoined"
	if err := j.undoPartialSwap(next); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{next, data + ".former-20200101T000000"} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(data, data+".former-20260101T000000"); err != nil {
		t.Fatal(err)
	}
	if err := j.undoPartialSwap(next); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(data, "node.json")); err != nil {
		t.Errorf("the former data is not back: %v", err)
	}
	aside, err := j.swap(next, true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(aside, "node.json")); err != nil {
		t.Errorf("the former data: %v", err)
	}
	if _, err := os.Stat(next); !os.IsNotExist(err) {
		t.Errorf("the new folder has not come to its place: %v", err)
	}
}
