package store

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// A newer Pebble must not write directories that the previous release cannot open. The first
// release wrote format 24. Read the comment on the constant format before changing the number.
func TestPebblesFormatIsPinned(t *testing.T) {
	const released = 24
	r := newRig(t, vfs.NewMem(), 1)
	r.random(10, 10)
	r.checkpoint()
	if now := pebbleOf(r.db).FormatMajorVersion(); now != released {
		t.Errorf("directories are written in format %d, want %d", now, released)
	}
	names, err := r.fs.List("store")
	r.must(err)
	marked := false
	for _, name := range names {
		marked = marked || (strings.HasPrefix(name, "marker.format-version.") && strings.HasSuffix(name, ".024"))
	}
	if !marked {
		t.Errorf("no marker says format 24: %v", names)
	}
	if pebble.FormatMajorVersion(format) > pebble.FormatNewest {
		t.Error("this Pebble does not know the format")
	}
}
