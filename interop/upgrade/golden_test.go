package upgrade

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// Golden files may only grow: each line of a release's golden files must be in some current golden
// file.
func TestNoFormatOfAReleaseHasChanged(t *testing.T) {
	const root = "../.."
	today := map[string]string{}
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".golden") {
			return err
		}
		text, err := os.ReadFile(root + "/" + path)
		today[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range Releases(t) {
		for path, text := range r.files(t, `\.golden$`) {
			if !kept(text, today) {
				t.Errorf("%s of %s: no golden file has all its lines. What %s wrote is to be read for ever, and it has to read what others write while the level is its own",
					path, r.Version, r.Version)
			}
		}
	}
}

// files returns the texts of the release's files whose paths match a pattern. 0.1.0 has no golden
// files.
func (r Release) files(t *testing.T, pattern string) map[string]string {
	t.Helper()
	packed, err := r.source()
	if err != nil {
		t.Fatal(err)
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	files, wanted := map[string]string{}, regexp.MustCompile(pattern)
	for archive, seen := tar.NewReader(unpacked), 0; ; seen++ {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) && seen > 0 {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		if wanted.MatchString(h.Name) {
			text, err := io.ReadAll(archive)
			if err != nil {
				t.Fatal(err)
			}
			files[h.Name] = string(text)
		}
	}
}

func kept(text string, today map[string]string) bool {
	for _, now := range today {
		if _, gone := golden.Missing(text, now); !gone {
			return true
		}
	}
	return false
}
