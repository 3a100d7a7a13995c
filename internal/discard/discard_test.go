package discard

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/internal/replay"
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

func TestAFileGoesOnlyWithEvidenceThatHolds(t *testing.T) { replay.Test(t, checkEvidence) }

func checkEvidence(t *testing.T) {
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
		{"full/data", Each(Consumed(6, 5), Consumed(5, 5)), false},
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
	if info, err := fs.Stat("a.kept-1"); err != nil || info.Size() != 2 {
		t.Errorf("the file was not replaced: %v", err)
	}
}

// trees returns the directories "a" and "b" with equal files, except that b's copy of one is short.
func trees(t *testing.T, short string) vfs.FS {
	fs := vfs.NewMem()
	if err := errors.Join(fs.MkdirAll("a/2", 0o700), fs.MkdirAll("b/2", 0o700)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"1", "2/1", "2/2", "3"} {
		write(t, fs, "a/"+name, 2)
		write(t, fs, "b/"+name, map[bool]int{true: 1, false: 2}[name == short])
	}
	return fs
}

func TestADirectoryIsCopiedOnlyIfEachOfItsFilesIs(t *testing.T) {
	for _, short := range []string{"", "1", "2/1", "2/2", "3"} {
		for range 10 { // a listing has no order
			if err := Copied("b").Check(trees(t, short), "a"); errors.Is(err, ErrRefused) != (short != "") {
				t.Fatalf("with a short copy of %q: %v", short, err)
			}
		}
	}
}

// unreadable is a file system whose n-th call of Stat or List fails.
type unreadable struct {
	vfs.FS
	n int
}

func (u *unreadable) fails() bool {
	u.n--
	return u.n == 0
}

func (u *unreadable) Stat(name string) (vfs.FileInfo, error) {
	if u.fails() {
		return nil, syscall.EIO
	}
	return u.FS.Stat(name)
}

func (u *unreadable) List(name string) ([]string, error) {
	if u.fails() {
		return nil, syscall.EIO
	}
	return u.FS.List(name)
}

func TestAnErrorOfTheDiskIsNoEvidence(t *testing.T) {
	for name, giveUp := range map[string]func(vfs.FS) error{
		"empty":   func(fs vfs.FS) error { return Move(fs, "a", "c", Empty()) },
		"copied":  func(fs vfs.FS) error { return Move(fs, "a", "c", Copied("b")) },
		"replace": func(fs vfs.FS) error { return Replace(fs, "a/1", "b/1", 2) },
		"keep": func(fs vfs.FS) error {
			_, err := Keep(fs, "a")
			return err
		},
	} {
		for n := 1; ; n++ {
			fs := &unreadable{trees(t, ""), n}
			err := giveUp(fs)
			if fs.n > 0 {
				break
			}
			if there, _ := exists(fs, "a/1"); err == nil || !there {
				t.Errorf("%s has ignored the failure of call %d", name, n)
			}
		}
	}
}
