package discard

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func write(t *testing.T, fs vfs.FS, path string, bytes int) {
	t.Helper()
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(make([]byte, bytes))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestAFileGoesOnlyWithEvidenceThatHolds(t *testing.T) {
	now := time.Now()
	for i, c := range []struct {
		path     string
		evidence Evidence
		holds    bool
	}{
		{"full/data", Evidence{}, false},
		{"full/data", Temporary(), false},
		{"1.spare", Temporary(), true},
		{"full/data", Empty(), false},
		{"full", Empty(), false},
		{"nothing", Empty(), true},
		{"vacant", Empty(), true},
		{"full/data", Copied("1.spare"), true},
		{"full/data", Copied("nothing"), false},
		{"full", Copied("vacant"), false},
		{"full/data", Consumed(5, 5), true},
		{"full/data", Consumed(6, 5), false},
		{"full/data", Each(Consumed(5, 5), Consumed(6, 5)), false},
		{"full/data", Replaced(Span{3, 5}, []Span{{0, 3}, {5, 9}}), true},
		{"full/data", Replaced(Span{3, 5}, []Span{{0, 3}, {4, 9}}), false},
		{"full/data", Continued(7, 8), true},
		{"full/data", Continued(7, 7), false},
		{"full/data", Continued(0, 1), false},
		{"full/data", Answered(7, Answer{}, Answer{true, 7, now}), true},
		{"full/data", Answered(7, Answer{false, 7, now}, Answer{true, 6, now}, Answer{true, 7, now.Add(-answerLife)}), false},
	} {
		move := func(fs vfs.FS, path string, e Evidence) error { return Move(fs, path, "aside", e) }
		for _, giveUp := range []func(vfs.FS, string, Evidence) error{Remove, move} {
			fs := vfs.NewMem()
			if err := errors.Join(fs.MkdirAll("full", 0o700), fs.MkdirAll("vacant", 0o700)); err != nil {
				t.Fatal(err)
			}
			write(t, fs, "full/data", 1)
			write(t, fs, "1.spare", 1)
			write(t, fs, "nothing", 0)
			err := giveUp(fs, c.path, c.evidence)
			if there, _ := exists(fs, c.path); there == c.holds || errors.Is(err, ErrRefused) == c.holds {
				t.Errorf("case %d: the file exists: %v, error %v", i, there, err)
			}
		}
	}
}

func TestOnlyAWholeReplacementOverwritesAFile(t *testing.T) {
	fs := vfs.NewMem()
	for i, want := range []string{"a.kept-1", "a.kept-2", ""} {
		if want != "" {
			write(t, fs, "a", i+1)
		}
		if kept, err := Keep(fs, "a"); kept != want || err != nil {
			t.Fatalf("kept as %q, want %q: %v", kept, want, err)
		}
	}
	if err := Move(fs, "a.kept-1", "a.kept-2", Deleted()); !errors.Is(err, os.ErrExist) {
		t.Errorf("a move onto another file: %v", err)
	}
	if err := Replace(fs, "a.kept-2", "a.kept-1", 2); !errors.Is(err, ErrRefused) {
		t.Errorf("a short replacement: %v", err)
	}
	if err := Replace(fs, "a.kept-1", "a.kept-2", 2); err != nil {
		t.Error(err)
	}
}
